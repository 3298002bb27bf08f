/**
 * The part of its source that each fork reads, from machine version 4 on. What the source has trimmed outside these
 * ranges can be removed, so one fork does not make its source grow for ever.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { StreamRecord } from './stream-record.js';
import { dataPrefix, padded } from './stream-record.js';

export type Range = readonly [from: number, to: number];

/** Every trim reads the ranges of all forks. A stream with more forks keeps its trimmed data until it has fewer. */
export const sharedRangesMax = 100;

const sharedPrefix = (source: number): string => `${dataPrefix(source)}>`;
export const sharedKey = (source: number, fork: number): string =>
  sharedPrefix(source) + padded(fork);

/** Returns the ranges of the oldest forks, up to `sharedRangesMax`. */
function rangesOf(store: KeyValues, id: number): Range[] {
  const entries = store.entries<Range>({ prefix: sharedPrefix(id), limit: sharedRangesMax });
  return [...entries].map(([, range]) => range);
}

/** The first position that the stream or a fork of it reads. Undefined with too many forks, or one from before version 4. */
export function neededFrom(
  store: KeyValues,
  { id, start, forks }: StreamRecord,
): number | undefined {
  if (forks === 0) return start;
  const ranges = forks > sharedRangesMax ? [] : rangesOf(store, id);
  if (ranges.length < forks) return undefined;
  return Math.min(start, ...ranges.flatMap(([from, to]) => (from < to ? from : [])));
}

/** The ranges before `end` that no fork reads. `neededFrom` must have been defined when the stream started at `end`. */
export function unsharedBefore(store: KeyValues, id: number, end: number): Range[] {
  const unshared: Range[] = [];
  let position = 0;
  for (const [from, to] of rangesOf(store, id).sort(([a], [b]) => a - b)) {
    if (from >= to || from >= end) continue;
    if (from > position) unshared.push([position, from]);
    position = Math.max(position, to);
  }
  return position < end ? [...unshared, [position, end]] : unshared;
}
