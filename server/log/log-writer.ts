/**
 * Writes the log to disk. Batches that arrive during a write wait, and share the next one.
 *
 * Writes, new segments, truncations and changes of mode happen strictly one after the other, so a crash
 * interrupts only one of them. The exception is preallocation: it runs in the background, beyond every batch.
 */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import { asLogLogError, assert, LogLogError } from '../../proto/errors.js';
import { DiskError } from '../disk/disk.js';
import { lastBatchBefore, readSealedIndex } from './segment-index.js';
import type { OpenSegmentOptions, SegmentStart } from './open-segment.js';
import { OpenSegment } from './open-segment.js';
import type { Recovered } from './recovery.js';
import { WaitAborted } from '../disk/disk-space.js';
import type { Recent } from './recent.js';
import { countFitting, fitsSegment } from './segment.js';
import type { SegmentIndex } from './segment-index.js';
import { applyTruncation } from './truncation.js';
import type { Truncation } from './truncation.js';
import type { WriteModeOptions } from './write-mode.js';
import { WriteMode } from './write-mode.js';

/**
 * The most bytes of one write, unless a single batch has more. Longer writes gain nothing, and later
 * batches wait for them. At most groupBytesMax: recovery searches that far
 * for the end of a torn write.
 */
export const writeBytesMax = 4 * 2 ** 20;

export interface WriterOptions
  extends Omit<OpenSegmentOptions, 'onFailed' | 'isAppending'>, WriteModeOptions {
  /** Where the log begins. */
  readonly origin: () => SegmentStart;
  /** Has every batch that is not durable yet. */
  readonly recent: Recent;
  /** `durableOffset` has advanced. */
  readonly onDurable: () => void;
  /** Reports how long one group of batches took to write and sync. */
  readonly onWritten: (durationMs: number) => void;
  /** The segments from `baseOffset` on were truncated or removed. The writer waits until it resolves. */
  readonly onCut: (baseOffset: number) => Promise<void>;
  /** Repairs a corrupt segment, as far as possible. */
  readonly repair: (baseOffset: number) => Promise<unknown>;
  /** Called once; nothing is written after it. */
  readonly onFailed: (error: LogLogError) => void;
}

export class Writer {
  readonly #options: WriterOptions;
  readonly #bases: number[];
  readonly #mode: WriteMode;
  #open: OpenSegment | undefined;
  /** The index of the last segment, kept until that segment is opened. */
  #recovered: SegmentIndex | undefined;
  /** The end of what was given to the disk, durable or in flight. */
  #issued: SegmentStart;
  #durableOffset: number;
  #queue: BatchHeader[] = [];
  /** The log is to be cut back to this offset before anything else is written. */
  #truncateTo: number | undefined;
  #state: 'idle' | 'running' | 'failed' | 'closed' = 'idle';
  #running: Promise<void> = Promise.resolve();

  constructor(options: WriterOptions, { bases, end, index }: Recovered) {
    this.#options = options;
    this.#bases = [...bases];
    this.#mode = new WriteMode(options, () => this.#run());
    this.#issued = end;
    this.#recovered = index;
    this.#durableOffset = end.offset;
  }

  /** Every batch before it survives a power cut. */
  get durableOffset(): number {
    return this.#durableOffset;
  }

  get isDiskFull(): boolean {
    return this.#options.space.isFull;
  }

  /** Opens the last segment, if there is one. Nothing may be appended before. */
  async start(): Promise<void> {
    const index = this.#recovered;
    if (index !== undefined) this.#open = await this.#reopen(index, this.#issued.offset);
    this.#recovered = undefined;
  }

  /** Base offsets of the segments that exist, ascending. */
  get bases(): readonly number[] {
    return this.#bases;
  }

  /** The index of the segment that is being written. */
  get openIndex(): SegmentIndex | undefined {
    return this.#open?.index;
  }

  /** Forgets the segments before `offset`, where one begins, and returns their base offsets. */
  trim(offset: number): number[] {
    const kept = this.#bases.findIndex((base) => base >= offset);
    return this.#bases.splice(0, kept < 0 ? this.#bases.length : kept);
  }

  /** Adds segments that were missing when the log was opened, and that a repair has created. */
  found(bases: readonly number[]): void {
    for (const base of bases) {
      this.#bases.splice(this.#bases.findLastIndex((other) => other < base) + 1, 0, base);
    }
  }

