/**
 * Machine version 7: overwrites the bytes that a stream has dropped with zeros. The sweep removes only whole chunks, so a
 * trim or a limit leaves such bytes in the chunk that it divides. Positions and the ends of appends do not change.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { streamBytesIn } from './chunk-format.js';
import { chunkEnd, chunkKey } from './chunks.js';
import { extentIn, removeData } from './extents.js';
import { Rejected } from './rejected.js';
import type { Range } from './shared-ranges.js';
import type { BlankCommand } from './stream-command.js';
import type { StreamRecord } from './stream-record.js';
import { streamAt } from './stream-record.js';

/**
 * The ranges of a stream that neither it nor a fork can read, in order. They can only grow. `forks` must have the paths of all
 * its forks, and of theirs; otherwise the result is undefined. The keys of shared-ranges.ts would not do: they may cover more.
 */
export function unreadRanges(
  store: KeyValues,
  path: string,
  forks: readonly string[],
): Range[] | undefined {
  const root = streamAt(store, path);
  if (root === undefined) return [];
  const forksBySource = new Map<string, [string, StreamRecord][]>();
  for (const each of new Set(forks)) {
    const fork = streamAt(store, each);
    if (fork?.source === undefined) continue;
    const siblings = forksBySource.get(fork.source.path) ?? [];
    forksBySource.set(fork.source.path, siblings);
    siblings.push([each, fork]);
  }
  const read: Range[] = [];
  const readers: [string, StreamRecord, number][] = [[path, root, root.tail]];
  for (const [each, stream, end] of readers) {
    const found = forksBySource.get(each) ?? [];
    if (found.length !== stream.forks) return undefined;
    if (!stream.isGone && stream.start < end) read.push([stream.start, end]);
    for (const [forkPath, fork] of found)
      readers.push([forkPath, fork, Math.min(end, fork.source?.cut ?? 0)]);
  }
  return gapsBetween(read, root.tail);
}

function gapsBetween(ranges: readonly Range[], end: number): Range[] {
  const gaps: Range[] = [];
  let position = 0;
  for (const [from, to] of ranges.toSorted(([a], [b]) => a - b)) {
    if (from > position) gaps.push([position, from]);
    position = Math.max(position, to);
  }
  return position < end ? [...gaps, [position, end]] : gaps;
}

/** Whether the chunk or extent at `start` lies within one of the ranges. */
export function isWithin(
  store: KeyValues,
  id: number,
  start: number,
  ranges: readonly Range[],
): boolean {
  const end = chunkEnd(store, chunkKey(id, start));
  return ranges.some(([from, to]) => from <= start && end <= to);
}

/** A copy of the encoded chunk at `start`, with zeros in the ranges. Undefined if it has no other byte there. */
export function blanked(
  chunk: Buffer,
  start: number,
  ranges: readonly Range[],
): Buffer | undefined {
  const copy = Buffer.allocUnsafeSlow(chunk.length);
  chunk.copy(copy);
  const bytes = copy.subarray(chunk.length - streamBytesIn(chunk));
  for (const [from, to] of ranges)
    bytes.subarray(Math.max(0, from - start), Math.max(0, to - start)).fill(0);
  return copy.equals(chunk) ? undefined : copy;
}

/** The ranges are computed again, so an outdated command is harmless. Only a new pack can blank a part of an extent. */
export function applyBlank(store: KeyValues, { path, forks, chunks }: BlankCommand): void {
  const id = streamAt(store, path)?.id;
  if (id === undefined) return;
  const ranges = unreadRanges(store, path, forks);
  if (ranges === undefined) throw new Rejected('STREAM_CONFLICT', 'the stream has other forks');
  for (const start of chunks) {
    const key = chunkKey(id, start);
    const value = rawOf(store).borrow(key);
    if (value === undefined) continue;
    if (isWithin(store, id, start, ranges)) {
      removeData(store, key);
      continue;
    }
    const chunk = extentIn(value) === undefined ? blanked(value, start, ranges) : undefined;
    if (chunk !== undefined) rawOf(store).adopt(key, chunk);
  }
}
