/** The inside of a batch body: each entry is a length (32 bits, little-endian) and its bytes. */
import type { Bad, Batch } from './batch.js';
import type { BatchReader } from './batch-reader.js';
import { bad } from './batch-reader.js';
import { batchEntriesMax, entryBytesMax, entryLengthBytes, headerBytes } from './limits.js';
import { formatPosition, proofOfWords } from './position.js';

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

/** Walks the framing of the body between two positions. It is valid only if the entries fill the body exactly. */
export function checkEntries(bytes: Buffer, from = 0, to = bytes.length): CheckedEntries {
  let at = from;
  let count = 0;
  while (at < to) {
    if (at + entryLengthBytes > to) return bad(`length of entry ${count} is truncated`);
    const length = bytes.readUInt32LE(at);
    if (length > entryBytesMax)
      return bad(`length of entry ${count} is ${length}, more than ${entryBytesMax}`);
    at += entryLengthBytes + length;
    if (at > to) return bad(`entry ${count} extends beyond the body`);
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

/** Small batches share a copy of this size, because an allocation for each would cost more than all else. */
const sharedCopyBytes = 2 ** 12;

/** A batch's first small entry begins at a multiple of this in its copy, so that any typed array can view it. */
const copyAlignment = 8;

/** The class of `subarray`'s results. Unlike `Buffer.from`, it makes no native call to find the type of its argument. */
const BufferView = Reflect.get(Buffer, Symbol.species) as new (
  memory: ArrayBufferLike,
  at: number,
  length: number,
) => Buffer;

const noBytes: Buffer = Buffer.alloc(0);
const noTime = new Date(0);

/** An entry of the log, as `client.read` yields it. */
export interface Entry {
  /** The entry's address in the log, in bytes. A restore can give it to another entry. */
  readonly offset: number;
  /** The offset after the entry. */
  readonly end: number;
  /**
   * The point after the entry. Save it, and pass it as `from` to resume with the next entry. It is a getter, so
   * `JSON.stringify` includes it, but a spread or `structuredClone` does not.
   */
  readonly position: string;
  /** When the leader appended the entry's batch. Times never decrease along the log. */
  readonly time: Date;
  /**
   * The entry's bytes, as a view of memory that other entries share. Above 128 bytes, it keeps its whole page in memory.
   * Use `Buffer.from(data)` to retain it, and `new Uint8Array(data)` to transfer it to another thread.
   */
  readonly data: Buffer;
}

/** An entry of a batch whose log is unknown. */
export type StoredEntry = Omit<Entry, 'position'>;

class LogEntry implements Entry {
  declare readonly offset: number;
  declare readonly end: number;
  declare readonly time: Date;
  declare readonly data: Buffer;
  readonly #batch: EnteredBatch;

  constructor(offset: number, end: number, data: Buffer, batch: EnteredBatch) {
    this.offset = offset;
    this.end = end;
    this.time = batch.time;
    this.data = data;
    this.#batch = batch;
  }

  get position(): string {
    const { logId, proofHigh, proofLow } = this.#batch;
    return formatPosition(logId, this.end, proofOfWords(proofHigh, proofLow));
  }

  toJSON(): object {
    const { offset, end, position, time, data } = this;
    return { offset, end, position, time, data };
  }
}

/** What the entries of one batch share. The proof is two small integers, which need no allocation and keep no page in memory. */
interface EnteredBatch {
  readonly logId: string;
  readonly time: Date;
  readonly proofHigh: number;
  readonly proofLow: number;
}

/** For an entry whose batch is gone. Its position sorts correctly, but the log rejects it. */
export function withoutProof({ offset, end, time, data }: StoredEntry, logId: string): Entry {
  return new LogEntry(offset, end, data, { logId, time, proofHigh: 0, proofLow: 0 });
}

/** The entries of a verified data batch, from the first whose address is at least `from`. */
export function entriesOf(
  { header, body }: Batch,
  from = 0,
): Iterable<StoredEntry> & Iterator<StoredEntry, undefined> {
  const entries = new Entries(body, header.offset + headerBytes, from, '');
  entries.enterBody(0, body.length, header.timeMs);
  return entries;
}

/** The entries of verified bodies in one buffer. No generator, which would be slower: docs/internals/design.md. */
export class Entries implements Iterable<Entry>, Iterator<Entry, undefined> {
  readonly #bytes: Buffer;
  readonly #base: number;
  readonly #from: number;
  #batch: EnteredBatch;
  #at = 0;
  #bodyEnd = 0;
  #copy: Buffer = noBytes;
  /** `#copy.buffer`, which is a call into native code. */
  #copyMemory: ArrayBufferLike = noBytes.buffer;
  /** The last copied part ends at `#copyEnd` in `#bytes`. Subtracting `#copyAt` gives its positions in `#copy`. */
  #copyAt = 0;
  #copyEnd = 0;

  /** `base` is the log offset of the first byte. Entries before the offset `from` are skipped. */
  constructor(bytes: Buffer, base: number, from: number, logId: string) {
    this.#bytes = bytes;
    this.#base = base;
    this.#from = from;
    this.#batch = { logId, time: noTime, proofHigh: 0, proofLow: 0 };
  }

  /** Continues with the current batch of a reader of the same bytes, which lies after the previous one. */
  enter(batch: BatchReader): void {
    this.enterBody(batch.bodyAt, batch.endAt, batch.timeMs, batch.chainWord(0), batch.chainWord(1));
  }

  /** Without a proof, the entries get no valid position. */
  enterBody(bodyAt: number, bodyEnd: number, timeMs: number, proofHigh = 0, proofLow = 0): void {
    this.#at = bodyAt;
    this.#bodyEnd = bodyEnd;
    this.#batch = { logId: this.#batch.logId, time: new Date(timeMs), proofHigh, proofLow };
  }

  [Symbol.iterator](): this {
    return this;
  }

  /** Done at the end of each body. */
  next(): IteratorResult<Entry, undefined> {
    const bytes = this.#bytes;
    while (this.#at < this.#bodyEnd) {
      const offset = this.#base + this.#at;
      const dataAt = this.#at + entryLengthBytes;
      this.#at = dataAt + bytes.readUInt32LE(this.#at);
      if (offset < this.#from) continue;
      const isCopied = this.#at - dataAt <= copiedEntryBytesMax;
      const data = isCopied ? this.#copied(dataAt) : bytes.subarray(dataAt, this.#at);
      const end = this.#base + this.#at;
      return { done: false, value: new LogEntry(offset, end, data, this.#batch) };
    }
    return { done: true, value: undefined };
  }

  /** The bytes from `from` up to `#at`, in memory that is not the page's. */
  #copied(from: number): Buffer {
    // A copy is empty after the caller has transferred an entry's buffer to another thread.
    if (this.#at > this.#copyEnd || this.#copy.length === 0) this.#copyBody(from);
    return new BufferView(this.#copyMemory, from - this.#copyAt, this.#at - from);
  }

  /** Copies the body from this position on, behind the previous part if it fits there. */
  #copyBody(from: number): void {
    const count = Math.min(copiedBytes, this.#bodyEnd - from);
    let at = Math.ceil((this.#copyEnd - this.#copyAt) / copyAlignment) * copyAlignment;
    if (at + count >= this.#copy.length) {
      const size = Math.min(Math.max(sharedCopyBytes, count), this.#bytes.length - from);
      // Callers can reach the whole copy through `data.buffer`, so none of it stays uninitialized.
      this.#copy = size > count ? Buffer.alloc(size) : Buffer.allocUnsafeSlow(size);
      this.#copyMemory = this.#copy.buffer;
      at = 0;
    }
    this.#copyAt = from - at;
    this.#copyEnd = from + this.#bytes.copy(this.#copy, at, from, from + count);
  }
}
