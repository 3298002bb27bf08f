/**
 * The work that commands do besides their own: expiring streams and sessions, dropping aged appends, and removing the
 * keys that removal.ts has released. Each does a bounded part, because removing a long stream at once would keep all
 * others waiting. In an idle log, service/sweeper.ts submits commands for this alone.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { appendsInChunk } from './chunk-format.js';
import { chunkEnd, chunkKey, chunkPrefix, chunkStartBefore, isChunkKey } from './chunks.js';
import { removeData } from './extents.js';
import { nextCompactionMs, noteSwept } from './feed-compaction.js';
import { entryHeadBytes } from './feed-entries.js';
import type { TrimStep } from './held-trims.js';
import { releasedKey, releaseTrims } from './held-trims.js';
import type { WorkItem } from './work-items.js';
import { itemPrefix } from './work-items.js';
import { trimAcknowledged } from './progress.js';
import type { Removal } from './removal.js';
import {
  duePrefix,
  enforceLimits,
  expireStream,
  oldPrefix,
  scheduled,
  scheduleExpiry,
} from './removal.js';
import { checkSession } from './sessions.js';
import { unsharedBefore } from './shared-ranges.js';
import type { TouchCommand } from './stream-command.js';
import { dataPrefix, padded, streamAt, streamKey } from './stream-record.js';

/** No stream has the empty path, so this command only sweeps, at every machine version. */
export const sweepCommand: TouchCommand = { op: 'touch', path: '', isRead: false };

/** The most keys that one command removes. It exceeds the number of keys that the longest append creates. */
const removedMax = 512;

/** From version 4 on, one command removes about this many bytes, and twice what it adds. The store reads them all. */
const removedBytesMax = 4 * 2 ** 20;

/** The most streams that one command checks for expiry. */
const checkedMax = 16;

/** From version 4 on, the most streams that `sweepCommand` checks. */
const checkedBySweepMax = 128;

/** What a command may still remove. */
interface Budget {
  keys: number;
  bytes: number;
  /** About what the removed appends of the current stream take in the index of a feed. */
  indexedBytes: number;
}

/** The log time from which a command has something to sweep: 0 if it has now, Infinity if never. */
export function nextSweepMs(store: KeyValues): number {
  return Math.min(nextRemovalMs(store), nextCompactionMs(store));
}

/** Like `nextSweepMs`, without the indexes of feeds. */
export function nextRemovalMs(store: KeyValues): number {
  if ((rawOf(store).firstKey(oldPrefix) ?? releasedKey(store)) !== undefined) return 0;
  const key = rawOf(store).firstKey(duePrefix);
  return key === undefined ? Infinity : Number(key.split('/')[1]);
}

/** The first key under `due/`, if its time has come. */
export function firstDueKey(store: KeyValues, timeMs: number): string | undefined {
  const key = rawOf(store).firstKey(duePrefix);
  return key !== undefined && key < duePrefix + padded(timeMs + 1) ? key : undefined;
}

/** Precedes the work of a command. */
export function sweepBefore(step: TrimStep, isSweepCommand: boolean): void {
  if (!step.isLimitsVersion) {
    removeOldOfOne(step.store);
    expireDue(step);
    return;
  }
  for (const [key, path] of takeDue(step, isSweepCommand ? checkedBySweepMax : checkedMax)) {
    const [, , id = ''] = key.split('/');
    if (!checkSession(step.store, id, step.timeMs)) checkTimes(step, path, Number(id));
  }
}

/** Follows the work of a command, so that a small deletion or trim is complete at once. Returns whether it had work. */
export function sweepAfter(step: TrimStep, addedBytes: number): boolean {
  if (!step.isLimitsVersion) return false;
  const { store } = step;
  if (step.stamps !== undefined) releaseTrims(step);
  const budget = { keys: removedMax, bytes: removedBytesMax + 2 * addedBytes, indexedBytes: 0 };
  while (!isSpent(budget)) {
    const key = rawOf(store).firstKey(oldPrefix);
    if (key === undefined) break;
    const id = Number(key.slice(oldPrefix.length));
    const end = store.get<number | null>(key) ?? null;
    const isDone =
      end === null ? removeEverything(step, id, budget) : removeTrimmed(step, id, end, budget);
    if (isDone) store.delete(key);
    noteSwept(step, id, budget.indexedBytes, isDone && end === null);
    budget.indexedBytes = 0;
    budget.keys -= 1;
  }
  return budget.keys < removedMax;
}

