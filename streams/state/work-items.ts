/**
 * A work item is a group's position in a stream that has unacknowledged data, or one dead letter. Streams that a group
 * has caught up with have none, so idle streams cost nothing. An item has one of three types, and the log's time divides
 * two of them further, so that neither a backoff nor a lease needs a command to end:
 *
 * | Type          | `queue`        | `fence` | `dueMs`           | Before `dueMs` | From `dueMs` on |
 * | ------------- | -------------- | ------- | ----------------- | -------------- | --------------- |
 * | `WaitingItem` | ready          | unset   | earliest claim    | backing off    | ready           |
 * | `LeasedItem`  | ready, suspect | set     | end of the lease  | held           | expired         |
 * | `ParkedItem`  | parked         | unset   | when it parked    |                |                 |
 *
 * `queue` and `fence` are the discriminants. There is no separate tag, because replicas of different releases must store
 * the same JSON, and reads share the stored object.
 *
 * | From                 | Event                                        | To      | Function   |
 * | -------------------- | -------------------------------------------- | ------- | ---------- |
 * | none                 | an append, or the group's scan               | waiting | `newItem`  |
 * | waiting, when ready  | a claim                                      | leased  | `leased`   |
 * | leased, when expired | a claim, which sets a new fence              | leased  | `leased`   |
 * | leased               | a renewal                                    | leased  | `leased`   |
 * | leased               | a release, with a backoff after a failure    | waiting | `released` |
 * | leased               | the last attempt fails                       | parked  | `parked`   |
 * | parked               | a retry                                      | waiting | `retried`  |
 * | parked               | a discard, or a dead letter takes the append | waiting | `skipped`  |
 *
 * `leased` is in leases.ts. An expired lease can still be settled until it is claimed again. An item is removed when it
 * is at the tail of its stream and is not leased. Two fields mark items that are detached from their stream:
 *
 * - `letter`: a dead letter. It starts parked, passes through the same states if it is retried, and is removed when it
 *   is acknowledged or discarded.
 * - `removedTail`: the stream was removed while the item was leased. The item is never leased again, and is removed
 *   when its worker ends the lease or a claim finds it expired.
 */
import { DecodedJson } from '../../machine/store/decoded-values.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Group } from './groups.js';
import { groupChange, groupsCovering, hasScanned, schedulesPrefix } from './groups.js';
import { noAttempts } from './retry-policy.js';
import type { Point } from './stamps.js';
import { dataPrefix, padded } from './stream-record.js';

/**
 * `suspect` has the leases that follow an expired one, or whose expiry would leave at most one attempt. If they expire, a
 * worker claims one of them at a time, so that an append which crashes the process does not use up the attempts of the
 * other streams that it was handling.
 */
export type Queue = 'ready' | 'suspect' | 'parked';

export type WorkItem = WaitingItem | LeasedItem | ParkedItem;

/** `end` is the end of the failed append. Only the failure that parks an item has a `stack`. */
export interface Failure {
  readonly error: string;
  readonly stack?: string | undefined;
  readonly end: number;
  /** Machine version 8: from the append's stamp. */
  readonly check?: number | undefined;
  readonly timeMs?: number | undefined;
}

export interface Letter {
  readonly contentType: string;
  readonly end: number;
  /** Machine version 8: the offsets before and after the append, and its time. */
  readonly offsets?: readonly [string, string] | undefined;
  readonly timeMs?: number | undefined;
}

interface ItemFields {
  readonly path: string;
  readonly id: number;
  /** The start of the first append that is not acknowledged. */
  readonly position: number;
  /** Machine version 8: the check at the position, whose data may be tiered or trimmed. */
  readonly check?: number | undefined;
  /** Delivery attempts of that append, including one in progress. */
  readonly attempts: number;
  /** Its meaning depends on the type; see the table above. */
  readonly dueMs: number;
  /** No unacknowledged append is older. */
  readonly sinceMs: number;
  /** The tail at an earlier time, which becomes `sinceMs` when the position passes it. */
  readonly mark?: readonly [tail: number, timeMs: number] | undefined;
  /** After a lease has expired, appends before this position are leased singly to find the one at fault. */
  readonly singleUntil?: number | undefined;
  /** The last failure at this position. */
  readonly failure?: Failure | undefined;
  /** Set for a dead letter, which outlives its stream. */
  readonly letter?: Letter | undefined;
}

