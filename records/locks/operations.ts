/**
 * Named locks. The requests for a lock form a queue in the order of their fences, and the first one holds it. Each
 * request has a lease, so that neither a dead holder nor a dead waiter blocks the others.
 */
import { flag, integer, milliseconds, name } from '../core/checks.js';
import type { Expiring } from '../core/expiry.js';
import { deleteExpiring, leftMs, liveRecord, putExpiring } from '../core/expiry.js';
import { prefixes, sortable } from '../core/store-keys.js';
import { keysMax, lockRequestsMax } from '../core/limits.js';
import type { NotYet } from '../core/operation.js';
import { operation } from '../core/operation.js';
import { Refusal } from '../core/refusal.js';
import type { Transaction } from '../core/transaction.js';

const request = { name, fence: integer(1, Number.MAX_SAFE_INTEGER) };

/** Also the prefix of the lock's keys. */
export function lockTopic(lock: string): string {
  return `${prefixes.lock}${sortable(lock.length)}${lock}/`;
}

/** Drops expired requests from the front. */
function holderOf(
  transaction: Transaction,
  lock: string,
): { key: string; leftMs: number } | undefined {
  const prefix = lockTopic(lock);
  for (let key; (key = transaction.nextKey(prefix)) !== undefined;) {
    const remainingMs = leftMs(transaction, key, transaction.record<Expiring>(key) ?? {});
    if (remainingMs > 0) return { key, leftMs: remainingMs };
    deleteExpiring(transaction, key);
    transaction.topics.add(prefix);
  }
  return undefined;
}

/** Joins the queue. Returns null if the lock is taken and the caller does not wait. */
export const requestLock = operation(
  { name, leaseMs: milliseconds, ifAvailable: flag },
  (transaction, { name, leaseMs, ifAvailable }): { fence: number; isHeld: boolean } | null => {
    const isHeld = holderOf(transaction, name) === undefined;
    if (ifAvailable && !isHeld) return null;
    if (transaction.count(lockTopic(name)) >= lockRequestsMax)
      throw new Refusal(
        'limit',
        `${lockRequestsMax} requests wait for this lock, which is the limit`,
      );
    // Locks must keep working after jobs have reached their limit.
    if (transaction.keyCount >= 1.1 * keysMax)
      throw new Refusal('limit', 'the store of jobs and locks is full; remove finished jobs');
    const fence = transaction.nextFence();
    const untilMs = transaction.leaseTimeMs + leaseMs;
    putExpiring(transaction, lockTopic(name) + sortable(fence), { untilMs });
    return { fence, isHeld };
  },
);

/** Returns false if the lease has expired. */
export const renewLock = operation(
  { ...request, leaseMs: milliseconds },
  (transaction, { name, fence, leaseMs }): boolean => {
    const key = lockTopic(name) + sortable(fence);
    if (liveRecord(transaction, key) === undefined) return false;
    putExpiring(transaction, key, { untilMs: transaction.leaseTimeMs + leaseMs });
    return true;
  },
);

export const releaseLock = operation(request, (transaction, { name, fence }): void => {
  deleteExpiring(transaction, lockTopic(name) + sortable(fence));
  transaction.topics.add(lockTopic(name));
});

/** Ends when the request holds the lock, or has expired. */
export const awaitLock = operation(
  request,
  (transaction, { name, fence }): { isHeld: boolean } | NotYet => {
    const key = lockTopic(name) + sortable(fence);
    const holder = holderOf(transaction, name);
    if (holder?.key === key) return { isHeld: true };
    // A replica that is behind has not applied the request yet.
    if (transaction.root.fence < fence) return { isPending: true };
    if (holder === undefined || transaction.record(key) === undefined) return { isHeld: false };
    return { isPending: true, recheckMs: holder.leftMs };
  },
);
