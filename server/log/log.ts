/**
 * The log of one node: appends batches in order, syncs them in groups, reads them by offset, and cuts
 * them back when the leader has others.
 *
 *     firstOffset                      durableOffset      endOffset
 *     | segment 0 | segment 1 | segment 2    | in flight, queued |
 *                              | recent batches, in memory       |
 *
 * Appends go through the writer (log-writer.ts) into the open segment (open-segment.ts). Reads come from
 * memory (recent.ts) or from segment files (page-reader.ts).
 */
import type { Batch } from '../../proto/batch.js';
import type { Clock } from '../../common/clock.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import type { LogHandlers, LogOptions, SegmentRepair } from './log-options.js';
import { PageReader } from './page-reader.js';
import type { Head, LogPage } from './recent.js';
import { batchesOf, emptyPage, Recent } from './recent.js';
import type { Recovered } from './recovery.js';
import { recover } from './recovery.js';
import { DiskSpace } from '../disk/disk-space.js';
import { withoutWaiting } from '../disk/waiting-disk.js';
import { isLoss } from './corruption.js';
import { readDurableEnd } from './durable-end.js';
import type { OnBatch, Place } from './scan.js';
import { segmentsIn } from './segment.js';
import { removeSegmentsBefore } from './segment-files.js';
import { TruncationRecord } from './truncation.js';
import { Writer } from './log-writer.js';

/** The components that use the files. They are recreated when another node's base replaces the log. */
interface Parts {
  readonly record: TruncationRecord;
  readonly recent: Recent;
  readonly reader: PageReader;
  readonly writer: Writer;
}

/** No-op handlers, used until `start`. */
const unheard: LogHandlers = {
  onDurable: () => undefined,
  onFailed: () => undefined,
  onStalled: () => undefined,
};

export class Log {
  #handlers = unheard;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #dataDirectory: string;
  readonly #options: LogOptions;
  #origin: Place;
  #parts: Parts;
  #repair: SegmentRepair | undefined;
  #generation = 0;

  private constructor(
    disk: Disk,
    clock: Clock,
    dataDirectory: string,
    options: LogOptions,
    record: TruncationRecord,
    recovered: Recovered,
  ) {
    this.#disk = disk;
    this.#clock = clock;
    this.#dataDirectory = dataDirectory;
    this.#options = options;
    this.#origin = options.origin;
    this.#parts = this.#createParts(record, recovered);
  }

  #createParts(record: TruncationRecord, recovered: Recovered): Parts {
    const { clusterId, segmentBytesMax, preallocateBytes, indexCacheMax } = this.#options;
    // The writer waits for space itself, because replacing the log must end its waits.
    const disk = withoutWaiting(this.#disk);
    const directory = segmentsIn(this.#dataDirectory);
    const recent = new Recent(this.#options.recentBytesMax, recovered.end.offset);
    const reader = new PageReader({ disk, directory, segmentBytesMax, indexCacheMax });
    const writer = new Writer(
      {
        disk,
        directory,
        clusterId,
        segmentBytesMax,
        preallocateBytes,
        dataDirectory: this.#dataDirectory,
        largeWriteBytes: () => this.#handlers.largeWriteBytes?.() ?? Infinity,
        record,
        recent,
        origin: () => this.#origin,
        space: new DiskSpace(this.#clock, (reason) => this.#handlers.onStalled(reason)),
        onDurable: () => this.#handlers.onDurable(this.durableOffset, this.#generation),
        clock: this.#clock,
        onWritten: (durationMs) => this.#handlers.onWritten?.(durationMs),
        onCut: (baseOffset) => reader.forget(baseOffset),
        repair: async (baseOffset) => this.#repair?.repair(baseOffset),
        onFailed: (error) => this.#handlers.onFailed(error),
      },
      recovered,
    );
    return { record, recent, reader, writer };
  }

  /** Changes `recentBytesMax`, until the log is replaced. */
  resizeCache(bytesMax: number): void {
    this.#parts.recent.resize(bytesMax, this.durableOffset);
  }

  get #recent(): Recent {
    return this.#parts.recent;
  }

  get #reader(): PageReader {
    return this.#parts.reader;
  }

  get #writer(): Writer {
    return this.#parts.writer;
  }

  /**
   * Opens the log in a data directory, finishes what a crash interrupted (recovery.ts), and gives every
   * batch from `start` on to `onBatch`. The log must have been durable up to `start`, at or after its
   * origin. Throws Corruption for what may be repaired (server/repair), DATA_CORRUPT for another log, and
   * FORMAT_UNKNOWN. The files then stay as they are.
   */
  static async open(
    disk: Disk,
    clock: Clock,
    dataDirectory: string,
    options: LogOptions,
    start: Place,
    onBatch: OnBatch,
  ): Promise<Log> {
    const { clusterId, segmentBytesMax, origin } = options;
    const directory = segmentsIn(dataDirectory);
    await disk.makeDirectory(directory);
    const record = await TruncationRecord.open(disk, dataDirectory);
    try {
      const durableEnd = record.isAppending
        ? await readDurableEnd(disk, dataDirectory, clusterId)
        : undefined;
      const recovered = await recover(
        { disk, directory, clusterId, segmentBytesMax, origin, record, durableEnd, onBatch },
        start,
      );
      return new Log(disk, clock, dataDirectory, options, record, recovered);
    } catch (error) {
      await record.close();
      throw error;
    }
  }

