/** Operations that read the consumer groups of one log. */
import type { GroupLag } from '../../common/group-lag.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { StreamData } from '../state/chunks.js';
import { letterData } from '../state/dead-letters.js';
import { ColdData } from '../state/extents.js';
import type { Letter, WorkItem, Queue } from '../state/work-items.js';
import { itemAt, itemPrefix, headOf, queuePrefix, tallyOf } from '../state/work-items.js';
import type { Group, GroupIdentity } from '../state/groups.js';
import { existingGroup, groupChange, groupNamed, groupsIn } from '../state/groups.js';
import type { DueWork } from '../state/leases.js';
import { dueWork, leaseBytesMax, leaseEndMs } from '../state/leases.js';
import { streamOf } from '../state/progress.js';
import { routesIn } from '../state/routes.js';
import type { Route } from '../state/stream-command.js';
import type { Point } from '../state/stamps.js';
import type { ListedAppend } from '../state/stream-offsets.js';
import { issuedOffset, listAppends } from '../state/stream-offsets.js';
import { pageBytesMax, readPage } from '../state/stream-page.js';
import { offsetToken, padded, streamAt } from '../state/stream-record.js';
import type { Gateway } from './gateway.js';
import { shuttingDown } from './watchers.js';

/** How long a call waits for work. It is below the timeout of a forwarded call. */
const waitMs = 4000;

/** A worker that cannot take a suspect now asks again after this time. */
const suspectPollMs = 250;

/** How long due work is left to the worker whose turn it is. The delay is between once and twice this. */
const turnMs = 20;

const leaseAppendsMax = 256;
const itemsPerTurn = 500;
const failuresPerPage = 500;

export async function groups(
  gateway: Gateway,
  _request: object,
): Promise<{ groups: readonly Group[]; routes: readonly Route[] }> {
  await gateway.barrier();
  const { store } = gateway.parts.machine;
  return { groups: groupsIn(store), routes: routesIn(store) };
}

export interface AfterWork extends GroupIdentity {
  /** The replica must have applied the log up to here, which includes the caller's last command. */
  readonly applied: number;
}

export interface WorkWait extends AfterWork {
  readonly worker: number;
  readonly takesSuspect: boolean;
  /** Asks not to wait. */
  readonly isPoll?: boolean;
}

/** Resolves when a claim would succeed, or after a few seconds. */
export async function awaitWork(
  gateway: Gateway,
  request: WorkWait,
  signal?: AbortSignal,
): Promise<DueWork> {
  const { name, worker, takesSuspect } = request;
  const { clock, random, watchers, turns, time, machine } = gateway.parts;
  if (machine.applied < request.applied) await gateway.barrier();
  const endMs = clock.monotonicMs() + (takesSuspect ? waitMs : suspectPollMs);
  const queues = takesSuspect ? (['ready', 'suspect'] as const) : (['ready'] as const);
  let deferred: { readonly head: string; readonly untilMs: number } | undefined;
  while (clock.monotonicMs() < endMs && signal?.aborted !== true) {
    const group = existingGroup(gateway.store, request);
    const logMs = time.nowMs;
    const nowMs = clock.monotonicMs();
    const heads = queues.flatMap((queue) => headOf(gateway.store, group, queue) ?? []);
    // Only a new command shows the leader's time, so the worker is told to send one.
    if (turns.isAfterReplay && heads.length > 0) return { ready: true, suspect: false };
    let delayMs =
      group.scanFrom === undefined ? Math.min(...heads.map(({ dueMs }) => dueMs)) - logMs : 0;
    if (delayMs <= 0 && turns.isAnothersTurn(name, worker)) {
      const head = JSON.stringify([heads, group.scanFrom]);
      if (deferred?.head !== head)
        deferred = { head, untilMs: nowMs + turnMs * (1 + random.fraction()) };
      delayMs = deferred.untilMs - nowMs;
    }
    if (delayMs <= 0) return dueWork(gateway.store, group, logMs);
    if (request.isPoll === true) break;
    await watchers.wait(groupChange(name), Math.ceil(Math.min(delayMs, endMs - nowMs)), signal);
  }
  if (signal?.aborted !== true) await gateway.checkConnected();
  return { ready: false, suspect: false };
}

/**
 * One wait for many idle groups. Resolves with the indexes of those that have due work or are gone, or with none after
 * a few seconds.
 */
