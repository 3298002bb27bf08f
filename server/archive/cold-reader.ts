/**
 * Reads pages from archived segments. A random read downloads little more than its page. A sequential reader
 * gets concurrent downloads ahead of it, which hide the latency of the store.
 */
import type { BatchHeader } from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import { asLogLogError } from '../../proto/errors.js';
import { logPages } from '../../proto/buffer-owners.js';
import type { LogPage } from '../log/recent.js';
import { emptyPage } from '../log/recent.js';
import { wholeBatches } from '../log/scan.js';
import { offsetAt, positionOf } from '../log/segment.js';
import { findBatch } from '../log/segment-index.js';
import { chainAt } from './archived-index.js';
import type { Bucket } from './bucket.js';
import { download, inArchive, retryIfCorrupt } from './bucket.js';
import type { ColdCache, ColdExtent, ColdRange } from './cold-cache.js';
import { aheadBytesMax, aheadRangeBytes } from './cold-cache.js';
import type { ColdSegment } from './cold-segments.js';
import { ColdSegments } from './cold-segments.js';
import { shorten } from './object-names.js';
import type { Anchor } from './segment-chain.js';
import { confirmSegment } from './segment-chain.js';

const aheadRangesMax = 8;

/** Read-ahead starts after this many consecutive bytes. */
const sequentialBytesMin = 2 ** 19;

/** A request for a smaller page is a look-up, even if it follows the previous one. */
const sequentialLimitMin = 4096;

export class ColdReader {
  readonly bucket: Bucket;
  readonly #cache: ColdCache;
  readonly #segments: ColdSegments;

  /** `origin` returns the start of the local part. */
  constructor(bucket: Bucket, cache: ColdCache, segmentBytesMax: number, origin: () => Anchor) {
    this.bucket = bucket;
    this.#cache = cache;
    this.#segments = new ColdSegments(bucket, segmentBytesMax, origin);
  }

  /** Like `Log.read`. Everything before `below` must be archived. Throws UNAVAILABLE and DATA_CORRUPT. */
  read(offset: number, limit: number, below: number): Promise<LogPage> {
    return retryIfCorrupt(async () => {
      const range = await this.#acquire(offset, limit, below);
      try {
        return await this.#verifiedPage(range, offset, limit, below);
      } finally {
        this.#cache.release(range);
      }
    });
  }

  async #acquire(offset: number, limit: number, below: number): Promise<ColdRange> {
    let range = this.#cache.find(this, offset);
    while (range === undefined) {
      const segment = await this.#segments.find(offset);
      range = this.#cache.find(this, offset) ?? this.#start(segment, offset, limit);
      if (range === undefined) await this.#cache.downloadEnded();
    }
    const isFirstRead = !range.isRead;
    this.#cache.acquire(range);
    // The reader that needs those bytes requests them again, and gets the error.
    if (isFirstRead && limit >= sequentialLimitMin)
      this.#readAhead(range, below).catch(() => undefined);
    return range;
  }

  async #verifiedPage(
    range: ColdRange,
    offset: number,
    limit: number,
    below: number,
  ): Promise<LogPage> {
    const bytes = await range.bytes;
    try {
      return await pageOf(range, bytes, offset, limit, below);
    } catch (error) {
      this.#cache.drop(range);
      this.#segments.forget();
      throw inArchive(this.bucket, asLogLogError(error));
    }
  }

  async #readAhead({ sequence: { origin }, from, to }: ColdRange, below: number): Promise<void> {
    if (from - origin < sequentialBytesMin) return;
    const end = Math.min(below, to + Math.min(aheadBytesMax, from - origin));
    for (let offset = to, count = 0; offset < end && count < aheadRangesMax; count += 1) {
      const segment = await this.#segments.find(offset);
      let range = this.#cache.find(this, offset);
      if (this.#cache.aheadBytes + aheadRangeBytes > aheadBytesMax)
        return this.#cache.dropAbandoned();
      range ??= this.#start(segment, offset, aheadRangeBytes);
      if (range === undefined) return;
      offset = range.to;
    }
  }

  /** Starts a download between two entries of the index. Undefined while others occupy the memory. */
  #start(segment: ColdSegment, offset: number, limit: number): ColdRange | undefined {
    const { index, end } = segment;
    const from = index.startBefore(offset);
    const wantedEnd = offset + limit >= end ? end : index.startBefore(offset + limit);
    const to = Math.max(wantedEnd, index.startAfter(offset) ?? end);
    const sequence = this.#cache.find(this, from - 1)?.sequence ?? { origin: from };
    const extent = { source: this, segment, from, to, sequence };
    return this.#cache.start(extent, (into) => this.#download(extent, into));
  }

  /** An object can be replaced at any time, so every range is checked against the hash chain. */
  async #download({ segment, from, to }: ColdExtent, into: Buffer | undefined): Promise<Buffer> {
    const { bucket } = this;
    const range = { position: positionOf(segment.offset, from), length: to - from, into };
    const chain = chainAt(segment, to);
    const [bytes] = await Promise.all([
      download(bucket, segment.name, range),
      chain === undefined && confirmSegment(bucket, segment),
    ]);
    const last = await headerIn(segment, from, bytes, to - 1).catch(() => undefined);
    // If the segment is this log's nevertheless, the range is damaged, which only some of its pages may be.
    if (chain !== undefined && shorten(last?.chain ?? '') !== chain)
      await confirmSegment(bucket, segment);
    return bytes;
  }
}

/** The header of the batch that holds `offset`, in `bytes` that were downloaded from `from`. Throws DATA_CORRUPT. */
function headerIn(
  { offset: baseOffset, index }: ColdSegment,
  from: number,
  bytes: Buffer,
  offset: number,
): Promise<BatchHeader> {
  const bytesAt = async (position: number, count: number): Promise<Buffer> => {
    const at = offsetAt(baseOffset, position) - from;
    return bytes.subarray(at, at + count);
  };
  return findBatch({ baseOffset, bytesAt }, index, offset);
}

/** The page is a copy, because the memory of the range is reused. */
async function pageOf(
  { segment, from, to }: ColdRange,
  bytes: Buffer,
  offset: number,
  limit: number,
  below: number,
): Promise<LogPage> {
  const baseOffset = segment.offset;
  const first = await headerIn(segment, from, bytes, offset);
  if (batchEnd(first) > below) return emptyPage(first.offset);
  const count = Math.min(below, to, Math.max(batchEnd(first), first.offset + limit)) - first.offset;
  const view = bytes.subarray(first.offset - from, first.offset - from + count);
  const page = wholeBatches(view, baseOffset, first.offset, count);
  return { ...page, bytes: logPages.copy(page.bytes) };
}
