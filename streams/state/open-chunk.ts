/** The last chunk of a stream while small appends are added to it. Encoding it for each would copy all earlier ones. */
import type { DecodedValue } from '../../machine/store/decoded-values.js';
import type { Chunk } from './chunk-format.js';
import { decodeChunk, encodeChunk } from './chunk-format.js';
import type { Stamp } from './stamps.js';
import { stampBytes, writeStamp } from './stamps.js';

/**
 * Successive values share this, and each uses a prefix of every part. So a value stays intact when a later one is derived
 * from it, and can be extended again after a rollback.
 */
interface Shared {
  readonly bytes: Buffer;
  readonly ends: number[];
  /** Empty before machine version 8. */
  readonly stamps: Buffer;
}

export class OpenChunk implements DecodedValue {
  readonly #shared: Shared;
  /** The number of appends. */
  readonly count: number;
  readonly streamBytes: number;

  /** `value` is an encoded chunk that ends with an append. It has no spare capacity, so it is never written to. */
  static of(value: Buffer): OpenChunk {
    const { bytes, ends, stamps } = decodeChunk(0, value);
    return new OpenChunk({ bytes, ends: [...ends], stamps }, ends.length, bytes.length);
  }

  private constructor(shared: Shared, count: number, streamBytes: number) {
    this.#shared = shared;
    this.count = count;
    this.streamBytes = streamBytes;
  }

  get isStamped(): boolean {
    return this.#shared.stamps.length > 0;
  }

  get length(): number {
    return 4 * (1 + this.count) + this.#stampsLength + this.streamBytes;
  }

  get #stampsLength(): number {
    return this.isStamped ? stampBytes * this.count : 0;
  }

  /** `stamp` must be given if the chunk is stamped. The space for bytes grows by doubling, up to `capacityMax`. */
  with(append: Buffer, stamp: Stamp | undefined, capacityMax: number): OpenChunk {
    const streamBytes = this.streamBytes + append.length;
    const stampsLength = stamp === undefined ? 0 : this.#stampsLength + stampBytes;
    const fits =
      streamBytes <= this.#shared.bytes.length && stampsLength <= this.#shared.stamps.length;
    const shared = fits
      ? this.#shared
      : this.#copy(Math.min(2 * streamBytes, capacityMax), 2 * stampsLength);
    shared.bytes.set(append, this.streamBytes);
    shared.ends[this.count] = streamBytes;
    if (stamp !== undefined) writeStamp(shared.stamps, stampsLength - stampBytes, stamp);
    return new OpenChunk(shared, this.count + 1, streamBytes);
  }

  #copy(bytesCapacity: number, stampsCapacity: number): Shared {
    const buffer = Buffer.allocUnsafeSlow(bytesCapacity + stampsCapacity);
    const { bytes, ends, stamps } = this.#shared;
    bytes.copy(buffer, 0, 0, this.streamBytes);
    stamps.copy(buffer, bytesCapacity, 0, this.#stampsLength);
    return {
      bytes: buffer.subarray(0, bytesCapacity),
      ends,
      stamps: buffer.subarray(bytesCapacity),
    };
  }

  /** The result is a view, which the caller must not modify. */
  at(start: number): Chunk {
    const { bytes, ends, stamps } = this.#shared;
    return {
      start,
      end: start + this.streamBytes,
      bytes: bytes.subarray(0, this.streamBytes),
      ends: ends.slice(0, this.count).map((end) => start + end),
      stamps: stamps.subarray(0, this.#stampsLength),
    };
  }

  encode(): Buffer {
    return encodeChunk(this.at(0));
  }
}
