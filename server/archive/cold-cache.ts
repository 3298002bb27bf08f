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

/** Whole batches of one segment. They are verified page by page. */
export interface ColdRange {
  /** Identifies the log, lineage and store that the offsets refer to. */
  readonly source: object;
  readonly segment: ColdSegment;
  readonly from: number;
  readonly to: number;
  /** Shared by adjacent ranges. `origin` is where the first of them began. */
  readonly sequence: { readonly origin: number };
  readonly bytes: Promise<Buffer>;
  isLoading: boolean;
  isRead: boolean;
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

  /** Drops the least recently read ranges first, and read-ahead last. False while downloads occupy the memory. */
  reserve(bytes: number): boolean {
    let excess = bytesOf(this.#ranges) + bytes - coldBytesMax;
    const idle = this.#ranges
      .filter(({ isLoading }) => !isLoading)
      .sort((a, b) => Number(b.isRead) - Number(a.isRead) || a.usedMs - b.usedMs);
    for (const range of idle) {
      if (excess <= 0) break;
      this.drop(range);
      excess -= range.to - range.from;
    }
    return excess <= 0 || this.#ranges.length === 0;
  }

  /** Adds a download that has just started, after `reserve`. */
  add(download: Omit<ColdRange, 'isLoading' | 'isRead' | 'usedMs'>): ColdRange {
    const range: ColdRange = { isLoading: true, isRead: false, usedMs: 0, ...download };
    this.#ranges.push(range);
    range.bytes.then(
      () => {
        range.isLoading = false;
        range.usedMs = this.#clock.monotonicMs();
      },
      () => this.drop(range),
    );
    return range;
  }

  markRead(range: ColdRange): void {
    range.isRead = true;
    range.usedMs = this.#clock.monotonicMs();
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

  #usedWithin(durationMs: number): ColdRange[] {
    const oldestMs = this.#clock.monotonicMs() - durationMs;
    return this.#ranges.filter(({ isLoading, usedMs }) => isLoading || usedMs > oldestMs);
  }
}

function bytesOf(ranges: readonly ColdRange[]): number {
  return ranges.reduce((sum, { from, to }) => sum + to - from, 0);
}
