/**
 * Finds the end of the log when it is opened. A crash can leave these states, and each is finished:
 *
 *  1. a truncation that was recorded and not completed: it is done again;
 *  2. a last segment without a header: it has no batches, and is removed;
 *  3. a torn write at the end of the last segment: the log ends before it;
 *  4. trimmed segments, which the base has replaced: the rest of them is removed;
 *  5. written bytes that only the system's memory holds, if the process was killed: they are
 *     written again;
 *  6. appending mode: what follows the end of the log is removed, and the mode is cleared.
 *
 * Everything else is corruption. Then the start fails and every file stays as it is, since other nodes
 * may have what is missing (server/repair).
 */
import { join } from 'node:path';
import { batchEnd } from '../../proto/batch.js';
import { groupBytesMax } from '../../proto/limits.js';
import type { Disk, DiskFile } from '../disk/disk.js';
import { blockBytes } from '../disk/disk.js';
import {
  corrupt,
  endsAfterHeader,
  fileHeaderBytes,
  foreignness,
  indexName,
  misplacement,
  positionOf,
  Preallocation,
  roundUpToBlock,
  segmentName,
} from './segment.js';
import { batchBeginsAfter, Corruption, isUnfinished, judge } from './corruption.js';
import type { BatchVisitor, OnBatch, Place } from './scan.js';
import { scanBatches } from './scan.js';
import type { SegmentFormat } from './segment.js';
import {
  listSegments,
  openWindow,
  readSegment,
  readSegmentHeader,
  removeSegmentsBefore,
  scanChunkBytes,
} from './segment-files.js';
import { SegmentIndex } from './segment-index.js';
import type { SegmentWindow } from './segment-files.js';
import { applyTruncation } from './truncation.js';
import type { TruncationRecord } from './truncation.js';

export interface RecoveryOptions extends SegmentFormat {
  /** Where the log begins. */
  readonly origin: Place;
  readonly disk: Disk;
  /** The directory that holds the segments. */
  readonly directory: string;
  readonly record: TruncationRecord;
  /** Set if the log was left in appending mode: it had reached this offset, and acknowledged nothing after it. */
  readonly durableEnd: number | undefined;
  readonly onBatch: OnBatch;
}

export interface Recovered {
  /** Base offsets of the segments, ascending. */
  readonly bases: readonly number[];
  /** The end of the log; every batch before it is durable. */
  readonly end: Place;
  /** The index of the last segment; undefined while the log is empty and has no file. */
  readonly index: SegmentIndex | undefined;
}

/**
 * Gives every batch from `start` on to `onBatch`. The log is known to have been durable up to `start`: a
 * checkpoint says so. Throws Corruption for what the disk has lost, DATA_CORRUPT for files of another log,
 * both with segment, offset and reason, and FORMAT_UNKNOWN.
 */
export async function recover(options: RecoveryOptions, start: Place): Promise<Recovered> {
  const { disk, directory } = options;
  const { offset } = options.origin;
  await finishTruncation(options, start);
  await removeSegmentsBefore(disk, directory, offset);
  const bases = await dropUnfinishedSegment(options, await listSegments(disk, directory));
  const [oldest] = bases;
  if (oldest !== undefined && oldest > offset) {
    const where = { baseOffset: offset, nextBase: oldest, offset };
    throw new Corruption('within', where, 'the segment is missing');
  }
  let place = start;
  for (const [i, baseOffset] of bases.entries()) {
    const nextBase = bases[i + 1];
    if (nextBase === undefined || nextBase <= start.offset) continue;
    place = await scanSealed(options, baseOffset, nextBase, place);
  }
  const recovered = await recoverLast(options, bases, place);
  if (recovered.index !== undefined)
    await makeLastWritable(options, recovered.index, recovered.end, start.offset);
  if (options.record.isAppending) await options.record.clear();
  return recovered;
}

type ScanOptions = SegmentFormat & Pick<RecoveryOptions, 'disk' | 'directory' | 'onBatch'>;

/** Verifies consecutive segments except the last one, also if a checkpoint follows them. Throws as `recover`. */
export async function verifySealed(
  files: Omit<ScanOptions, 'onBatch'>,
  bases: readonly number[],
): Promise<void> {
  const options = { ...files, onBatch: () => undefined };
  let place: Place | undefined;
  for (const [i, baseOffset] of bases.entries()) {
    const nextBase = bases[i + 1];
    if (nextBase !== undefined) place = await scanSealed(options, baseOffset, nextBase, place);
  }
}

async function finishTruncation(options: RecoveryOptions, start: Place): Promise<void> {
  const { disk, directory, clusterId, record } = options;
  const { pending } = record;
  if (pending === null) return;
  // Committed batches are never truncated, so the record cannot be this log's.
  if (pending.offset < start.offset) {
    const reason = `a recorded truncation would cut below ${start.offset}, which is committed`;
    throw corrupt(0, pending.offset, reason);
  }
  await applyTruncation(disk, directory, clusterId, pending);
  await record.clear();
}