export async function awaitAnyWork(
  gateway: Gateway,
  request: { readonly groups: readonly GroupIdentity[] },
  signal?: AbortSignal,
): Promise<{ indexes: number[] }> {
  const { clock, watchers, turns, time } = gateway.parts;
  const endMs = clock.monotonicMs() + waitMs;
  const dueMs = request.groups.map((group) => firstDueMs(gateway, group));
  const changed = new Map<number, GroupIdentity>();
  const removals: (() => void)[] = [];
  let wake = (): void => {};
  const onAbort = (): void => wake();
  signal?.addEventListener('abort', onAbort);
  try {
    for (const [index, group] of request.groups.entries())
      removals.push(
        watchers.subscribe(groupChange(group.name), () => changed.set(index, group) && wake()),
      );
    while (clock.monotonicMs() < endMs && signal?.aborted !== true) {
      if (watchers.isClosed) throw shuttingDown();
      for (const [index, group] of changed) dueMs[index] = firstDueMs(gateway, group);
      changed.clear();
      const [logMs, { isAfterReplay }] = [time.nowMs, turns];
      const isDue = (ms: number): boolean => ms <= logMs || (isAfterReplay && ms < Infinity);
      const indexes = dueMs.flatMap((ms, index) => (isDue(ms) ? index : []));
      if (indexes.length > 0) return { indexes };
      const delayMs = Math.min(Math.min(...dueMs) - logMs, endMs - clock.monotonicMs());
      await new Promise<void>((resolve) => {
        const timer = clock.after(Math.ceil(delayMs), resolve);
        wake = () => {
          timer.cancel();
          resolve();
        };
      });
    }
  } finally {
    signal?.removeEventListener('abort', onAbort);
    for (const remove of removals) remove();
  }
  if (signal?.aborted !== true) await gateway.checkConnected();
  return { indexes: [] };
}

/** In the leader's time. A group that is gone or has not finished its scan needs its worker now. */
function firstDueMs({ store }: Gateway, { name, token }: GroupIdentity): number {
  const group = groupNamed(store, name);
  if (group?.token !== token || group.scanFrom !== undefined) return -Infinity;
  const dueMs = (queue: Queue): number => headOf(store, group, queue)?.dueMs ?? Infinity;
  return Math.min(dueMs('ready'), dueMs('suspect'));
}

/** The appends of a lease. There are none if it has ended, or if they were trimmed. */
export interface LeasedAppends {
  readonly path: string;
  readonly contentType: string;
  /** Set if the stream has a TTL or an expiry time. */
  readonly expires?: true;
  /** The offset before the first append. */
  readonly offset: string;
  readonly appends: readonly ListedAppend[];
}

const noAppends: LeasedAppends = { path: '', contentType: '', offset: '', appends: [] };

/**
 * Returns the appends for as many keys as fit into a page, and at least one. An element is null if it has to be requested alone,
 * because it is tiered; so a slow archive delays only the streams that need it. `bytes` has the appends of all items.
 */
export async function leasedAppends(
  gateway: Gateway,
  request: AfterWork & { readonly fence: string; readonly keys: readonly string[] },
): Promise<{ items: (LeasedAppends | null)[]; bytes: Buffer }> {
  const { machine, cold } = gateway.parts;
  const { fence, keys } = request;
  if (machine.applied < request.applied) await gateway.barrier();
  const read = (data: StreamData, key: string): [LeasedAppends, Buffer] => {
    const group = existingGroup(gateway.store, request);
    const item = itemAt(gateway.store, group, key);
    return item?.fence === fence
      ? appendsAt(gateway, data, group, item)
      : [noAppends, Buffer.alloc(0)];
  };
  if (keys.length === 1) {
    const [leased, bytes] = await cold.read((data) => read(data, keys[0] ?? ''));
    return { items: [leased], bytes };
  }
  const pieces: Buffer[] = [];
  const items: (LeasedAppends | null)[] = [];
  let leftBytes = pageBytesMax;
  for (const key of keys) {
    try {
      const [leased, bytes] = read(cold.cached, key);
      leftBytes -= bytes.length;
      if (leftBytes < 0 && items.length > 0) break;
      items.push(leased);
      pieces.push(bytes);
    } catch (error) {
      if (!(error instanceof ColdData)) throw error;
      items.push(null);
    }
  }
  return { items, bytes: Buffer.concat(pieces) };
}

function appendsAt(
  { store }: Gateway,
  data: StreamData,
  group: Group,
  item: WorkItem,
): [LeasedAppends, Buffer] {
  const { path, position, singleUntil = 0, letter } = item;
  if (letter !== undefined) {
    const bytes = letterData(store, group, item);
    const { contentType, timeMs = null } = letter;
    const [offset, next] = offsetsOf(store, item, letter);
    return [{ path, contentType, offset, appends: [[bytes.length, next, timeMs]] }, bytes];
  }
  if (item.removedTail !== undefined) return [noAppends, Buffer.alloc(0)];
  const stream = streamOf(store, item);
  if (position < stream.start) return [noAppends, Buffer.alloc(0)];
  const countMax = position < singleUntil ? 1 : leaseAppendsMax;
  const page = readPage(data, stream, position, leaseBytesMax, countMax);
  const expires = (stream.ttlSeconds ?? stream.expiresMs) !== undefined;
  const { contentType } = stream;
  const offset = issuedOffset(data, stream, item);
  const appends = listAppends(data, stream, position, page.appends);
  return [{ path, contentType, offset, appends, ...(expires && { expires }) }, page.bytes];
}

