/** How streams end: deleted, expired or trimmed. This releases their keys under `old/`, and sweep.ts removes them. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { chunkEnd, chunkKey, chunkPrefix } from './chunks.js';
import { removeData } from './extents.js';
import { noteTrim } from './feed-gaps.js';
import { noteShortened } from './feeds.js';
import { noteRemoval } from './missed-data.js';
import { withinLimits } from './retention.js';
import type { Range } from './shared-ranges.js';
import { neededFrom, sharedKey } from './shared-ranges.js';
import type { Point, StampSource } from './stamps.js';
import type { StreamRecord } from './stream-record.js';
import { ageDeadlineMs, deadlineMs, padded, streamAt, streamKey, tailOf } from './stream-record.js';

/** More than a lease of a consumer group usually covers. */
const shortChunksMax = 64;

export const oldPrefix = 'old/';
export const duePrefix = 'due/';

const dueKey = (timeMs: number, id: number): string =>
  `${duePrefix}${padded(timeMs)}/${padded(id)}`;

export interface Removal {
  readonly store: KeyValues;
  readonly timeMs: number;
  /** False while commands from before machine version 4 are replayed. */
  readonly isLimitsVersion: boolean;
  /** Undefined before machine version 8. */
  readonly stamps: StampSource | undefined;
}

/** The stream with a later start. The caller writes the result, and calls `removeBeginning`. */
export function trimmedTo(
  step: Removal,
  path: string,
  stream: StreamRecord,
  start: Point,
): StreamRecord {
  const trim = step.stamps && noteTrim(step.store, path, step.timeMs);
  return trim === undefined ? startingAt(stream, start) : { ...startingAt(stream, start), trim };
}

/** Adds no undefined field; see `writeActiveStream`. */
function startingAt(stream: StreamRecord, { position, check }: Point): StreamRecord {
  return check === undefined
    ? { ...stream, start: position }
    : { ...stream, start: position, startCheck: check };
}

/** Removes the stream, or hides it while it has forks. A hidden stream is removed with its last fork. */
export function removeStream(step: Removal, path: string, stream: StreamRecord): void {
  const { store, isLimitsVersion } = step;
  noteRemoval(step, path, stream);
  noteShortened(store, stream.id);
  // A stream from before version 4 has no `dueMs`. If it was used since, its key stays until that is due.
  if (isLimitsVersion) store.delete(dueKey(stream.dueMs ?? deadlineMs(stream), stream.id));
  if (stream.forks > 0) {
    const gone = {
      ...(isLimitsVersion ? startingAt(stream, tailOf(stream)) : stream),
      isGone: true,
    };
    store.set(streamKey(path), gone satisfies StreamRecord);
    removeBeginning(step, gone);
    return;
  }
  store.delete(streamKey(path));
  removeAllData(store, stream.id);
  const source = stream.source && streamAt(store, stream.source.path);
  if (stream.source === undefined || source === undefined) return;
  const rest: StreamRecord = { ...source, forks: source.forks - 1 };
  store.set(streamKey(stream.source.path), rest);
  store.delete(sharedKey(source.id, stream.id));
  if (rest.isGone && rest.forks === 0) removeStream(step, stream.source.path, rest);
  else removeBeginning(step, rest);
}

/** Every key under `data/ID/`. */
export function removeAllData(store: KeyValues, id: number): void {
  store.set(oldPrefix + padded(id), null);
}

/** What was trimmed and no fork needs, also in the sources of the stream. */
export function removeBeginning(step: Removal, stream: StreamRecord): void {
  const { store, isLimitsVersion } = step;
  const { id, start, forks } = stream;
  if (start === 0 || (forks > 0 && !isLimitsVersion)) return;
  noteShortened(store, id);
  const from = neededFrom(store, stream);
  if (from === undefined) return;
  // Most appends to a stream at its size limit free no whole chunk.
  if (!isLimitsVersion || hasChunkBefore(store, id, start))
    store.set(oldPrefix + padded(id), start);
  const source = stream.source && streamAt(store, stream.source.path);
  if (source === undefined) return;
  const key = sharedKey(source.id, id);
  const shared = store.get<Range>(key);
  if (shared === undefined || shared[0] >= Math.min(from, shared[1])) return;
  store.set(key, [from, shared[1]] satisfies Range);
  removeBeginning(step, source);
}

function hasChunkBefore(store: KeyValues, id: number, position: number): boolean {
  const first = rawOf(store).firstKey(chunkPrefix(id));
  return first !== undefined && chunkEnd(store, first) <= position;
}

/**
 * Like `removeBeginning`, for a command that can trim many streams. Before version 4 the sweep handles one per command,
 * so a trim of a few chunks is completed at once.
 */
export function removeShortBeginning(step: Removal, stream: StreamRecord): void {
  const { store, isLimitsVersion } = step;
  const { id, start, forks } = stream;
  if (forks > 0 || isLimitsVersion) return removeBeginning(step, stream);
  const kept = rawOf(store).keyBefore(chunkKey(id, start + 1)) ?? '';
  const prefix = chunkPrefix(id);
  for (let left = shortChunksMax; left > 0; left -= 1) {
    const key = rawOf(store).firstKey(prefix);
    if (key === undefined || key >= kept) return;
    removeData(store, key);
  }
  removeBeginning(step, stream);
}

/** Drops what exceeds the stream's limits, and schedules the next such time. The caller writes the result. */
export function enforceLimits(
  step: Removal,
  path: string,
  stream: StreamRecord,
  timeMs: number,
): StreamRecord {
  const retained = withinLimits(step.store, stream, timeMs);
  if (retained === undefined) return stream;
  const marked = { ...stream, marks: retained.marks };
  if (retained.start.position === stream.start) return scheduled(step.store, path, marked);
  const limited = trimmedTo(step, path, marked, retained.start);
  removeBeginning(step, limited);
  return scheduled(step.store, path, limited);
}

/** Before version 4: schedules a check of the stream at its deadline. */
export function scheduleExpiry(store: KeyValues, path: string, stream: StreamRecord): void {
  const deadline = deadlineMs(stream);
  if (deadline < Infinity) store.set(dueKey(deadline, stream.id), path);
}

/** From version 4 on: gives the stream one key under `due/` that is early enough. The caller writes the result. */
export function scheduled(store: KeyValues, path: string, stream: StreamRecord): StreamRecord {
  const dueMs = Math.min(deadlineMs(stream), ageDeadlineMs(stream));
  if (dueMs >= (stream.dueMs ?? Infinity)) return stream;
  if (stream.dueMs !== undefined) store.delete(dueKey(stream.dueMs, stream.id));
  store.set(dueKey(dueMs, stream.id), path);
  return { ...stream, dueMs };
}

/** True if the stream has expired. A command after the deadline finds no stream, even before the sweep. */
export function expireStream(
  step: Removal,
  path: string,
  timeMs: number,
  stream: StreamRecord | undefined = streamAt(step.store, path),
): boolean {
  if (stream === undefined || stream.isGone || deadlineMs(stream) > timeMs) return false;
  removeStream(step, path, stream);
  return true;
}
