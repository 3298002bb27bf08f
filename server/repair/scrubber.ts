/**
 * Reads the whole log again and again, slowly, so that corruption is found and repaired while other
 * nodes still have intact copies.
 */
import type { Clock, Timer } from '../../common/clock.js';
import { bodyChecksum } from '../../proto/checksum.js';
import { LogLogError } from '../../proto/errors.js';
import type { DiskFile } from '../disk/disk.js';
import type { LogSettings } from '../settings/log-settings.js';
import type { Log } from '../log/log.js';
import type { Pause } from '../log/scan.js';
import { scanBatches } from '../log/scan.js';
import { foreignness, misplacement, positionOf } from '../log/segment.js';
import { openSegmentFile, readSegmentHeader, SegmentWindow } from '../log/segment-files.js';
import { loadIndex, SegmentIndex } from '../log/segment-index.js';
import type { LogRepair, RepairReport } from './log-repair.js';
import { nothingRepaired } from './log-repair.js';
import type { RepairOptions } from './segment-repair.js';
import { finalNextBase } from './segment-repair.js';

/** A starting node has enough to read. */
const firstDelayMsMin = 60_000;

/** Timers are no more precise than this, so shorter pauses are added up. */
const pauseMsMin = 1;

type Settings = Pick<LogSettings, 'scrubBytesPerSecondMax' | 'scrubIntervalMs' | 'logger'> & {
  /** The logs that share the rate. */
  readonly logCount: () => number;
};

export class Scrubber {
  readonly #log: Log;
  readonly #repair: LogRepair;
  readonly #clock: Clock;
  readonly #settings: Settings;
  #timer: Timer | null = null;
  #isStopped = false;
  /** Where in the log the scrubs of this process begin, from 0 to 1. */
  #startFraction: number | undefined;
  /** The part of the pauses so far that was too short for a timer. */
  #owedMs = 0;
  /** Ends the current pause. */
  #endPause: () => void = () => undefined;

  constructor(log: Log, repair: LogRepair, clock: Clock, settings: Settings) {
    this.#log = log;
    this.#repair = repair;
    this.#clock = clock;
    this.#settings = settings;
  }

  /** The first scrub begins at a random point of the interval, because a node may always restart before its end. */
  start(): void {
    const { scrubIntervalMs } = this.#settings;
    const delayMs = Math.max(firstDelayMsMin, Math.floor(this.#hashOfTime() * scrubIntervalMs));
    this.#scrubAfter(Math.min(delayMs, scrubIntervalMs));
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#endPause();
  }

  #scrubAfter(delayMs: number): void {
    this.#timer = this.#clock.after(delayMs, () => {
      void this.#scrubAll().then(() => {
        if (!this.#isStopped) this.#scrubAfter(this.#settings.scrubIntervalMs);
      });
    });
  }

  async #scrubAll(): Promise<void> {
    const { logger } = this.#settings;
    for (const baseOffset of this.#segmentsInScanOrder()) {
      if (this.#isStopped) return;
      try {
        await scrubSegment(this.#repair, baseOffset, (bytes) => this.#pause(bytes));
      } catch (error) {
        if (this.#isStopped) return;
        // The other segments are checked all the same, and the next scrub tries this one again.
        const code = error instanceof LogLogError ? error.code : 'INTERNAL';
        logger.error(
          { code, err: error, baseOffset },
          'cannot scrub a segment; trying again later',
        );
      }
    }
  }

  /**
   * A node may always restart before a scrub ends. The first segment therefore differs from start to start, by a hash of
   * the time, so that every segment has the same chance without any saved state.
   */
  #segmentsInScanOrder(): number[] {
    const { segments } = this.#log;
    this.#startFraction ??= this.#hashOfTime();
    const first = Math.floor(this.#startFraction * segments.length);
    return [...segments.slice(first), ...segments.slice(0, first)];
  }

  /** From 0 to 1. */
  #hashOfTime(): number {
    return bodyChecksum(Buffer.from(String(this.#clock.wallMs()))) / 2 ** 32;
  }

  /** Rejects when the node stops. */
  #pause(bytes: number): Promise<void> {
    const { logCount, scrubBytesPerSecondMax } = this.#settings;
    this.#owedMs += (bytes * 1000 * logCount()) / scrubBytesPerSecondMax;
    const delayMs = this.#owedMs - (this.#owedMs % pauseMsMin);
    this.#owedMs -= delayMs;
    return new Promise((resolve, reject) => {
      this.#endPause = () => reject(new LogLogError('SHUTTING_DOWN', 'the node is shutting down'));
      if (this.#isStopped) this.#endPause();
      else if (delayMs === 0) this.#clock.soon(resolve);
      else this.#timer = this.#clock.after(delayMs, resolve);
    });
  }
}

/**
 * Reads a segment up to the committed end, and repairs it if anything is corrupt. The read is
 * separate from the repair, which readers of the log may wait for: it takes no pauses. Throws
 * DATA_CORRUPT for a file of another log, FORMAT_UNKNOWN, DISK_FAILED, RESOURCE_EXHAUSTED,
 * SHUTTING_DOWN and what `pause` throws.
 */
export async function scrubSegment(
  repair: LogRepair,
  baseOffset: number,
  pause: Pause,
): Promise<RepairReport> {
  const options = repair.optionsFor(baseOffset);
  if (options === undefined || (await isIntact(options, baseOffset, pause))) {
    return nothingRepaired(baseOffset);
  }
  return repair.repair(baseOffset);
}

/** False if the file is missing. Throws DISK_FAILED and FORMAT_UNKNOWN. */
async function isIntact(
  options: RepairOptions,
  baseOffset: number,
  pause: Pause,
): Promise<boolean> {
  try {
    const file = await openSegmentFile(options.disk, options.directory, baseOffset);
    try {
      return await isFileIntact(options, baseOffset, file, pause);
    } finally {
      await file.close();
    }
  } catch (error) {
    const isMissing = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
    if (!isMissing) throw error;
    return false;
  }
}

/** Whether header, batches, length and index are what a repair would leave. */
async function isFileIntact(
  options: RepairOptions,
  baseOffset: number,
  file: DiskFile,
  pause: Pause,
): Promise<boolean> {
  const { disk, directory, segmentBytesMax, known } = options;
  const nextBase = finalNextBase(options, baseOffset);
  const endOffset = Math.min(options.endOffset, nextBase ?? Infinity);
  const length = Math.min(await file.length(), positionOf(baseOffset, endOffset));
  const window = new SegmentWindow(file, baseOffset, length);
  const decoded = await readSegmentHeader(window);
  if (!decoded.ok) return false;
  const wrong = foreignness(decoded.header, options) ?? misplacement(decoded.header, baseOffset);
  if (wrong !== undefined) return false;
  const { chain, term } = decoded.header;
  const index = new SegmentIndex(baseOffset);
  const start = { offset: baseOffset, chain, term, timeMs: 0 };
  const scanned = await scanBatches(
    window,
    segmentBytesMax,
    start,
    ({ offset }) => index.add(offset),
    pause,
  );
  const { place, damage } = scanned;
  const contradicted = known.some((at) => at.offset === endOffset && at.chain !== place.chain);
  if (damage !== undefined || place.offset !== endOffset || contradicted) return false;
  if (endOffset !== nextBase) return true;
  if ((await file.length()) !== window.length) return false;
  const saved = await loadIndex(disk, directory, baseOffset, endOffset);
  return saved?.encode(endOffset).equals(index.encode(endOffset)) === true;
}
