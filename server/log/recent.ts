/**
 * The newest batches of the log, in memory: all that are not durable yet, and of the durable ones as many
 * as fit. Readers and peers that keep up never touch the disk.
 */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import { BatchReader } from '../../proto/batch-reader.js';
import { logPages } from '../../proto/buffer-owners.js';
import { headerBytes as headBytes } from '../../proto/limits.js';
import { assert } from '../../proto/errors.js';

/** Complete batches, in the format of the disk. */
export interface LogPage {
  /** Where the first batch begins: at the requested offset or before it. */
  readonly offset: number;
  /** Where the page ends. */
  readonly next: number;
  readonly bytes: Buffer;
}

/** The header of a batch, decoded and as bytes. */
export type Head = Pick<Batch, 'header' | 'headerBytes'>;

const nothing = Buffer.alloc(0);

export function emptyPage(offset: number): LogPage {
  return { offset, next: offset, bytes: nothing };
}

/** Dropped headers are removed from the array in bulk, to amortize the cost of moving the rest. */
const droppedMax = 1024;

export class Recent {
  #bytesMax: number;
  readonly #bytes: RecentBytes;
  /** The headers of contiguous batches. The first `#dropped` of them are no longer kept. */
  #headers: (BatchHeader | undefined)[] = [];
  #dropped = 0;

  constructor(bytesMax: number, endOffset: number) {
    this.#bytesMax = bytesMax;
    this.#bytes = new RecentBytes(bytesMax, endOffset);
  }

  /** The end of the log: the next batch is appended here. */
  get endOffset(): number {
    return this.#bytes.endOffset;
  }

  /** Everything from here to the end of the log is in memory. */
  get firstOffset(): number {
    return this.#headers[this.#dropped]?.offset ?? this.endOffset;
  }

  /** Copies the batch to the end, and drops the oldest durable ones if there are too many bytes. */
  append({ header, headerBytes, body }: Batch, durableOffset: number): void {
    assert(header.offset === this.endOffset, 'a batch is appended at the end of the log');
    this.#evict(batchEnd(header) - header.offset, durableOffset);
    this.#headers.push(header);
    this.#bytes.append(headerBytes);
    this.#bytes.append(body);
  }