function isSpent({ keys, bytes }: Budget): boolean {
  return keys <= 0 || bytes <= 0;
}

function removeKey({ store, stamps }: Removal, key: string, budget: Budget): void {
  budget.keys -= 1;
  // Not the length of a decoded value, which differs between replicas.
  const value = rawOf(store).borrow(key);
  budget.bytes -= value?.length ?? 0;
  if (value !== undefined && isChunkKey(key))
    budget.indexedBytes +=
      value.length + entryHeadBytes * appendsInChunk(value, stamps !== undefined);
  removeData(store, key);
}

/** Removes the keys of a stream or a group, within the budget. False if keys remain. */
function removeEverything(step: TrimStep, id: number, budget: Budget): boolean {
  const { store } = step;
  const [prefix, items] = [dataPrefix(id), itemPrefix({ id })];
  for (;;) {
    const key = rawOf(store).firstKey(prefix);
    if (key === undefined) return true;
    if (isSpent(budget)) return false;
    const item = key.startsWith(items) ? store.get<WorkItem>(key) : undefined;
    removeKey(step, key, budget);
    if (item === undefined || item.letter !== undefined) continue;
    // The deleted group may have been the last that held back the trim of another.
    const stream = streamAt(store, item.path);
    if (stream?.id === item.id && !stream.isGone) trimAcknowledged(step, item.path, stream);
  }
}

/** Removes the chunks before `end` that no fork reads. False if some remain. */
function removeTrimmed(step: Removal, id: number, end: number, budget: Budget): boolean {
  const { store } = step;
  for (const [from, to] of unsharedBefore(store, id, end)) {
    const first = chunkKey(id, from);
    let key = rawOf(store).keyBefore(chunkKey(id, to)) ?? '';
    if (key >= first && chunkEnd(store, key) > to) key = rawOf(store).keyBefore(key) ?? '';
    for (; key >= first; key = rawOf(store).keyBefore(key) ?? '') {
      if (isSpent(budget)) return false;
      removeKey(step, key, budget);
    }
  }
  return true;
}

/** Deletes and returns the first keys under `due/` whose time has come, with their paths. */
function takeDue({ store, timeMs }: TrimStep, limit: number): [string, string][] {
  if (firstDueKey(store, timeMs) === undefined) return [];
  const to = duePrefix + padded(timeMs + 1);
  const due = [...store.entries<string>({ prefix: duePrefix, to, limit })];
  for (const [key] of due) store.delete(key);
  return due;
}

/** The stream may have been used since its key was written. Moving the key with every use would cost more. */
function checkTimes(step: TrimStep, path: string, id: number): void {
  const { store, timeMs } = step;
  const found = streamAt(store, path);
  if (found?.id !== id || found.isGone) return;
  step.changed.push(path);
  if (expireStream(step, path, timeMs, found)) return;
  const { dueMs: _, ...unscheduled } = found;
  const stream = enforceLimits(step, path, unscheduled, timeMs);
  store.set(streamKey(path), scheduled(store, path, stream));
}

/** Expires the streams that are due, as versions before 4 do. */
function expireDue(step: TrimStep): void {
  const { store, timeMs } = step;
  const due = takeDue(step, checkedMax);
  for (const [, path] of due) if (expireStream(step, path, timeMs)) step.changed.push(path);
  for (const [key, path] of due) {
    const stream = streamAt(store, path);
    if (stream?.isGone === false && key.endsWith(padded(stream.id)))
      scheduleExpiry(store, path, stream);
  }
}

/** Before version 4, a command removes keys of one stream, and never its last chunk before the stream itself. */
function removeOldOfOne(store: KeyValues): void {
  const key = rawOf(store).firstKey(oldPrefix);
  if (key === undefined) return;
  const id = Number(key.slice(oldPrefix.length));
  const end = store.get<number | null>(key) ?? null;
  const range =
    end === null
      ? { prefix: dataPrefix(id) }
      : {
          prefix: chunkPrefix(id),
          to: chunkKey(id, chunkStartBefore(rawOf(store), id, end + 1) ?? 0),
        };
  const keys = Array.from(store.entries({ ...range, limit: removedMax }), ([each]) => each);
  for (const each of keys) removeData(store, each);
  if (keys.length < removedMax) store.delete(key);
}