  /** Writes batches at the end of the log. Throws DISK_FAILED, or SHUTTING_DOWN once closed. */
  append(batches: readonly Batch[]): void {
    if (this.#state === 'failed') {
      throw new LogLogError('DISK_FAILED', 'a write has failed; the log accepts no more batches');
    }
    if (this.#state === 'closed') throw new LogLogError('SHUTTING_DOWN', 'the log is closed');
    for (const batch of batches) {
      this.#options.recent.append(batch, this.#durableOffset);
      this.#queue.push(batch.header);
    }
    this.#run();
  }

  /** Removes the batches from `offset` on: from the queue, and from disk if they were written. */
  truncate(offset: number): void {
    this.#options.recent.truncate(offset);
    this.#durableOffset = Math.min(offset, this.#durableOffset);
    this.#queue = this.#queue.filter((header) => header.offset < offset);
    if (offset > this.#issued.offset) return;
    this.#truncateTo = Math.min(offset, this.#truncateTo ?? offset);
    this.#run();
  }

  /** Writes what is queued, unless writing has failed or the disk is full, and closes the file. */
  async close(): Promise<void> {
    this.#options.space.close();
    await this.#running;
    if (this.#mode.isAppending) {
      this.#mode.reset();
      this.#run();
      await this.#running;
    }
    if (this.#state !== 'failed') this.#state = 'closed';
    await this.#mode.close();
    await this.#open?.close();
  }

  #run(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'running';
    this.#running = this.#work();
  }

  async #work(): Promise<void> {
    try {
      while (this.#state === 'running') {
        if (this.#truncateTo !== undefined) await this.#cutBack(this.#truncateTo);
        else if (this.#mode.isChangeDue) await this.#changeMode();
        else if (this.#queue.length > 0) await this.#writeGroup(this.#queue);
        else this.#state = 'idle';
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  async #changeMode(): Promise<void> {
    await this.#open?.stopPreallocating();
    if (this.#state === 'running') await this.#mode.change(this.#open, this.#issued.offset);
  }

  /**
   * Writes the first queued batches that fit in one write. If the segment has too little preallocated
   * space for the first, it only preallocates: meanwhile any of the batches may be truncated, so the
   * caller looks at the queue again.
   */
  async #writeGroup([first]: readonly BatchHeader[]): Promise<void> {
    assert(first?.offset === this.#issued.offset, 'batches follow what is written');
    const segment = await this.#segmentFor(first);
    if (this.#truncateTo !== undefined) return;
    const { segmentBytesMax, record, recent, clock, onWritten } = this.#options;
    const fitting = countFitting(this.#queue, segment.baseOffset, segmentBytesMax, writeBytesMax);
    const end = (count: number) => batchEnd(this.#queue[count - 1] ?? first);
    const { isAppending } = this.#mode;
    const mayWrite = (count: number) => isAppending || segment.isPreallocatedFor(end(count));
    if (!mayWrite(1)) return segment.preallocateFor(end(fitting));
    let count = fitting;
    while (!mayWrite(count)) count -= 1;
    const group = this.#queue.splice(0, count);
    const last = group.at(-1) ?? first;
    this.#issued = startAfter(last);
    const sinceMs = clock.monotonicMs();
    try {
      await segment.write(group, recent.viewsOf(first.offset, batchEnd(last)));
    } catch (error) {
      if (!isAppending || !(error instanceof DiskError && error.noSpace)) throw error;
      this.#takeBack(first.offset, group);
      return segment.shrink();
    }
    const entryCount = group.reduce((sum, header) => sum + header.entryCount, 0);
    this.#mode.count(batchEnd(last) - first.offset, entryCount);
    if (isAppending) await this.#mode.saveEnd(batchEnd(last));
    onWritten(clock.monotonicMs() - sinceMs);
    if (record.lastSegment !== segment.baseOffset) await record.noteSegment(segment.baseOffset);
    if (this.#state !== 'running') return;
    // A batch that was truncated while it was written is on disk, but no longer part of the log.
    this.#advanceDurable(Math.min(batchEnd(last), this.#truncateTo ?? Infinity));
  }

  /** Truncates an append that did not fit on the disk. Its batches then wait for space in filling mode. */
  #takeBack(offset: number, group: readonly BatchHeader[]): void {
    const keptEnd = this.#truncateTo ?? Infinity;
    this.#queue = [...group.filter((header) => header.offset < keptEnd), ...this.#queue];
    this.#truncateTo = Math.min(offset, keptEnd);
  }

  #advanceDurable(offset: number): void {
    if (offset <= this.#durableOffset) return;
    this.#durableOffset = offset;
    this.#options.recent.trim(offset);
    this.#options.onDurable();
  }

  /** The open segment, or a new one if the batch does not fit. */
  async #segmentFor(header: BatchHeader): Promise<OpenSegment> {
    const { segmentBytesMax, space } = this.#options;
    const open = this.#open;
    if (open !== undefined) {
      if (fitsSegment(header, open.baseOffset, segmentBytesMax)) return open;
      await open.seal(header.offset);
      this.#open = undefined;
    }
    const start = this.#issued;
    const previousBytes = start.offset - (open?.baseOffset ?? start.offset);
    const created = await space.retry(() =>
      OpenSegment.create(this.#segmentOptions(), start, previousBytes),
    );
    this.#open = created;
    this.#bases.push(start.offset);
    return created;
  }

  async #cutBack(offset: number): Promise<void> {
    const { record } = this.#options;
    const truncation = { offset, endOffset: this.#issued.offset };
    this.#mode.reset();
    if (offset < truncation.endOffset) {
      await record.write(truncation);
      await this.#drop(truncation);
      await record.clear();
    } else if (this.#open?.baseOffset === offset) {
      // The segment was created for a batch that was truncated before it was written. The batch that
      // replaces it may fit into the segment before, as it does on the other nodes.
      if (this.#mode.isAppending) await record.clear();
      await this.#drop(truncation);
    }
    if (this.#truncateTo === offset) this.#truncateTo = undefined;
  }

  async #drop(truncation: Truncation): Promise<void> {
    const { disk, directory, clusterId, space, onCut } = this.#options;
    const { offset } = truncation;
    const index = await this.#readRepaired(offset, () => this.#indexBefore(offset));
    await this.#open?.close();
    this.#open = undefined;
    await space.retry(() => applyTruncation(disk, directory, clusterId, truncation));
    this.#bases.splice(this.#bases.findLastIndex((baseOffset) => baseOffset < offset) + 1);
    if (index === undefined) {
      this.#issued = this.#options.origin();
      assert(this.#issued.offset === offset, 'a log is never cut back below its origin');
      return onCut(0);
    }
    index.cut(offset);
    const read = () => lastBatchBefore(disk, directory, index, offset);
    this.#issued = startAfter(await this.#readRepaired(offset, read));
    assert(this.#issued.offset === offset, 'a truncation is between two batches');
    this.#open = await this.#readRepaired(offset, () => this.#reopen(index, offset));
    await onCut(index.baseOffset);
  }

  /**
   * Reads the segment before `offset`. Corruption is repaired first: the truncation needs the index and
   * the last batch, and would fail the node for damage that other nodes can restore.
   */
  async #readRepaired<T>(offset: number, read: () => Promise<T>): Promise<T> {
    try {
      return await read();
    } catch (error) {
      const baseOffset = this.#bases.findLast((base) => base < offset);
      const isCorrupt = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
      if (!isCorrupt || baseOffset === undefined) throw error;
      await this.#options.repair(baseOffset);
      return read();
    }
  }

  /** The index of the segment that holds the last byte before `offset`. */
  async #indexBefore(offset: number): Promise<SegmentIndex | undefined> {
    const baseOffset = this.#bases.findLast((base) => base < offset);
    if (baseOffset === undefined) return undefined;
    if (baseOffset === this.#open?.baseOffset) return this.#open.index;
    const { disk, directory, segmentBytesMax } = this.#options;
    return readSealedIndex(disk, directory, baseOffset, segmentBytesMax);
  }

  #reopen(index: SegmentIndex, endOffset: number): Promise<OpenSegment> {
    return OpenSegment.reopen(this.#segmentOptions(), index, endOffset);
  }

  #segmentOptions(): OpenSegmentOptions {
    const { isAppending } = this.#mode;
    return { ...this.#options, isAppending, onFailed: (error) => this.#fail(error) };
  }

  #fail(error: unknown): void {
    if (this.#state === 'failed') return;
    this.#queue = [];
    if (error instanceof WaitAborted) {
      this.#state = 'closed';
      return;
    }
    this.#state = 'failed';
    this.#options.onFailed(asLogLogError(error));
  }
}

function startAfter(header: BatchHeader): SegmentStart {
  return { offset: batchEnd(header), chain: header.chain, term: header.term };
}
