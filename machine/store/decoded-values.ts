/**
 * Values that stay decoded in memory because they change often. They are encoded when the store is written, copied or
 * read through its public methods. Like any stored value they are immutable, which undo and snapshots rely on.
 */

/** Text is JSON. */
export type StoredValue = string | Buffer;

export interface DecodedValue {
  /** The approximate encoded size, which decides when the store is written. The value may take twice that in memory. */
  readonly length: number;
  encode(): StoredValue;
}

export type CachedValue = StoredValue | DecodedValue;

export function encoded(value: CachedValue): StoredValue {
  return typeof value === 'string' || Buffer.isBuffer(value) ? value : value.encode();
}

export class DecodedJson<Kind extends object> implements DecodedValue {
  readonly value: Kind;
  readonly length: number;

  constructor(value: Kind, length: number) {
    this.value = value;
    this.length = length;
  }

  encode(): string {
    return JSON.stringify(this.value);
  }
}

/**
 * Bytes as a one-byte string. It is created four times as fast as a buffer with its own allocation, and unlike a pooled
 * buffer it pins no slab.
 */
export class HeapBytes implements DecodedValue {
  readonly #text: string;

  constructor(bytes: Uint8Array) {
    this.#text = (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)).toString('latin1');
  }

  get length(): number {
    return this.#text.length;
  }

  /** Returns a new buffer each time. */
  encode(): Buffer {
    return Buffer.from(this.#text, 'latin1');
  }
}
