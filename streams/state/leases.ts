/**
 * The `work` command: a worker settles or renews its leases, and claims the work items that are due. A leased work item is due
 * again when its lease ends, so expiry needs no command.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { addLetter, removeLetter } from './dead-letters.js';
import type { GroupStep } from './group-commands.js';
import { scan } from './group-commands.js';
import type { Failure, LeasedItem, Queue, WorkItem } from './work-items.js';
import { headOf, itemAt, parked, released, replaceItem, skipped } from './work-items.js';
import type { Group, GroupIdentity } from './groups.js';
import { existingGroup } from './groups.js';
import { addMissed, dropItem } from './missed-data.js';
import { extendedEndMs, outagesMs } from './outages.js';
import { acknowledge, streamOf } from './progress.js';
import { afterSharedExpiry, isNearLimit, noAttempts, withAttempt } from './retry-policy.js';
import { hasLimits } from './stream-record.js';

/** The most work items that one command can claim. */
export const claimsMax = 1024;

/** A lease covers the appends that fit into this size, and at least one. */
export const leaseBytesMax = 64 * 2 ** 10;

export interface Settlement {
  readonly key: string;
  readonly fence: string;
  readonly outcome: 'renew' | 'release' | 'park';
  /** Everything before it is acknowledged. */
  readonly position: number;
  /** Machine version 8: the check at the position, if that has moved. */
  readonly check?: number | undefined;
  /** Delivery attempts of the append that starts at `position`. */
  readonly attempts: number;
  /** With `release`, the backoff. */
  readonly delayMs?: number | undefined;
  readonly failure?: Failure | undefined;
  /** With `park`: the payload has the failed append, which becomes a dead letter if the limits allow. */
  readonly hasLetter?: true | undefined;
}

export interface WorkCommand extends GroupIdentity {
  readonly op: 'work';
  /** A random id. */
  readonly worker: number;
  readonly leaseMs: number;
  readonly attemptsMax: number;
  readonly settlements: readonly Settlement[];
  readonly claims: number;
  /** Whether one of the claims may be a suspect; see `Queue`. */
  readonly takesSuspect: boolean;
}

/** A new lease. It omits the path and the data, because those require the read permission. */
export interface Claim {
  readonly key: string;
  readonly position: number;
  readonly attempts: number;
  readonly isSuspect: boolean;
  /** Machine version 4: true unless the previous lease has expired. */
  readonly wasReleased?: boolean;
}

/** Which queues have a work item that could be claimed. */
export interface DueWork {
  readonly ready: boolean;
  readonly suspect: boolean;
}

export interface WorkResult {
  /** The fencing token of the new leases. */
  readonly fence: string;
  readonly claims: readonly Claim[];
  /** Indexes of the settlements that had no effect, because their lease has ended or their position is invalid. */
  readonly lost: readonly number[];
  readonly due: DueWork;
  /** Bytes that the claims skipped because a stream's limits had dropped them. Absent if there were none. */
  readonly droppedBytes?: number;
}

interface ClaimStep extends GroupStep {
  droppedBytes: number;
}

export function applyWork(step: GroupStep, command: WorkCommand, payload: Buffer): WorkResult {
  const { store, timeMs, token: fence } = step;
  scan(step, existingGroup(store, command));
  const group = existingGroup(store, command);
  const lost: number[] = [];
  let end = 0;
  for (const [index, settlement] of command.settlements.entries()) {
    const { key, position, failure, hasLetter } = settlement;
    const length = hasLetter && failure !== undefined ? failure.end - position : 0;
    end += length;
    const item = itemAt(store, group, key);
    if (item === undefined || item.fence !== settlement.fence) lost.push(index);
    else if (step.isLimitsVersion && !isInRange(store, item, settlement)) lost.push(index);
    else
      settle(
        step,
        group,
        item,
        settled(step, command, item, settlement),
        payload.subarray(end - length, end),
      );
  }
  const claims: Claim[] = [];
  const limit = Math.min(command.claims, claimsMax);
  const claiming = { ...step, droppedBytes: 0 };
  if (command.takesSuspect)
    claims.push(...claim(claiming, group, command, 'suspect', Math.min(1, limit)));
  claims.push(...claim(claiming, group, command, 'ready', limit - claims.length));
  const { droppedBytes } = claiming;
  const result = { fence, claims, lost, due: dueWork(store, group, timeMs) };
  return droppedBytes === 0 ? result : { ...result, droppedBytes };
}

export function dueWork(store: KeyValues, group: Group, timeMs: number): DueWork {
  const isDue = (queue: Queue): boolean =>
    (headOf(store, group, queue)?.dueMs ?? Infinity) <= timeMs;
  return { ready: group.scanFrom !== undefined || isDue('ready'), suspect: isDue('suspect') };
}

