/** The ranges that a node has downloaded from the archive. All its logs share one memory limit. */
import type { Clock } from '../../common/clock.js';
import type { ColdSegment } from './cold-segments.js';

/** Memory for downloaded ranges, including those in flight. */
export const coldBytesMax = 32 * 2 ** 20;

/** The part of it for ranges that no reader has reached yet. */
export const aheadBytesMax = coldBytesMax / 2;

const unusedMsMax = 10_000;

/** A reader that pauses for longer loses its read-ahead to another reader. */
const pauseMsMax = 500;

/**
 * The size of a read-ahead, and of the buffers that are reused for it. A range lives long enough to reach the old
 * generation of the heap, so new buffers would cause a full garbage collection for every 64 MiB read.
 */
export const aheadRangeBytes = 4 * 2 ** 20;

/** Whole batches of one segment. They are verified page by page. */
export interface ColdExtent {
  /** Identifies the log, lineage and store that the offsets refer to. */
  readonly source: object;
  readonly segment: ColdSegment;
  readonly from: number;
  readonly to: number;
  /** Shared by adjacent ranges. `origin` is where the first of them began. */
  readonly sequence: { readonly origin: number };
}

export interface ColdRange extends ColdExtent {
  /** Valid only between `acquire` and `release`. */
  readonly bytes: Promise<Buffer>;
  readonly reusable: Buffer | undefined;
  isLoading: boolean;
  isRead: boolean;
  readerCount: number;
  usedMs: number;
}

export class ColdCache {
  readonly #clock: Clock;
  #ranges: ColdRange[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get aheadBytes(): number {
    return bytesOf(this.#ranges.filter(({ isRead }) => !isRead));
  }

  find(source: object, offset: number): ColdRange | undefined {
    return this.#ranges.find(
      (range) => range.source === source && range.from <= offset && offset < range.to,
    );
  }

  /** Starts a download. Undefined while others occupy the memory. */
  start(extent: ColdExtent, download: (into?: Buffer) => Promise<Buffer>): ColdRange | undefined {
    const length = extent.to - extent.from;
    const isReusable = length > aheadRangeBytes / 2 && length <= aheadRangeBytes;
    const dropped = this.#reserve(isReusable ? aheadRangeBytes : length);
    if (dropped === undefined) return undefined;
    const spare = dropped.find(({ reusable, readerCount }) => reusable && readerCount === 0);
    const reusable = isReusable
      ? (spare?.reusable ?? Buffer.allocUnsafeSlow(aheadRangeBytes))
      : undefined;
    const bytes = download(reusable);
    const range = {
      bytes,
      reusable,
      isLoading: true,
      isRead: false,
      readerCount: 0,
      usedMs: 0,
      ...extent,
    };
    this.#ranges.push(range);
    bytes.then(
      () => {
        range.isLoading = false;
        range.usedMs = this.#clock.monotonicMs();
      },
      () => this.drop(range),
    );
    return range;
  }

  /** Call it in the same turn as `find` or `start`. */
  acquire(range: ColdRange): void {
    range.readerCount += 1;
    range.isRead = true;
    range.usedMs = this.#clock.monotonicMs();
  }

  release(range: ColdRange): void {
    range.readerCount -= 1;
  }

  /** Resolves when any download has succeeded or failed. */
  async downloadEnded(): Promise<void> {
    const loading = this.#ranges.filter(({ isLoading }) => isLoading);
    await Promise.race(loading.map(({ bytes }) => bytes)).catch(() => undefined);
  }

  drop(range: ColdRange): void {
    this.#ranges = this.#ranges.filter((other) => other !== range);
  }

  /** A reader that has finished leaves its read-ahead behind. */
  dropAbandoned(): void {
    const active = new Set(this.#usedWithin(pauseMsMax).map(({ sequence }) => sequence));
    this.#ranges = this.#ranges.filter(({ isRead, sequence }) => isRead || active.has(sequence));
  }

  /** Frees the memory of ranges that are no longer read. */
  expire(): void {
    this.#ranges = this.#usedWithin(unusedMsMax);
  }

  /** Drops the least recently read ranges first, and read-ahead last. Returns them, if that freed enough. */
  #reserve(bytes: number): ColdRange[] | undefined {
    let excess = bytesOf(this.#ranges) + bytes - coldBytesMax;
    const idle = this.#ranges
      .filter(({ isLoading }) => !isLoading)
      .sort((a, b) => Number(b.isRead) - Number(a.isRead) || a.usedMs - b.usedMs);
    const dropped: ColdRange[] = [];
    for (const range of idle) {
      if (excess <= 0) break;
      this.drop(range);
      dropped.push(range);
      excess -= bytesOf([range]);
    }
    return excess <= 0 || this.#ranges.length === 0 ? dropped : undefined;
  }

  #usedWithin(durationMs: number): ColdRange[] {
    const oldestMs = this.#clock.monotonicMs() - durationMs;
    return this.#ranges.filter(({ isLoading, usedMs }) => isLoading || usedMs > oldestMs);
  }
}

function bytesOf(ranges: readonly ColdRange[]): number {
  return ranges.reduce((sum, { from, to, reusable }) => sum + (reusable?.length ?? to - from), 0);
}