/**
 * Removes the last segment if a crash interrupted its creation: the file has no valid header, and no
 * batch, since batches are written only after the header is durable. If there is anything but the
 * preallocated pattern, the header was valid once and the disk has lost it.
 */
async function dropUnfinishedSegment(
  options: RecoveryOptions,
  bases: readonly number[],
): Promise<readonly number[]> {
  const baseOffset = bases.at(-1);
  if (baseOffset === undefined) return bases;
  const { disk, directory, clusterId } = options;
  const { file, window } = await openWindow(disk, directory, baseOffset);
  try {
    const header = await readSegmentHeader(window);
    if (header.ok) return bases;
    const unfinished =
      (options.durableEnd ?? 0) <= baseOffset &&
      (options.record.lastSegment ?? -1) < baseOffset &&
      (await isUnfinished(window, new Preallocation(clusterId, baseOffset)));
    if (!unfinished) throw await headerCorruption(window, undefined, header.reason);
  } finally {
    await file.close();
  }
  await removeSegment(options, baseOffset);
  return bases.slice(0, -1);
}

/**
 * Scans a segment that another one follows. It was complete and durable before the next one was created,
 * so no crash explains damage in it.
 */
async function scanSealed(
  options: ScanOptions,
  baseOffset: number,
  nextBase: number,
  from: Place | undefined,
): Promise<Place> {
  const { disk, directory, segmentBytesMax, onBatch } = options;
  const { file, window } = await openWindow(disk, directory, baseOffset);
  try {
    const start = await startOf(options, window, nextBase, from);
    const { place, damage } = await scanBatches(window, segmentBytesMax, from ?? start, (batch) =>
      onBatch(batch.header(), batch.body()),
    );
    if (damage === undefined && place.offset === nextBase) return place;
    const reason = damage?.reason ?? `the next segment begins at offset ${nextBase}`;
    throw new Corruption('within', { baseOffset, nextBase, offset: place.offset }, reason);
  } finally {
    await file.close();
  }
}

/**
 * Scans the last segment from its beginning, to build its index, and hands on the batches after `from`.
 *
 * A segment without a batch is removed. The batch that it was created for may never come, and the next
 * one may fit into the segment before. Files would then be cut elsewhere than on the other nodes.
 */
async function recoverLast(
  options: RecoveryOptions,
  bases: readonly number[],
  from: Place,
): Promise<Recovered> {
  const { disk, directory, clusterId, segmentBytesMax } = options;
  const baseOffset = bases.at(-1);
  if (baseOffset === undefined) {
    const { offset } = options.origin;
    if (from.offset > offset) {
      const where = { baseOffset: offset, nextBase: undefined, offset };
      throw new Corruption('tail', where, `there is no segment, and ${from.offset} is committed`);
    }
    checkDurableEnd(options, offset, offset);
    return { bases, end: from, index: undefined };
  }
  const index = new SegmentIndex(baseOffset);
  const { file, window } = await openWindow(disk, directory, baseOffset);
  let end: Place;
  try {
    const start = await startOf(options, window, undefined, from);
    const visit = handOnAfter(baseOffset, from, index, options.onBatch);
    const { place, damage } = await scanBatches(window, segmentBytesMax, start, visit);
    const preallocation = new Preallocation(clusterId, baseOffset);
    const where = { baseOffset, nextBase: undefined, offset: place.offset };
    if (damage !== undefined) {
      const verdict = await judge(window, preallocation, place.offset, damage, options.durableEnd);
      if (verdict !== 'torn') throw new Corruption(verdict, where, damage.reason);
    }
    if (damage === undefined && place.offset === baseOffset) {
      throw new Corruption('tail', where, endsAfterHeader);
    }
    if (place.offset < from.offset) {
      const reason = `the log ends here, and ${from.offset} is known to be committed`;
      throw new Corruption('tail', where, reason);
    }
    checkDurableEnd(options, baseOffset, place.offset);
    end = place;
  } finally {
    await file.close();
  }
  if (end.offset > baseOffset) return { bases, end, index };
  await removeSegment(options, baseOffset);
  return recoverLast(options, bases.slice(0, -1), from);
}

function checkDurableEnd(
  { durableEnd = 0, record: { lastSegment = -1 } }: RecoveryOptions,
  baseOffset: number,
  offset: number,
): void {
  if (offset >= durableEnd && offset > lastSegment) return;
  const reason =
    offset < durableEnd
      ? `the log ends here, but was durable up to ${durableEnd}`
      : `the log ends here, but had batches in log/${segmentName(lastSegment)}`;
  throw new Corruption('tail', { baseOffset, nextBase: undefined, offset }, reason);
}