/** A renewal whose outcome was unknown can be applied after a later one, and would move the position back. */
function isInRange(store: KeyValues, item: WorkItem, { position, failure }: Settlement): boolean {
  const tail = item.letter?.end ?? item.removedTail ?? streamOf(store, item).tail;
  const end = failure?.end ?? position;
  return item.position <= position && position <= end && end <= tail;
}

/** Starts or renews a lease. */
function leased(
  { store, timeMs }: GroupStep,
  item: WorkItem,
  fence: string,
  { leaseMs, attemptsMax }: WorkCommand,
): LeasedItem {
  const isSuspect =
    item.position < (item.singleUntil ?? 0) || isNearLimit(item.attempts, attemptsMax);
  return {
    ...item,
    queue: isSuspect ? 'suspect' : 'ready',
    fence,
    dueMs: timeMs + leaseMs,
    outagesMs: outagesMs(store),
  };
}

function settled(
  step: GroupStep,
  command: WorkCommand,
  item: LeasedItem,
  settlement: Settlement,
): WorkItem {
  const { outcome, position, attempts, delayMs = 0 } = settlement;
  const failure = settlement.failure ?? (position === item.position ? item.failure : undefined);
  const { check } = position === item.position ? item : settlement;
  const advanced = { ...item, position, check, failure, attempts };
  if (outcome === 'renew') return leased(step, advanced, item.fence, command);
  const dueMs = step.timeMs + delayMs;
  return outcome === 'park' ? parked(advanced, dueMs) : released(advanced, dueMs);
}

function settle(
  step: GroupStep,
  group: Group,
  before: LeasedItem,
  after: WorkItem,
  letter: Buffer,
): void {
  const { store } = step;
  if (before.letter !== undefined) {
    if (after.position > before.position) removeLetter(store, group, before);
    else replaceItem(store, group, before, after);
  } else if (before.removedTail !== undefined) {
    if (after.fence !== undefined) replaceItem(store, group, before, after);
    else dropItem(step, group, before, before.removedTail - after.position);
  } else if (letter.length > 0 && addLetter(step, group, after, streamOf(store, before), letter)) {
    const position = after.position + letter.length;
    acknowledge(step, group, before, { ...skipped(after), position });
  } else acknowledge(step, group, before, after);
}

function claim(
  step: ClaimStep,
  group: Group,
  command: WorkCommand,
  queue: Queue,
  limit: number,
): Claim[] {
  const { store, timeMs, token: fence } = step;
  const claims: Claim[] = [];
  for (let left = limit; left > 0; left -= 1) {
    const head = headOf(store, group, queue);
    const item =
      head !== undefined && head.dueMs <= timeMs ? itemAt(store, group, head.key) : undefined;
    if (head === undefined || item === undefined) break;
    const dueMs = leaseEndMs(store, item) ?? item.dueMs;
    if (item.fence !== undefined && dueMs > item.dueMs && dueMs > timeMs) {
      replaceItem(store, group, item, { ...item, dueMs, outagesMs: outagesMs(store) });
      continue;
    }
    if (item.removedTail !== undefined) {
      dropItem(step, group, item, item.removedTail - item.position);
      continue;
    }
    const next = item.letter === undefined ? resumed(step, group, command, item) : item;
    const lease =
      next && leased(step, { ...next, attempts: withAttempt(next.attempts) }, fence, command);
    replaceItem(store, group, item, lease);
    if (lease === undefined) continue;
    claims.push({
      key: head.key,
      position: lease.position,
      attempts: lease.attempts,
      isSuspect: queue === 'suspect',
      ...(step.isLimitsVersion && { wasReleased: item.fence === undefined }),
    });
  }
  return claims;
}

/** The end of the lease, extended by outages. Undefined if the work item is not leased. */
export function leaseEndMs(store: KeyValues, item: WorkItem): number | undefined {
  return item.fence === undefined ? undefined : extendedEndMs(store, item.dueMs, item.outagesMs);
}

/** Moves the item to where its next lease begins, past any trimmed data. Undefined if no data is left. */
function resumed(
  step: ClaimStep,
  group: Group,
  { attemptsMax }: WorkCommand,
  item: WorkItem,
): WorkItem | undefined {
  const { store, timeMs } = step;
  const stream = streamOf(store, item);
  const { start, tail } = stream;
  const position = Math.max(item.position, start);
  const missedBytes = position - item.position;
  if (missedBytes > 0) addMissed(step, group, missedBytes);
  if (hasLimits(stream)) step.droppedBytes += missedBytes;
  if (position >= tail) return undefined;
  const next: WorkItem = {
    ...item,
    position,
    mark: item.mark ?? [tail, timeMs],
    ...(missedBytes > 0 && { check: stream.startCheck, attempts: noAttempts, failure: undefined }),
  };
  if (item.fence === undefined || item.position < (item.singleUntil ?? 0)) return next;
  const singleUntil = Math.min(tail, position + leaseBytesMax);
  return { ...next, singleUntil, attempts: afterSharedExpiry(next.attempts, attemptsMax) };
}