/** The offsets before and after a dead letter's append. A letter from before machine version 8 does not store them. */
function offsetsOf(store: KeyValues, item: WorkItem, letter: Letter): readonly [string, string] {
  return (
    letter.offsets ?? [offsetIn(store, item, item), offsetIn(store, item, { position: letter.end })]
  );
}

/** A dead letter may have outlived its stream. */
function offsetIn(store: KeyValues, { path, id }: WorkItem, point: Point): string {
  const stream = streamAt(store, path);
  return stream?.id === id ? issuedOffset(rawOf(store), stream, point) : offsetToken({ id }, point);
}

export interface LogLag extends GroupLag {
  /** How long ago `missedBytes` grew. Absent if it never has, or if that was before version 4. */
  readonly missedAgoMs?: number | undefined;
}

/** Takes time in proportion to the streams that have a backlog. */
export async function groupLag(gateway: Gateway, request: GroupIdentity): Promise<LogLag> {
  await gateway.barrier();
  const { store } = gateway;
  const group = existingGroup(store, request);
  const { nowMs } = gateway.parts.time;
  const lag = { pending: 0, leased: 0, parked: 0, retrying: 0, pendingBytes: 0, oldestWaitMs: 0 };
  // The tally has trimmed data only after the next claim. It is read first, so that none is counted twice.
  const tally = tallyOf(store, group);
  let { missedBytes } = tally;
  let count = 0;
  for (const [, item] of store.entries<WorkItem>({ prefix: itemPrefix(group) })) {
    if (item.letter === undefined) {
      const { removedTail } = item;
      const { start, tail } =
        removedTail === undefined
          ? streamOf(store, item)
          : { start: removedTail, tail: removedTail };
      const isLeased = (leaseEndMs(store, item) ?? 0) > nowMs;
      lag.pendingBytes += tail - Math.max(item.position, start);
      // A worker may have the data that it has leased, and a parked append may still be discarded.
      const next = item.queue === 'parked' ? (item.failure?.end ?? item.position) : item.position;
      if (!isLeased) missedBytes += Math.max(0, start - next);
      lag[item.queue === 'parked' ? 'parked' : isLeased ? 'leased' : 'pending'] += 1;
      if (item.queue !== 'parked') {
        if (item.attempts > (isLeased ? 1 : 0)) lag.retrying += 1;
        lag.oldestWaitMs = Math.max(lag.oldestWaitMs, Math.round(nowMs - item.sinceMs));
      }
    }
    if ((count += 1) % itemsPerTurn > 0) continue;
    await new Promise<void>((resolve) => gateway.parts.clock.soon(resolve));
    // The work items of a deleted group outlive their streams.
    existingGroup(store, request);
  }
  const { letters } = tallyOf(store, group);
  const missedMs = missedBytes > tally.missedBytes ? nowMs : tally.missedMs;
  const missedAgoMs = missedMs === undefined ? undefined : Math.max(0, nowMs - missedMs);
  return {
    ...lag,
    deadLetters: letters,
    missedBytes,
    missedAgoMs,
    scanning: group.scanFrom !== undefined,
  };
}

export type ParkedWork = WorkItem & { readonly offset: string };

export interface FailurePage {
  /** The parked work items. */
  readonly cursors: readonly ParkedWork[];
  /** The data of the dead letters among them, in order. */
  readonly bytes: Buffer;
}

/** The parked work items after the one with the key `after`. The last page is empty. */
export async function groupFailures(
  gateway: Gateway,
  request: GroupIdentity & { readonly after: string },
): Promise<FailurePage> {
  await gateway.barrier();
  const { store } = gateway;
  const group = existingGroup(store, request);
  const prefix = `${queuePrefix(group, 'parked')}${padded(0)}/`;
  const cursors: ParkedWork[] = [];
  const pieces: Buffer[] = [];
  let bytes = 0;
  for (const [key] of store.entries({
    prefix,
    from: `${prefix}${request.after}\0`,
    limit: failuresPerPage,
  })) {
    const item = itemAt(store, group, key.slice(prefix.length));
    if (item === undefined || bytes >= pageBytesMax) break;
    cursors.push({ ...item, offset: item.letter?.offsets?.[0] ?? offsetIn(store, item, item) });
    if (item.letter === undefined) continue;
    pieces.push(letterData(store, group, item));
    bytes += item.letter.end - item.position;
  }
  return { cursors, bytes: Buffer.concat(pieces) };
}