/** The place before the segment's first batch, from its header. It must agree with `from`. */
async function startOf(
  options: SegmentFormat,
  window: SegmentWindow,
  nextBase: number | undefined,
  from: Place | undefined,
): Promise<Place> {
  const { baseOffset } = window;
  const decoded = await readSegmentHeader(window);
  if (!decoded.ok) throw await headerCorruption(window, nextBase, decoded.reason);
  const foreign = foreignness(decoded.header, options);
  if (foreign !== undefined) throw corrupt(baseOffset, baseOffset, foreign);
  const wrong = misplacement(decoded.header, baseOffset);
  if (wrong !== undefined) throw await headerCorruption(window, nextBase, wrong);
  const { chain, term } = decoded.header;
  if (from === undefined || from.offset > baseOffset)
    return { offset: baseOffset, chain, term, timeMs: 0 };
  if (chain !== from.chain || term !== from.term) {
    throw await headerCorruption(window, nextBase, 'the segment does not continue the hash chain');
  }
  return from;
}

async function headerCorruption(
  window: SegmentWindow,
  nextBase: number | undefined,
  reason: string,
): Promise<Corruption> {
  const { baseOffset } = window;
  const goesOn = nextBase !== undefined || (await batchBeginsAfter(window, fileHeaderBytes - 1));
  return new Corruption(
    goesOn ? 'within' : 'tail',
    { baseOffset, nextBase, offset: baseOffset },
    reason,
  );
}

function handOnAfter(
  baseOffset: number,
  from: Place,
  index: SegmentIndex,
  onBatch: OnBatch,
): BatchVisitor {
  return (batch) => {
    const { offset } = batch;
    index.add(offset);
    if (offset >= from.offset) return onBatch(batch.header(), batch.body());
    const end = batchEnd(batch);
    if (end > from.offset || (end === from.offset && batch.header().chain !== from.chain)) {
      const reason = `the log does not match its checkpoint at ${from.offset}`;
      throw corrupt(baseOffset, offset, reason);
    }
  };
}

/**
 * Writes the last group of batches again, and the pattern after them up to the end of the block.
 *
 * If the process was killed in the middle of a write, the scan may have read batches that only the
 * system's memory holds. This node is about to acknowledge them to the leader, and a power cut would
 * take them away. A failed sync leaves such batches too. They lie after `durableOffset`, because a
 * checkpoint is saved only for what is durable (`Store.saveCheckpoint`).
 *
 * A torn write may have left sectors of its own after the end. The pattern must cover them before a new
 * batch is written there: otherwise the next torn write would show old bytes instead of the pattern,
 * and look like corruption. In this block it is written here, further on by preallocation.
 *
 * A power cut within this function is harmless. Batches are overwritten with the same bytes, and the
 * sector that holds the end is written completely or not at all.
 */
async function makeLastWritable(
  options: RecoveryOptions,
  { baseOffset }: SegmentIndex,
  { offset }: Place,
  durableOffset: number,
): Promise<void> {
  const { disk, directory, clusterId } = options;
  const indexPath = join(directory, indexName(baseOffset));
  if ((await disk.lengthOf(indexPath)) !== undefined) {
    await disk.remove(indexPath);
    await disk.syncDirectory(directory);
  }
  const file = await disk.open(join(directory, segmentName(baseOffset)), 'write');
  try {
    // A torn append may have left anything, which would pass for corruption in filling mode.
    if (options.record.isAppending) {
      const blockEnd = roundUpToBlock(positionOf(baseOffset, offset));
      await file.truncate(Math.min(blockEnd, await file.length()));
    }
    await rewriteTail(
      file,
      new Preallocation(clusterId, baseOffset),
      baseOffset,
      offset,
      durableOffset,
    );
  } finally {
    await file.close();
  }
}

async function rewriteTail(
  file: DiskFile,
  preallocation: Preallocation,
  baseOffset: number,
  endOffset: number,
  durableOffset: number,
): Promise<void> {
  const end = positionOf(baseOffset, endOffset);
  // The last block is always written, for its pattern.
  const unsynced = positionOf(
    baseOffset,
    Math.max(baseOffset, Math.min(durableOffset, endOffset - 1)),
  );
  const from = Math.max(fileHeaderBytes, end - groupBytesMax, unsynced - (unsynced % blockBytes));
  for (let at = from; at < end; at += scanChunkBytes) {
    const next = Math.min(end, at + scanChunkBytes);
    const parts = [await readSegment(file, baseOffset, at, next - at)];
    if (next === end) parts.push(...preallocation.parts(end, roundUpToBlock(end)));
    await file.write(parts, at);
  }
}

async function removeSegment(
  { disk, directory }: RecoveryOptions,
  baseOffset: number,
): Promise<void> {
  await disk.remove(join(directory, segmentName(baseOffset)));
  await disk.syncDirectory(directory);
}
