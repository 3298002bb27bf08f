/** The inside of a batch body: each entry is a length (32 bits, little-endian) and its bytes. */
import type { Bad, Batch } from './batch.js';
import { bad } from './batch.js';
import { batchEntriesMax, entryBytesMax, entryLengthBytes, headerBytes } from './limits.js';

/** Frames entries into one body. The caller respects entryBytesMax and bodyBytesMax. */
export function encodeEntries(entries: readonly Uint8Array[]): Buffer {
  let length = 0;
  for (const entry of entries) length += entryLengthBytes + entry.length;
  const body = Buffer.allocUnsafe(length);
  let at = 0;
  for (const entry of entries) {
    if (entry.length > entryBytesMax) throw new RangeError(`an entry of ${entry.length} bytes`);
    body.writeUInt32LE(entry.length, at);
    body.set(entry, at + entryLengthBytes);
    at += entryLengthBytes + entry.length;
  }
  return body;
}

export type CheckedEntries = { readonly ok: true; readonly count: number } | Bad;

/** Walks a body's framing without copying. It is valid only if the entries fill the body exactly. */
export function checkEntries(body: Buffer): CheckedEntries {
  let at = 0;
  let count = 0;
  while (at < body.length) {
    if (at + entryLengthBytes > body.length) return bad(`length of entry ${count} is truncated`);
    const length = body.readUInt32LE(at);
    if (length > entryBytesMax)
      return bad(`length of entry ${count} is ${length}, more than ${entryBytesMax}`);
    at += entryLengthBytes + length;
    if (at > body.length) return bad(`entry ${count} extends beyond the body`);
    count += 1;
    if (count > batchEntriesMax) return bad(`body has more than ${batchEntriesMax} entries`);
  }
  return { ok: true, count };
}

/**
 * Up to here an entry is copied out of its page. Otherwise 13 bytes that a program keeps would keep a mebibyte in
 * memory. Copying longer ones, too, would cost a tenth of the throughput.
 */
const copiedEntryBytesMax = 128;

/** Copied at a time, with all small entries that follow: one by one, it would take twice as long. */
const copiedBytes = 2 ** 15;

const noBytes: Buffer = Buffer.alloc(0);

/** One entry as a reader sees it. */
export interface Entry {
  /** The entry's position in the log, in bytes. It never changes, and identifies the entry. */
  readonly offset: number;
  /** The offset after the entry. Pass it as `from` to resume with the next entry. */
  readonly end: number;
  /** When the leader appended the entry's batch. Times never decrease along the log. */
  readonly time: Date;
  /**
   * The entry's bytes. Above 128 bytes, this is a view that keeps its whole page in memory. Use `Buffer.from(data)` to
   * retain it.
   */
  readonly data: Buffer;
}

/** The entries of a verified data batch, from the first whose address is at least `from`. */
export function entriesOf(batch: Batch, from = 0): Iterable<Entry> & Iterator<Entry, undefined> {
  return new Entries(batch, from);
}

/** No generator, which would be slower: docs/internals/design.md. */
class Entries implements Iterable<Entry>, Iterator<Entry, undefined> {
  readonly #body: Buffer;
  readonly #base: number;
  readonly #time: Date;
  readonly #from: number;
  #at = 0;
  /** The body from `#copyAt` on. */
  #copy: Buffer = noBytes;
  #copyAt = 0;

  constructor({ body, header }: Batch, from: number) {
    this.#body = body;
    this.#base = header.offset + headerBytes;
    this.#time = new Date(header.timeMs);
    this.#from = from;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<Entry, undefined> {
    const body = this.#body;
    while (this.#at < body.length) {
      const offset = this.#base + this.#at;
      const dataAt = this.#at + entryLengthBytes;
      this.#at = dataAt + body.readUInt32LE(this.#at);
      if (offset < this.#from) continue;
      const isCopied = this.#at - dataAt <= copiedEntryBytesMax;
      const data = isCopied ? this.#copied(dataAt) : body.subarray(dataAt, this.#at);
      const end = this.#base + this.#at;
      return { done: false, value: { offset, end, time: this.#time, data } };
    }
    return { done: true, value: undefined };
  }

  /** The bytes from `from` up to `#at`, in memory that is not the page's. */
  #copied(from: number): Buffer {
    if (this.#at > this.#copyAt + this.#copy.length) {
      this.#copyAt = from;
      this.#copy = Buffer.allocUnsafeSlow(Math.min(copiedBytes, this.#body.length - from));
      this.#body.copy(this.#copy, 0, from);
    }
    return this.#copy.subarray(from - this.#copyAt, this.#at - this.#copyAt);
  }
}
