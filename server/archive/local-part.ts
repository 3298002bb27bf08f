/** The committed log on this node's disk, as the source of uploads and comparisons. */
import type { Clock } from '../../common/clock.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { Log } from '../log/log.js';
import type { SegmentRepair } from '../log/log-options.js';
import type { LogPage } from '../log/recent.js';
import { batchesOf } from '../log/recent.js';
import type { Place } from '../log/scan.js';
import { placeAfter } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import type { Run } from './verified-run.js';
import { readRun } from './verified-run.js';

const backlogPageBytes = 4 * 2 ** 20;

interface LocalStore {
  readonly log: Log;
  readonly commitOffset: number;
  readonly readableOffset: number;
  readonly repair: SegmentRepair;
  readonly files: { readonly format: SegmentFormat };
}

export class LocalPart {
  readonly format: SegmentFormat;
  readonly #store: LocalStore;
  readonly #clock: Clock;

  constructor(store: LocalStore, clock: Clock) {
    this.format = store.files.format;
    this.#store = store;
    this.#clock = clock;
  }

  get log(): Log {
    return this.#store.log;
  }

  get commitOffset(): number {
    return this.#store.commitOffset;
  }

  get readableOffset(): number {
    return this.#store.readableOffset;
  }

  /** Like `Log.read`. */
  read(offset: number, limit: number): Promise<LogPage> {
    return this.log.read(offset, limit, this.readableOffset);
  }

  /** From `from` to the end of the segment at `baseOffset`, or to `below`. Throws DATA_CORRUPT. */
  async readRun(baseOffset: number, from: number, below: number): Promise<Run> {
    const source = { clock: this.#clock, format: this.format, read: this.#readPage.bind(this) };
    try {
      return await readRun(source, baseOffset, await this.placeAt(from), below);
    } catch (error) {
      // Reads repair only what a checksum reveals. The caller retries.
      const isCorrupt = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
      if (isCorrupt) await this.#store.repair.repair(baseOffset);
      throw error;
    }
  }

  /** Requires that a batch ends at `offset`. */
  async placeAt(offset: number): Promise<Place> {
    const { log } = this;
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

  /** Small pages keep append latency low, but a saturated event loop ingests far more per turn. */
  #readPage(offset: number, limit: number, below: number): Promise<LogPage> {
    const isBehind = this.readableOffset - offset > this.format.segmentBytesMax + backlogPageBytes;
    return this.log.read(offset, isBehind ? backlogPageBytes : limit, below);
  }
}
