/**
 * The limits of a stream by size and by age, which drop its oldest appends.
 *
 * The record of such a stream has marks: the end and the time of some of its appends. A mark stands for all appends
 * since the one before, which lie within a sixteenth of each limit, so a stream has at most about 34. The age limit
 * drops a mark's appends together, when the last of them is due. The size limit finds the exact end of an append in the
 * data, and uses a mark only where that is tiered.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { endInChunk } from './chunks.js';
import { ColdData } from './extents.js';
import type { Point } from './stamps.js';
import { appendEndFrom } from './stream-page.js';
import type { Mark, StreamRecord } from './stream-record.js';
import { startOf, tailOf } from './stream-record.js';

export const marksPerLimit = 16;

/** What a stream keeps within its limits. */
export interface Retained {
  readonly start: Point;
  readonly marks: readonly Mark[];
}

/** Notes any data that was added at `timeMs`. Undefined if the stream has no limits, or nothing changes. */
export function withinLimits(
  store: KeyValues,
  stream: StreamRecord,
  timeMs: number,
): Retained | undefined {
  if (stream.marks === undefined) return undefined;
  const marks = withTail(stream, stream.marks, timeMs);
  const { maxBytes = Infinity, maxAgeSeconds = Infinity } = stream;
  const aged = marks.findLast(([, atMs]) => atMs + maxAgeSeconds * 1000 <= timeMs);
  const young = aged !== undefined && aged[0] > stream.start ? pointAt(aged) : startOf(stream);
  const lowest = stream.tail - maxBytes;
  const start = lowest > young.position ? boundaryFrom(store, stream, marks, lowest) : young;
  const { position } = start;
  const kept =
    (marks[0]?.[0] ?? Infinity) > position ? marks : marks.filter(([end]) => end > position);
  return position === stream.start && kept === stream.marks ? undefined : { start, marks: kept };
}

function pointAt([position, , check]: Mark): Point {
  return { position, check };
}

function markAt({ position, check }: Point, timeMs: number): Mark {
  return check === undefined ? [position, timeMs] : [position, timeMs, check];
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
  const mark = markAt(tailOf(stream), timeMs);
  return joins ? marks.with(-1, mark) : [...marks, mark];
}

/** The end of an append at or after the position. */
function boundaryFrom(
  store: KeyValues,
  stream: StreamRecord,
  marks: readonly Mark[],
  position: number,
): Point {
  try {
    return endInChunk(store, stream.id, position) ?? appendEndFrom(rawOf(store), stream, position);
  } catch (error) {
    if (!(error instanceof ColdData)) throw error;
    const mark = marks.find(([end]) => end >= position);
    return mark === undefined ? tailOf(stream) : pointAt(mark);
  }
}

/** What a fork inherits keeps its age. */
export function marksUpTo({ marks = [], start }: StreamRecord, cut: Point): Mark[] {
  const across = marks.find(([end]) => end >= cut.position);
  if (across === undefined || cut.position === start) return [];
  return [...marks.filter(([end]) => end < cut.position), markAt(cut, across[1])];
}
