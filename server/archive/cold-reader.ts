/**
 * Reads pages from archived segments. A random read downloads little more than its page. A sequential reader
 * gets concurrent downloads ahead of it, which hide the latency of the store.
 */
import type { Clock } from '../../common/clock.js';
import { batchEnd } from '../../proto/batch.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Page } from '../log/recent.js';
import { emptyPage } from '../log/recent.js';
import { wholeBatches } from '../log/scan.js';
import { offsetAt, positionOf } from '../log/segment.js';
import { findBatch } from '../log/segment-index.js';
import type { Bucket } from './bucket.js';
import { download, retryIfCorrupt } from './bucket.js';
import type { ColdSegment } from './cold-segments.js';
import { ColdSegments, inArchive } from './cold-segments.js';

/** Memory for downloaded ranges, including those in flight. */
export const coldBytesMax = 32 * 2 ** 20;

/** The part of it for ranges that no reader has reached yet. */
const aheadBytesMax = coldBytesMax / 2;
const aheadRangeBytes = 4 * 2 ** 20;
const aheadRangesMax = 8;

/** Read-ahead starts after this many consecutive bytes. */
const sequentialBytesMin = 2 ** 19;

/** A request for a smaller page is a look-up, even if it follows the previous one. */
const sequentialLimitMin = 4096;

const unusedMsMax = 10_000;

/** A reader that pauses for longer loses its read-ahead to another reader. */
const pauseMsMax = 500;

/** Whole batches of one segment. They are verified page by page. */
interface Range {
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

export class ColdReader {
  readonly bucket: Bucket;
  readonly #clock: Clock;
  readonly #segments: ColdSegments;
  #ranges: Range[] = [];

  constructor(bucket: Bucket, clock: Clock, segmentBytesMax: number) {
    this.bucket = bucket;
    this.#clock = clock;
    this.#segments = new ColdSegments(bucket, segmentBytesMax);
  }

  /** Like `Log.read`. Everything before `below` must be archived. Throws UNAVAILABLE and DATA_CORRUPT. */
  read(offset: number, limit: number, below: number): Promise<Page> {
    return retryIfCorrupt(async () => {
      const range = this.#rangeWith(offset) ?? (await this.#fetch(offset, limit));
      const isFirstRead = !range.isRead;
      range.isRead = true;
      range.usedMs = this.#clock.monotonicMs();
      // The reader that needs those bytes requests them again, and gets the error.
      if (isFirstRead && limit >= sequentialLimitMin)
        this.#readAhead(range, below).catch(() => undefined);
      const bytes = await range.bytes;
      try {
        return await pageOf(range, bytes, offset, limit, below);
      } catch (error) {
        this.#drop(range);
        this.#segments.forget();
        throw inArchive(this.bucket, asLogLogError(error));
      }
    });
  }

  /** Frees the memory of ranges that are no longer read. */
  expire(): void {
    const oldestMs = this.#clock.monotonicMs() - unusedMsMax;
    this.#ranges = this.#ranges.filter(({ isLoading, usedMs }) => isLoading || usedMs > oldestMs);
  }

  #rangeWith(offset: number): Range | undefined {
    return this.#ranges.find(({ from, to }) => from <= offset && offset < to);
  }

  async #fetch(offset: number, limit: number): Promise<Range> {
    const segment = await this.#segments.find(offset);
    for (;;) {
      const range = this.#rangeWith(offset) ?? this.#start(segment, offset, limit);
      if (range !== undefined) return range;
      const loading = this.#ranges.filter(({ isLoading }) => isLoading);
      await Promise.race(loading.map(({ bytes }) => bytes)).catch(() => undefined);
    }
  }

  async #readAhead({ sequence: { origin }, from, to }: Range, below: number): Promise<void> {
    if (from - origin < sequentialBytesMin) return;
    const end = Math.min(below, to + Math.min(aheadBytesMax, from - origin));
    for (let offset = to, count = 0; offset < end && count < aheadRangesMax; count += 1) {
      const segment = await this.#segments.find(offset);
      let range = this.#rangeWith(offset);
      const aheadBytes = bytesOf(this.#ranges.filter(({ isRead }) => !isRead));
      if (aheadBytes + aheadRangeBytes > aheadBytesMax) return this.#dropAbandoned();
      range ??= this.#start(segment, offset, aheadRangeBytes);
      if (range === undefined) return;
      offset = range.to;
    }
  }

  /** A reader that has finished leaves its read-ahead behind. */
  #dropAbandoned(): void {
    const oldestMs = this.#clock.monotonicMs() - pauseMsMax;
    const recent = this.#ranges.filter(({ isLoading, usedMs }) => isLoading || usedMs > oldestMs);
    const active = new Set(recent.map(({ sequence }) => sequence));
    this.#ranges = this.#ranges.filter(({ isRead, sequence }) => isRead || active.has(sequence));
  }

  /** Starts a download between two entries of the index. Undefined while others occupy the memory. */
  #start(segment: ColdSegment, offset: number, limit: number): Range | undefined {
    const { index, end, name } = segment;
    const from = index.startBefore(offset);
    const wantedEnd = offset + limit >= end ? end : index.startBefore(offset + limit);
    const to = Math.max(wantedEnd, index.startAfter(offset) ?? end);
    const sequence = this.#rangeWith(from - 1)?.sequence ?? { origin: from };
    if (!this.#reserve(to - from)) return undefined;
    const position = positionOf(segment.offset, from);
    const bytes = download(this.bucket, name, { position, length: to - from });
    const range: Range = {
      segment,
      from,
      to,
      sequence,
      bytes,
      isLoading: true,
      isRead: false,
      usedMs: 0,
    };
    this.#ranges.push(range);
    bytes.then(
      () => {
        range.isLoading = false;
        range.usedMs = this.#clock.monotonicMs();
      },
      () => this.#drop(range),
    );
    return range;
  }

  /** Drops the least recently read ranges first, and read-ahead last. */
  #reserve(bytes: number): boolean {
    let excess = bytesOf(this.#ranges) + bytes - coldBytesMax;
    const idle = this.#ranges
      .filter(({ isLoading }) => !isLoading)
      .sort((a, b) => Number(b.isRead) - Number(a.isRead) || a.usedMs - b.usedMs);
    for (const range of idle) {
      if (excess <= 0) break;
      this.#drop(range);
      excess -= range.to - range.from;
    }
    return excess <= 0 || this.#ranges.length === 0;
  }

  #drop(range: Range): void {
    this.#ranges = this.#ranges.filter((other) => other !== range);
  }
}

function bytesOf(ranges: readonly Range[]): number {
  return ranges.reduce((sum, { from, to }) => sum + to - from, 0);
}

/** The page is a copy, so that a slow client does not keep the whole range in memory. */
async function pageOf(
  { segment, from, to }: Range,
  bytes: Buffer,
  offset: number,
  limit: number,
  below: number,
): Promise<Page> {
  const baseOffset = segment.offset;
  const view = (at: number, count: number): Buffer => bytes.subarray(at - from, at - from + count);
  const bytesAt = async (position: number, count: number): Promise<Buffer> =>
    view(offsetAt(baseOffset, position), count);
  const first = await findBatch({ baseOffset, bytesAt }, segment.index, offset);
  if (batchEnd(first) > below) return emptyPage(first.offset);
  const count = Math.min(below, to, Math.max(batchEnd(first), first.offset + limit)) - first.offset;
  const page = wholeBatches(view(first.offset, count), baseOffset, first.offset, count);
  const copy = Buffer.allocUnsafeSlow(page.bytes.length);
  copy.set(page.bytes);
  return { ...page, bytes: copy };
}
