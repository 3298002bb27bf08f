/**
 * The limits of a stream by size and by age, which drop its oldest appends.
 *
 * The record of such a stream has marks: the end and the time of some of its appends. A mark stands for all appends
 * since the one before, which lie within a sixteenth of each limit, so a stream has at most about 34. The age limit
 * drops a mark's appends together, when the last of them is due. The size limit finds the exact end of an append in the
 * data, and uses a mark only where that is tiered.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { endInChunk } from './chunks.js';
import { ColdData } from './extents.js';
import { appendEndFrom } from './stream-page.js';
import type { Mark, StreamRecord } from './stream-record.js';

export const marksPerLimit = 16;

/** The stream without the appends that exceed its limits, after noting any data that was added at `timeMs`. */
export function withinLimits(store: KeyValues, stream: StreamRecord, timeMs: number): StreamRecord {
  if (stream.marks === undefined) return stream;
  const marks = withTail(stream, stream.marks, timeMs);
  const { maxBytes = Infinity, maxAgeSeconds = Infinity } = stream;
  const aged = marks.findLast(([, atMs]) => atMs + maxAgeSeconds * 1000 <= timeMs)?.[0] ?? 0;
  const young = Math.max(stream.start, aged);
  const lowest = stream.tail - maxBytes;
  const start = lowest > young ? boundaryFrom(store, stream, marks, lowest) : young;
  const kept = (marks[0]?.[0] ?? Infinity) > start ? marks : marks.filter(([end]) => end > start);
  return start === stream.start && kept === stream.marks
    ? stream
    : { ...stream, start, marks: kept };
}

function withTail(stream: StreamRecord, marks: readonly Mark[], timeMs: number): readonly Mark[] {
  const { start, tail, maxBytes = Infinity, maxAgeSeconds = Infinity } = stream;
  const last = marks.at(-1);
  if (tail <= Math.max(start, last?.[0] ?? 0)) return marks;
  const isNear = (one: number, other: number, limit: number): boolean =>
    Math.floor(one / (limit / marksPerLimit)) === Math.floor(other / (limit / marksPerLimit));
  const joins =
    last !== undefined &&
    // Otherwise the size limit could drop the new append together with a tiered one of nearly that size.
    tail - (marks.at(-2)?.[0] ?? start) <= maxBytes &&
    isNear(last[0], tail, maxBytes) &&
    isNear(last[1], timeMs, maxAgeSeconds * 1000);
  return joins ? marks.with(-1, [tail, timeMs]) : [...marks, [tail, timeMs]];
}

/** The end of an append at or after the position. */
function boundaryFrom(
  store: KeyValues,
  stream: StreamRecord,
  marks: readonly Mark[],
  position: number,
): number {
  try {
    return endInChunk(store, stream.id, position) ?? appendEndFrom(store, stream, position);
  } catch (error) {
    if (!(error instanceof ColdData)) throw error;
    return marks.find(([end]) => end >= position)?.[0] ?? stream.tail;
  }
}

/** What a fork inherits keeps its age. */
export function marksUpTo({ marks = [], start }: StreamRecord, cut: number): Mark[] {
  const across = marks.find(([end]) => end >= cut);
  if (across === undefined || cut === start) return [];
  return [...marks.filter(([end]) => end < cut), [cut, across[1]]];
}