  /**
   * Starts writing, and reporting to `handlers`. It preallocates at once, which may fail, or find the disk
   * full. Nothing may be appended before. Throws DATA_CORRUPT and DISK_FAILED, and is closed then.
   */
  async start(handlers: LogHandlers): Promise<void> {
    this.#handlers = handlers;
    try {
      await this.#writer.start();
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** After this call, a read that finds corruption triggers a repair. */
  repairWith(repair: SegmentRepair): void {
    this.#repair = repair;
  }

  /**
   * A segment was repaired: its file and index are opened again for the next reader. `created` are
   * base offsets of segments that were missing when the log was opened.
   */
  segmentRepaired(baseOffset: number, created: readonly number[]): Promise<void> {
    this.#writer.found(created);
    return this.#reader.drop(baseOffset);
  }

  /** Base offsets of the segments, ascending. */
  get segments(): readonly number[] {
    return this.#writer.bases;
  }

  /** Where the kept log begins, and what its first batch follows. */
  get origin(): Place {
    return this.#origin;
  }

  get firstOffset(): number {
    return this.#origin.offset;
  }

  /** After the last batch that was appended. */
  get endOffset(): number {
    return this.#recent.endOffset;
  }

  /** Everything below survives a power cut. */
  get durableOffset(): number {
    return this.#writer.durableOffset;
  }

  /** Whether a write is waiting for disk space. */
  get isDiskFull(): boolean {
    return this.#writer.isDiskFull;
  }

  /** The generation of the last truncation; 0 before the first. */
  get generation(): number {
    return this.#generation;
  }

  /** Appended and not durable yet. The log has no limit for it; its callers do. */
  get queuedBytes(): number {
    return this.endOffset - this.durableOffset;
  }

  /**
   * Appends batches at the end. `onDurable` reports when they are durable. Throws DISK_FAILED once
   * writing has failed, and SHUTTING_DOWN once the log is closed.
   */
  append(batches: readonly Batch[]): void {
    this.#writer.append(batches);
  }

  /** Ends the log at `offset`, where a batch begins. Later batches belong to the new generation. */
  truncate(offset: number, generation: number): void {
    assert(offset <= this.endOffset, 'a truncation is not after the end');
    assert(generation > this.#generation, 'every truncation begins a new generation');
    this.#generation = generation;
    this.#writer.truncate(offset);
  }

  /**
   * Removes the segments before `origin`, where one begins. The caller has saved the base. A page that is
   * being read is finished, since its file stays until it is closed.
   */
  async trim(origin: Place): Promise<void> {
    assert(origin.offset <= this.durableOffset, 'only what is on disk is trimmed');
    this.#origin = origin;
    for (const baseOffset of this.#writer.trim(origin.offset)) await this.#reader.drop(baseOffset);
    const directory = segmentsIn(this.#dataDirectory);
    await removeSegmentsBefore(this.#disk, directory, origin.offset);
  }

  /**
   * Discards the whole log, and restarts it at `origin`, the place of another node's base. `replaceFiles`
   * removes all segments, and saves the base. No repair may run, and nothing may be appended meanwhile.
   */
  async replace(
    origin: Place,
    generation: number,
    replaceFiles: () => Promise<void>,
  ): Promise<void> {
    // Readers are told at once that what they ask for is trimmed.
    this.#origin = origin;
    await this.#closeFiles(() => undefined);
    await replaceFiles();
    const record = await TruncationRecord.open(this.#disk, this.#dataDirectory);
    this.#generation = generation;
    this.#parts = this.#createParts(record, { bases: [], end: origin, index: undefined });
    // The old writer may have been waiting for disk space, and the new one reports only changes.
    this.#handlers.onStalled(null);
    await this.#writer.start();
  }

  /**
   * Reads complete batches, from the one that holds the byte at `offset`, up to `below`. The page has at
   * least one batch, unless that ends after `below`, and at most `limit` bytes if it has several. Batches
   * from disk are verified. Throws DATA_CORRUPT, OFFSET_TRIMMED, OFFSET_BEYOND_END, DISK_FAILED, and
   * UNAVAILABLE while a node that may have what this disk has lost does not reply.
   */
  async read(offset: number, limit: number, below: number): Promise<LogPage> {
    const recent = this.readRecent(offset, limit, below);
    if (recent !== undefined) return recent;
    const page = await this.#readRepaired(offset, limit, below);
    return page ?? this.read(offset, limit, below);
  }

  /** Like `read`, from memory; undefined if the batch is not there. */
  readRecent(offset: number, limit: number, below: number): LogPage | undefined {
    const end = Math.min(below, this.endOffset);
    this.#checkOffset(offset, end);
    if (offset === end) return emptyPage(offset);
    return this.#recent.pageFrom(offset, limit, end);
  }

  /** The header of the batch that begins at `offset`, if it is in memory. */
  recentHead(offset: number): Head | undefined {
    return this.#recent.headAt(offset);
  }

  /** A copy of the batch that begins at `offset`, if it is in memory. */
  recentBatch(offset: number): Batch | undefined {
    return this.#recent.batchAt(offset);
  }

  /**
   * Reads durable batches from the one that begins at `offset`: at least one, and at most `bytesMax` bytes
   * if there are several. Returns none if no durable batch begins there: the log may have been truncated
   * since the caller chose the offset. Throws like `read`.
   */
  async batchesFrom(offset: number, bytesMax: number): Promise<Batch[]> {
    const below = this.durableOffset;
    if (offset >= below) return [];
    this.#checkOffset(offset, below);
    const recent = this.#recent.pageFrom(offset, bytesMax, below);
    const page = recent ?? (await this.#readRepaired(offset, bytesMax, below));
    if (page === undefined) return this.batchesFrom(offset, bytesMax);
    const batches = batchesOf(page);
    return batches[0]?.header.offset === offset ? batches : [];
  }

  /**
   * Whether a durable batch begins at `offset`; also true if corruption hides the answer. It never triggers a
   * repair.
   */
  async mayHold(offset: number): Promise<boolean> {
    // What is trimmed is not lost: it is committed, and part of the base.
    if (offset >= this.durableOffset || offset < this.firstOffset) return false;
    try {
      const page = await this.#readDisk(offset, 1, this.durableOffset);
      return page === undefined || page.offset === offset;
    } catch {
      return true;
    }
  }

  /** Writes what was appended, unless writing has failed or the disk is full, and closes the files. */
  async close(): Promise<void> {
    await this.#closeFiles(() => this.#repair?.close());
  }

  /** `between` stops the other users of the files: readers, and writers other than the log writer. */
  async #closeFiles(between: () => Promise<void> | undefined): Promise<void> {
    await this.#writer.close();
    await between();
    await this.#reader.close();
    await this.#parts.record.close();
  }

  #checkOffset(offset: number, end: number): void {
    const { firstOffset } = this;
    if (offset < firstOffset) {
      throw new LogLogError(
        'OFFSET_TRIMMED',
        `offset ${offset} has been trimmed; the log begins at ${firstOffset}`,
        {
          firstOffset,
        },
      );
    }
    if (offset > end) {
      throw new LogLogError(
        'OFFSET_BEYOND_END',
        `offset ${offset} is after the end of the log, ${end}`,
        {
          end,
        },
      );
    }
  }

  /** Reads from disk. If that finds corruption, the segment is repaired and read again. */
  async #readRepaired(offset: number, limit: number, below: number): Promise<LogPage | undefined> {
    try {
      return await this.#readDisk(offset, limit, below);
    } catch (error) {
      const repair = this.#repair;
      if (repair === undefined || !isLoss(error) || offset >= repair.endOffset) throw error;
      const { endOffset } = repair;
      const { unproven } = await repair.repair(this.#segmentWith(offset).baseOffset);
      try {
        return await this.#readDisk(offset, limit, Math.min(below, endOffset));
      } catch (lost) {
        if ((unproven?.unanswered ?? 0) === 0 || !isLoss(lost)) throw lost;
        const message = `${lost.message}, and a node that may have it does not reply`;
        throw new LogLogError('UNAVAILABLE', message, { cause: lost });
      }
    }
  }

  #segmentWith(offset: number): { baseOffset: number; nextBase: number | undefined } {
    const { bases } = this.#writer;
    const i = bases.findLastIndex((base) => base <= offset);
    const baseOffset = bases[i];
    assert(baseOffset !== undefined, 'every durable batch is in a segment');
    return { baseOffset, nextBase: bases[i + 1] };
  }

  /** Undefined if the log was truncated meanwhile: the page may mix old and new batches. */
  async #readDisk(offset: number, limit: number, below: number): Promise<LogPage | undefined> {
    const generation = this.#generation;
    try {
      const { openIndex } = this.#writer;
      const { baseOffset, nextBase } = this.#segmentWith(offset);
      const endOffset = Math.min(this.durableOffset, nextBase ?? Infinity);
      const index = openIndex?.baseOffset === baseOffset ? openIndex : undefined;
      const source = { baseOffset, openIndex: index, endOffset };
      const page = await this.#reader.read(source, offset, limit, below);
      return generation === this.#generation ? page : undefined;
    } catch (error) {
      // The segment may have been cut off or trimmed before it was opened.
      if (generation !== this.#generation || offset < this.firstOffset) return undefined;
      throw error;
    }
  }
}