export interface LeasedItem extends ItemFields {
  readonly queue: 'ready' | 'suspect';
  /** The fencing token of the lease. It stays after the lease has expired. */
  readonly fence: string;
  /** Machine version 4: the total outage time when the lease was last extended; see outages.ts. */
  readonly outagesMs?: number | undefined;
  /** Machine version 4: the stream was removed with this tail during the lease, whose end decides what was missed. */
  readonly removedTail?: number | undefined;
}

const noLease = { fence: undefined, outagesMs: undefined, removedTail: undefined } as const;
type NoLease = Partial<typeof noLease>;

export interface WaitingItem extends ItemFields, NoLease {
  readonly queue: 'ready';
}

export interface ParkedItem extends ItemFields, NoLease {
  readonly queue: 'parked';
}

export interface Tally {
  /** Trimmed, deleted or expired before they were acknowledged. */
  readonly missedBytes: number;
  /** Machine version 4: when `missedBytes` last grew. */
  readonly missedMs?: number | undefined;
  readonly letters: number;
  readonly letterBytes: number;
}

export const itemPrefix = (group: Pick<Group, 'id'>): string => `${dataPrefix(group.id)}c/`;
export const queuePrefix = (group: Group, queue: Queue): string =>
  `${dataPrefix(group.id)}${queue}/`;
const holderKey = (group: Group): string => `${dataPrefix(group.id)}x`;
const tallyKey = (group: Group): string => `${dataPrefix(group.id)}t`;

export function keyOf({ id, position, letter }: WorkItem): string {
  return letter === undefined ? padded(id) : `${padded(id)}_${padded(position)}`;
}

export function isLetterKey(key: string): boolean {
  return key.includes('_');
}

/** Parked work items are ordered by key, so that a listing does not repeat one that was retried and failed again. */
function queueKey(group: Group, item: WorkItem): string {
  const { queue, dueMs } = item;
  return `${queuePrefix(group, queue)}${padded(queue === 'parked' ? 0 : dueMs)}/${keyOf(item)}`;
}

export function itemAt(store: KeyValues, group: Group, key: string): WorkItem | undefined {
  return rawOf(store).shared<WorkItem>(itemPrefix(group) + key)?.value;
}

/** The usual size of a decoded work item, without its strings. */
const itemBytes = 256;

/** Fixes the order of the fields, so that the JSON does not depend on how a replica built or parsed the item. */
function decoded(item: WorkItem): DecodedJson<object> {
  const {
    path,
    id,
    position,
    attempts,
    queue,
    dueMs,
    sinceMs,
    mark,
    fence,
    singleUntil,
    failure,
    letter,
    outagesMs,
    removedTail,
    check,
  } = item;
  return new DecodedJson(
    {
      path,
      id,
      position,
      attempts,
      queue,
      dueMs,
      sinceMs,
      mark,
      fence,
      singleUntil,
      failure,
      letter,
      outagesMs,
      removedTail,
      check,
    },
    itemBytes + path.length + (failure?.error.length ?? 0) + (failure?.stack?.length ?? 0),
  );
}

/** `before` is undefined for a new work item, and `after` for one that is removed. */
export function replaceItem(
  store: KeyValues,
  group: Group,
  before: WorkItem | undefined,
  after: WorkItem | undefined,
): void {
  if (before !== undefined) store.delete(queueKey(group, before));
  if (holderOf(store, group) !== undefined) noteHolder(store, group, before, after);
  if (after !== undefined) {
    rawOf(store).adopt(itemPrefix(group) + keyOf(after), decoded(after));
    rawOf(store).adopt(queueKey(group, after), 'null');
  } else if (before !== undefined) store.delete(itemPrefix(group) + keyOf(before));
}

/**
 * Version 4: from now on, the group has one lease at a time. A schedule needs that once its dead letters are retried,
 * because each has a work item of its own.
 */
