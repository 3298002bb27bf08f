/** Reads consecutive batches of one segment and verifies their digests and hash chain before an upload. */
import type { Clock } from '../../common/clock.js';
import { BatchReader } from '../../proto/batch-reader.js';
import { assert } from '../../proto/errors.js';
import type { LogPage } from '../log/recent.js';
import type { OnBatch, Place } from '../log/scan.js';
import { batchesPerTurnMax, RunningPlace } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import { corrupt, encodeSegmentHeader, fitsSegment } from '../log/segment.js';
import { SegmentIndex } from '../log/segment-index.js';
import { encodeLink } from './archived-index.js';
import type { Inventory } from './inventory.js';
import type { ShortChain } from './object-names.js';
import { shorten } from './object-names.js';

/** Hashing this much delays an append by well under a millisecond. */
const pageBytes = 256 * 1024;

export interface RunSource {
  readonly clock: Clock;
  readonly format: SegmentFormat;
  readonly read: (offset: number, limit: number, below: number) => Promise<LogPage>;
}

export interface Run {
  readonly start: Place;
  readonly end: Place;
  /** Where the last batch starts. */
  readonly lastOffset: number;
  readonly parts: readonly Buffer[];
  readonly index: SegmentIndex;
  /** The chain value before each entry of the index. */
  readonly chains: readonly ShortChain[];
}

/** From `start` to the end of the segment at `baseOffset`, or to `below`. Throws DATA_CORRUPT. */
export async function readRun(
  { clock, format: { segmentBytesMax }, read }: RunSource,
  baseOffset: number,
  start: Place,
  below: number,
  onBatch?: OnBatch,
): Promise<Run> {
  const index = new SegmentIndex(baseOffset);
  const parts: Buffer[] = [];
  const chains: ShortChain[] = [];
  const end = new RunningPlace(start);
  const nextTurn = () => new Promise<void>((resolve) => clock.soon(resolve));
  let lastOffset = start.offset;
  while (end.offset < below) {
    const page = await read(end.offset, pageBytes, below);
    assert(page.next > end.offset, 'a run ends between two batches');
    const batch = new BatchReader(page.bytes);
    for (let count = 1; !batch.isAtEnd; batch.advance(), count += 1) {
      assert(batch.checkHeader() === undefined, 'a page holds complete batches');
      if (!fitsSegment(batch, baseOffset, segmentBytesMax)) break;
      const reason = batch.hasDigest()
        ? end.misfit(batch, baseOffset, segmentBytesMax)
        : 'body digest does not match';
      if (reason !== undefined) throw corrupt(baseOffset, end.offset, reason);
      if (index.add(batch.offset)) chains.push(shorten(end.value.chain));
      onBatch?.(batch.header(), batch.body());
      lastOffset = batch.offset;
      end.pass(batch);
      if (count % batchesPerTurnMax === 0) await nextTurn();
    }
    if (end.offset > page.offset) parts.push(page.bytes.subarray(0, end.offset - page.offset));
    if (end.offset < page.next) break;
    await nextTurn();
  }
  return { start, end: end.value, lastOffset, parts, index, chains };
}

/** Uploads a run that is a complete segment. The index goes first, so that every segment has one; its link goes last. */
export async function putSegment(
  inventory: Inventory,
  format: SegmentFormat,
  { start, end, lastOffset, parts, index, chains }: Run,
): Promise<void> {
  const { names } = inventory.bucket;
  const { offset: baseOffset, chain, term } = start;
  const header = encodeSegmentHeader({ ...format, baseOffset, chain, term });
  const encoded = index.encode(end.offset);
  await inventory.put(names.index(baseOffset), [encoded]);
  await inventory.put(names.segment(baseOffset), [header, ...parts]);
  const ends = { startChain: shorten(chain), endChain: shorten(end.chain) };
  const link = names.link({ offset: baseOffset, end: end.offset, lastOffset, ...ends });
  await inventory.put(link, encodeLink(encoded, chains));
}
