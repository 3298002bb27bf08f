/**
 * Copies the local log to the archive: complete segments, and tails for the batches after them.
 *
 * Only committed bytes are uploaded, so a name determines its content. A deposed leader can therefore keep
 * uploading without harm, and its successor learns the progress from a listing.
 */
import type { Clock } from '../../common/clock.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { Log } from '../log/log.js';
import type { SegmentRepair } from '../log/log-options.js';
import type { Page } from '../log/recent.js';
import { batchesOf } from '../log/recent.js';
import type { Place } from '../log/scan.js';
import { placeAfter } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import type { Inventory } from './inventory.js';
import type { Run, RunSource } from './verified-run.js';
import { putSegment, readRun } from './verified-run.js';

/** More tails of one segment are replaced by a single one, which bounds the requests of a restore. */
export const tailObjectsMax = 256;

const backlogPageBytes = 4 * 2 ** 20;

export interface LocalLog {
  readonly log: Log;
  readonly readableOffset: number;
  readonly repair: SegmentRepair;
  readonly files: { readonly format: SegmentFormat };
}

export class Uploader {
  readonly inventory: Inventory;
  readonly #local: LocalLog;
  readonly #source: RunSource;
  #segmentsEnd: number;
  #endOffset = 0;
  #tailCount = 0;

  /** `from` is the offset of the first segment that stays on the disk. */
  constructor(inventory: Inventory, local: LocalLog, clock: Clock, from: number) {
    this.inventory = inventory;
    this.#local = local;
    this.#source = {
      clock,
      format: local.files.format,
      read: (...range) => this.#readPage(...range),
    };
    this.#segmentsEnd = from;
    this.#skipUploaded();
  }

  /** The end of the contiguous uploaded segments. Nothing after it may be removed from a disk. */
  get segmentsEnd(): number {
    return this.#segmentsEnd;
  }

  /** The end of the contiguous segments and tails. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /**
   * A segment is complete once the first batch of the next one is committed. Until then, another leader may
   * replace that batch with a smaller one that still fits.
   */
  get hasCompleteSegment(): boolean {
    const { log, readableOffset } = this.#local;
    return (log.segments.findLast((base) => base < readableOffset) ?? 0) > this.#segmentsEnd;
  }

  /** Requires `hasCompleteSegment`. */
  async uploadSegment(): Promise<void> {
    const run = await this.#read(this.#segmentsEnd);
    await putSegment(this.inventory, this.#source.format, run);
    this.#segmentsEnd = run.end.offset;
    this.#skipUploaded();
  }

  /** Uploads what follows `endOffset` in an incomplete segment. Requires that something does. */
  async uploadTail(): Promise<void> {
    const isMerged = this.#tailCount >= tailObjectsMax;
    const { start, end, parts } = await this.#read(isMerged ? this.#segmentsEnd : this.#endOffset);
    assert(end.offset > this.#endOffset, 'a tail extends the archive');
    await this.inventory.put(this.inventory.bucket.names.tail(start.offset, end.offset), parts);
    this.#tailCount = isMerged ? 1 : this.#tailCount + 1;
    this.#endOffset = end.offset;
  }

  #skipUploaded(): void {
    const boundaries = new Set(this.#local.log.segments);
    for (;;) {
      const end = this.inventory.segmentEnd(this.#segmentsEnd);
      // An object of the wrong size is replaced.
      if (end === undefined || !boundaries.has(end)) break;
      this.#segmentsEnd = end;
    }
    this.#endOffset = this.#segmentsEnd;
    this.#tailCount = 0;
    for (const { offset, end, size } of this.inventory.all('tail')) {
      if (offset > this.#endOffset || end <= this.#endOffset || size !== end - offset) continue;
      this.#endOffset = end;
      this.#tailCount += 1;
    }
  }

  async #read(from: number): Promise<Run> {
    const baseOffset = this.#segmentsEnd;
    try {
      const start = await this.#placeAt(from);
      return await readRun(this.#source, baseOffset, start, this.#local.readableOffset);
    } catch (error) {
      // Reads repair only what a checksum reveals. The caller retries.
      const isCorrupt = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
      if (isCorrupt) await this.#local.repair.repair(baseOffset);
      throw error;
    }
  }

  /** Small pages keep append latency low, but a saturated event loop ingests far more per turn. */
  #readPage(offset: number, limit: number, below: number): Promise<Page> {
    const { log, readableOffset, files } = this.#local;
    const isBehind = readableOffset - offset > files.format.segmentBytesMax + backlogPageBytes;
    return log.read(offset, isBehind ? backlogPageBytes : limit, below);
  }

  async #placeAt(offset: number): Promise<Place> {
    const { log } = this.#local;
    try {
      const [previous] = batchesOf(await log.read(offset - 1, 1, offset));
      assert(previous !== undefined, 'an upload starts between two batches');
      return placeAfter(previous.header);
    } catch (error) {
      // The local log starts here, possibly since a moment ago.
      if (offset === log.firstOffset) return log.origin;
      throw error;
    }
  }
}