export function makeExclusive(store: KeyValues, group: Group): void {
  if (holderOf(store, group) !== undefined) return;
  const items = [...store.entries<WorkItem>({ prefix: itemPrefix(group) })];
  const [, leased] = items.find(([, { fence }]) => fence !== undefined) ?? [];
  store.set(holderKey(group), leased === undefined ? '' : keyOf(leased));
}

/** The key of the leased work item of an exclusive group, or ''. Undefined for other groups. */
function holderOf(store: KeyValues, group: Group): string | undefined {
  return group.prefix.startsWith(schedulesPrefix) ? store.get<string>(holderKey(group)) : undefined;
}

function noteHolder(store: KeyValues, group: Group, before?: WorkItem, after?: WorkItem): void {
  if (after?.fence !== undefined) store.set(holderKey(group), keyOf(after));
  else if (before?.fence !== undefined) store.set(holderKey(group), '');
}

/** The work item of a queue that is due first. In an exclusive group, all others wait for the one that is leased. */
export function headOf(
  store: KeyValues,
  group: Group,
  queue: Queue,
): { readonly key: string; readonly dueMs: number } | undefined {
  const holder = holderOf(store, group);
  const leased = holder ? itemAt(store, group, holder) : undefined;
  if (leased !== undefined)
    return leased.queue === queue ? { key: keyOf(leased), dueMs: leased.dueMs } : undefined;
  const prefix = queuePrefix(group, queue);
  const [dueMs, key] = rawOf(store).firstKey(prefix)?.slice(prefix.length).split('/') ?? [];
  return key === undefined ? undefined : { key, dueMs: Number(dueMs) };
}

export function newItem(path: string, id: number, point: Point, timeMs: number): WaitingItem {
  const { position, check } = point;
  return { path, id, position, check, attempts: 0, queue: 'ready', dueMs: timeMs, sinceMs: timeMs };
}

/** Ends a lease. The item can be claimed again from `dueMs` on. */
export function released(item: LeasedItem, dueMs: number): WaitingItem {
  return { ...item, ...noLease, queue: 'ready', dueMs };
}

/** Ends a lease. The item is not claimed again until its failure is resolved. */
export function parked(item: LeasedItem, dueMs: number): ParkedItem {
  return { ...item, ...noLease, queue: 'parked', dueMs };
}

/** Delivers the failed append again, with a new count of attempts. */
export function retried(item: ParkedItem, timeMs: number): WaitingItem {
  return { ...item, queue: 'ready', attempts: noAttempts, dueMs: timeMs };
}

/** Continues at the end of the failed append. */
export function skipped(item: WorkItem): WorkItem {
  const { end: position, check } = item.failure ?? { end: item.position, check: item.check };
  return { ...item, position, check, queue: 'ready', attempts: noAttempts, failure: undefined };
}

/** Data is being added at `tail`. Adds the groups that had caught up with the stream to `changed`. */
export function noteAppend(
  {
    store,
    timeMs,
    changed,
  }: { readonly store: KeyValues; readonly timeMs: number; readonly changed: string[] },
  path: string,
  id: number,
  tail: Point,
): void {
  for (const group of groupsCovering(store, path)) {
    if (!hasScanned(group, path) || store.has(itemPrefix(group) + padded(id))) continue;
    replaceItem(store, group, undefined, newItem(path, id, tail, timeMs));
    changed.push(groupChange(group.name));
  }
}

export function tallyOf(store: KeyValues, group: Group): Tally {
  return store.get<Tally>(tallyKey(group)) ?? { missedBytes: 0, letters: 0, letterBytes: 0 };
}

export function addToTally(
  store: KeyValues,
  group: Group,
  { missedBytes = 0, missedMs, letters = 0, letterBytes = 0 }: Partial<Tally>,
): void {
  const tally = tallyOf(store, group);
  store.set(tallyKey(group), {
    missedBytes: tally.missedBytes + missedBytes,
    letters: tally.letters + letters,
    letterBytes: tally.letterBytes + letterBytes,
    missedMs: missedMs ?? tally.missedMs,
  } satisfies Tally);
}