  /** Removes the batches from `offset` on, where one begins. */
  truncate(offset: number): void {
    const kept = Math.max(this.#dropped, this.#countUpTo(offset - 1));
    this.#headers.length = kept;
    this.#bytes.truncate(offset);
  }

  resize(bytesMax: number, durableOffset: number): void {
    if (bytesMax === this.#bytesMax) return;
    this.#bytesMax = bytesMax;
    this.#bytes.resize(bytesMax);
    this.trim(durableOffset);
  }

  /** Drops the oldest durable batches if there are too many bytes. */
  trim(durableOffset: number): void {
    this.#evict(0, durableOffset);
  }

  /** The bytes between two offsets, without a copy. They do not change until they are durable. */
  viewsOf(from: number, to: number): readonly Buffer[] {
    return this.#bytes.viewsOf(from, to);
  }

  /** The header of the batch that begins at `offset`. */
  headAt(offset: number): Head | undefined {
    const header = this.#headerAt(offset);
    return header && { header, headerBytes: this.#bytes.copyOf(offset, offset + headBytes) };
  }

  /** A copy of the batch that begins at `offset`. */
  batchAt(offset: number): Batch | undefined {
    const header = this.#headerAt(offset);
    if (header === undefined) return undefined;
    const bytes = this.#bytes.copyOf(offset, batchEnd(header));
    const [head, body] = [bytes.subarray(0, headBytes), bytes.subarray(headBytes)];
    return { header, headerBytes: head, body };
  }

  /**
   * Batches from the one that holds `offset`, up to `below`, of at most `bytesMax` bytes (a single one may
   * have more). Undefined if `offset` is not in memory.
   */
  pageFrom(offset: number, bytesMax: number, below: number): LogPage | undefined {
    if (offset < this.firstOffset || offset >= this.endOffset) return undefined;
    const at = this.#indexOf(offset);
    const from = this.#headers[at]?.offset ?? offset;
    let next = from;
    for (let i = at; i < this.#headers.length; i += 1) {
      const header = this.#headers[i];
      if (header === undefined || batchEnd(header) > below) break;
      if (batchEnd(header) - from > bytesMax && next > from) break;
      next = batchEnd(header);
    }
    if (next === from) return emptyPage(offset);
    return { offset: from, next, bytes: this.#bytes.copyOf(from, next) };
  }

  #evict(bytes: number, durableOffset: number): void {
    for (;;) {
      const oldest = this.#headers[this.#dropped];
      if (oldest === undefined || this.endOffset + bytes - oldest.offset <= this.#bytesMax) break;
      if (batchEnd(oldest) > durableOffset) break;
      this.#headers[this.#dropped] = undefined;
      this.#dropped += 1;
    }
    this.#bytes.dropBelow(this.firstOffset);
    if (this.#dropped > droppedMax && this.#dropped > this.#headers.length / 2) {
      this.#headers = this.#headers.slice(this.#dropped);
      this.#dropped = 0;
    }
  }

  #headerAt(offset: number): BatchHeader | undefined {
    const header = this.#headers[this.#indexOf(offset)];
    return header?.offset === offset ? header : undefined;
  }

  /** The index in the array of the batch that holds `offset`, if it is kept. */
  #indexOf(offset: number): number {
    return Math.max(this.#dropped, this.#countUpTo(offset)) - 1;
  }

  /** How many entries of the array begin at `offset` or before. */
  #countUpTo(offset: number): number {
    let low = this.#dropped;
    let high = this.#headers.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#headers[middle]?.offset ?? Infinity) <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const slabBytes = 256 * 1024;

/**
 * The last bytes of the log, in reusable slabs. A batch that stayed in its own buffer would soon count as old
 * to V8, which collects old objects only by marking the whole heap: twice a second while the log grows
 * quickly.
 */
export class RecentBytes {
  /** The limit of used and spare slabs together. Only slabs in use may exceed it. */
  #slabsMax = 0;
  /** Consecutive; the first one begins at offset `#firstSlab * slabBytes`. */
  readonly #slabs: Buffer[] = [];
  #firstSlab: number;
  readonly #spare: Buffer[] = [];
  /** The next byte is appended here. */
  endOffset: number;

  /** Up to `bytesMax` bytes of memory are kept for reuse. */
  constructor(bytesMax: number, endOffset: number) {
    this.resize(bytesMax);
    this.#firstSlab = slabOf(endOffset);
    this.endOffset = endOffset;
  }

  resize(bytesMax: number): void {
    // The first and the last slab are partly used.
    this.#slabsMax = Math.ceil(bytesMax / slabBytes) + 2;
    this.#spare.length = 0;
  }

  append(bytes: Buffer): void {
    for (let from = 0; from < bytes.length;) {
      const copied = bytes.copy(this.#slabAtEnd(), this.endOffset % slabBytes, from);
      from += copied;
      this.endOffset += copied;
    }
  }

  /** A copy of the bytes between two offsets. */
  copyOf(from: number, to: number): Buffer {
    return logPages.concat(this.viewsOf(from, to));
  }

  /** The bytes between two offsets, without a copy. They do not change until they are durable. */
  viewsOf(from: number, to: number): readonly Buffer[] {
    assert(to <= this.endOffset, 'the range has been appended');
    const views: Buffer[] = [];
    for (let at = from; at < to;) {
      const slab = this.#slabs[slabOf(at) - this.#firstSlab];
      assert(slab !== undefined, 'the range has not been dropped');
      const start = at % slabBytes;
      const view = slab.subarray(start, Math.min(start + to - at, slabBytes));
      views.push(view);
      at += view.length;
    }
    return views;
  }

  /**
   * The next bytes are appended at `offset`, which may lie before everything that is here.
   *
   * They go to new memory: a write in flight may still read the truncated batches from the old slabs.
   * If the next batch were copied over them, a mixture of both would reach the disk, and a crash before
   * the file is cut back would show it as corruption.
   */
  truncate(offset: number): void {
    this.endOffset = offset;
    const slab = slabOf(offset);
    const partial = this.#slabs[slab - this.#firstSlab];
    this.#slabs.length = Math.max(0, Math.min(slab - this.#firstSlab, this.#slabs.length));
    this.#firstSlab = Math.min(slab, this.#firstSlab);
    if (partial !== undefined) this.#slabs.push(Buffer.from(partial));
  }

  /** Releases the memory before `offset`. */
  dropBelow(offset: number): void {
    while (this.#firstSlab < slabOf(offset)) this.#dropFirst();
  }

  #dropFirst(): void {
    const slab = this.#slabs.shift();
    this.#firstSlab += 1;
    const slabCount = this.#slabs.length + this.#spare.length;
    if (slab !== undefined && slabCount < this.#slabsMax) this.#spare.push(slab);
  }

  #slabAtEnd(): Buffer {
    const index = slabOf(this.endOffset) - this.#firstSlab;
    assert(index >= 0 && index <= this.#slabs.length, 'slabs are consecutive');
    return (this.#slabs[index] ??= this.#spare.pop() ?? Buffer.allocUnsafeSlow(slabBytes));
  }
}

function slabOf(offset: number): number {
  return Math.floor(offset / slabBytes);
}

/** The batches of a verified page, as views of it. */
export function batchesOf({ bytes }: LogPage): Batch[] {
  const batches: Batch[] = [];
  for (const reader = new BatchReader(bytes); !reader.isAtEnd; reader.advance()) {
    assert(reader.checkHeader() === undefined, 'a page holds complete batches');
    batches.push(reader.batch());
  }
  return batches;
}
