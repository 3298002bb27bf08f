/**
 * The `work` command: a worker settles or renews its leases, and claims the cursors that are due. A leased cursor is due
 * again when its lease ends, so expiry needs no command.
 */
import type { KeyValues } from '../../machine/key-value-store.js';
import { addLetter, removeLetter } from './dead-letters.js';
import type { GroupStep } from './group-commands.js';
import { scan } from './group-commands.js';
import type { Cursor, Queue } from './group-cursors.js';
import { addToTally, cursorAt, headOf, replaceCursor } from './group-cursors.js';
import type { Group, GroupIdentity } from './groups.js';
import { existingGroup } from './groups.js';
import { acknowledge, streamOf } from './progress.js';
import { hasLimits } from './stream-record.js';

/** Of one command. */
export const claimsMax = 1024;

/** A lease covers the appends that fit into this size, and at least one. */
export const leaseBytesMax = 64 * 2 ** 10;

export interface Settlement {
  readonly key: string;
  readonly fence: string;
  readonly outcome: 'renew' | 'release' | 'park';
  /** Everything before it is acknowledged. */
  readonly position: number;
  /** At the append that starts there. */
  readonly attempts: number;
  /** With `release`, the backoff. */
  readonly delayMs?: number | undefined;
  readonly failure?: Cursor['failure'];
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

/** It has no path and no data, which require the read permission. */
export interface Claim {
  readonly key: string;
  readonly position: number;
  readonly attempts: number;
  readonly isSuspect: boolean;
}

/** Which queues have a cursor that could be claimed. */
export interface DueWork {
  readonly ready: boolean;
  readonly suspect: boolean;
}

export interface WorkResult {
  /** Of the new leases. */
  readonly fence: string;
  readonly claims: readonly Claim[];
  /** Indexes of the settlements that had no effect, because their lease has ended. */
  readonly lost: readonly number[];
  readonly due: DueWork;
  /** What the claims have skipped in streams with limits, if anything. */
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
    const cursor = cursorAt(store, group, key);
    if (cursor === undefined || cursor.fence !== settlement.fence) lost.push(index);
    else
      settle(
        step,
        group,
        cursor,
        settled(timeMs, command, cursor, settlement),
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

function leased(cursor: Cursor, timeMs: number, { leaseMs, attemptsMax }: WorkCommand): Cursor {
  const isSuspect =
    cursor.position < (cursor.singleUntil ?? 0) || cursor.attempts >= attemptsMax - 1;
  return { ...cursor, queue: isSuspect ? 'suspect' : 'ready', dueMs: timeMs + leaseMs };
}

function settled(
  timeMs: number,
  command: WorkCommand,
  cursor: Cursor,
  settlement: Settlement,
): Cursor {
  const { outcome, position, attempts, delayMs = 0 } = settlement;
  const failure = settlement.failure ?? (position === cursor.position ? cursor.failure : undefined);
  if (outcome === 'renew')
    return leased({ ...cursor, position, failure, attempts }, timeMs, command);
  const queue = outcome === 'park' ? 'parked' : 'ready';
  return {
    ...cursor,
    position,
    failure,
    attempts,
    queue,
    dueMs: timeMs + delayMs,
    fence: undefined,
  };
}

function settle(
  step: GroupStep,
  group: Group,
  before: Cursor,
  after: Cursor,
  letter: Buffer,
): void {
  const { store } = step;
  if (before.letter !== undefined) {
    if (after.position > before.position) removeLetter(store, group, before);
    else replaceCursor(store, group, before, after);
  } else if (
    letter.length > 0 &&
    addLetter(store, group, after, streamOf(store, before).contentType, letter)
  ) {
    const position = after.position + letter.length;
    acknowledge(step, group, before, {
      ...after,
      position,
      queue: 'ready',
      attempts: 0,
      failure: undefined,
    });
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
    const cursor =
      head !== undefined && head.dueMs <= timeMs ? cursorAt(store, group, head.key) : undefined;
    if (head === undefined || cursor === undefined) break;
    const next = cursor.letter === undefined ? resumed(step, group, command, cursor) : cursor;
    // A claim counts as an attempt, so that crashes count too.
    const lease = next && leased({ ...next, fence, attempts: next.attempts + 1 }, timeMs, command);
    replaceCursor(store, group, cursor, lease);
    if (lease === undefined) continue;
    claims.push({
      key: head.key,
      position: lease.position,
      attempts: lease.attempts,
      isSuspect: queue === 'suspect',
    });
  }
  return claims;
}

/** Where the next lease of a stream begins. Undefined if nothing is left. */
function resumed(
  step: ClaimStep,
  group: Group,
  { attemptsMax }: WorkCommand,
  cursor: Cursor,
): Cursor | undefined {
  const { store, timeMs } = step;
  const stream = streamOf(store, cursor);
  const { start, tail } = stream;
  const position = Math.max(cursor.position, start);
  const missedBytes = position - cursor.position;
  if (missedBytes > 0) addToTally(store, group, { missedBytes });
  if (hasLimits(stream)) step.droppedBytes += missedBytes;
  if (position >= tail) return undefined;
  const next: Cursor = {
    ...cursor,
    position,
    mark: cursor.mark ?? [tail, timeMs],
    ...(missedBytes > 0 && { attempts: 0, failure: undefined }),
  };
  if (cursor.fence === undefined || cursor.position < (cursor.singleUntil ?? 0)) return next;
  // Any append of the expired lease may be at fault, so the first gets at least one attempt of its own.
  const singleUntil = Math.min(tail, position + leaseBytesMax);
  return { ...next, singleUntil, attempts: Math.min(next.attempts, attemptsMax - 1) };
}
