/**
 * What later commands remove: records that expire, and ranges of keys that were too large to delete at once.
 *
 * An expiring record has one entry in an index by steady time. Extending the record leaves that entry alone: a sweep that
 * finds it due moves it to the new end.
 */
import { numberAt, prefixes, sortable } from './store-keys.js';
import type { Transaction } from './transaction.js';

export interface Expiring {
  /** In lease time for sessions and locks, and otherwise in steady time. Absent if the record never expires. */
  readonly untilMs?: number | undefined;
  /** The time of its entry in the index. */
  readonly indexedMs?: number | undefined;
}

/** Keys of each kind that a command removes in addition to its own work, which may have used up its budget. */
const sweptKeysMin = 32;

/** The keys of applications that a small command visits. Each may need a read from the disk, for which other calls wait. */
const sweptApplicationKeys = 250;

function indexKey(key: string, timeMs: number): string {
  return prefixes.expiry + sortable(timeMs) + key;
}

/** The remaining life of a record: 0 if it has expired, and Infinity if it never does. */
export function leftMs(transaction: Transaction, key: string, { untilMs }: Expiring): number {
  const isLease = key.startsWith(prefixes.session) || key.startsWith(prefixes.lock);
  const nowMs = isLease ? transaction.leaseTimeMs : transaction.steadyMs;
  return Math.max(0, (untilMs ?? Infinity) - nowMs);
}

/** Undefined also for a record that has expired and awaits the sweep. */
export function liveRecord<Kind extends Expiring>(
  transaction: Transaction,
  key: string,
): Readonly<Kind> | undefined {
  const record = transaction.record<Kind>(key);
  return record !== undefined && leftMs(transaction, key, record) > 0 ? record : undefined;
}

export function putExpiring(
  transaction: Transaction,
  key: string,
  record: Expiring,
  estimatedBytes?: number,
): void {
  const endMs = transaction.steadyMs + leftMs(transaction, key, record);
  const indexedMs = reindex(transaction, key, transaction.record<Expiring>(key), endMs);
  transaction.putRecord(key, { ...record, indexedMs }, estimatedBytes);
}

/** Returns the `indexedMs` of a record that replaces `before`, and ends at the steady time `endMs`. */
export function reindex(
  transaction: Transaction,
  key: string,
  before: Expiring | undefined,
  endMs: number,
): number | undefined {
  let indexedMs = before?.indexedMs;
  if (indexedMs !== undefined && (endMs < indexedMs || endMs === Infinity)) {
    transaction.delete(indexKey(key, indexedMs));
    indexedMs = undefined;
  }
  if (indexedMs === undefined && endMs !== Infinity) {
    indexedMs = endMs;
    transaction.putText(indexKey(key, indexedMs), '0');
  }
  return indexedMs;
}

export function deleteExpiring(transaction: Transaction, key: string): void {
  const record = transaction.record<Expiring>(key);
  if (record === undefined) return;
  if (record.indexedMs !== undefined) transaction.delete(indexKey(key, record.indexedMs));
  transaction.delete(key);
}

/** Deletes the keys with a prefix that is never used again, now or in later commands. */
export function discardAll(transaction: Transaction, prefix: string): void {
  if (!discardSome(transaction, prefix, 0)) transaction.putText(prefixes.garbage + prefix, '0');
}

/** Returns true if none is left. */
function discardSome(transaction: Transaction, prefix: string, keysMin: number): boolean {
  for (let count = 0; ; count += 1) {
    const key = transaction.nextKey(prefix);
    if (key === undefined) return true;
    if (count >= keysMin && transaction.isSpent) return false;
    transaction.discard(key);
  }
}

/** The steady time from which a sweep has work to do. */
export function nextSweepMs(transaction: Transaction): number {
  if (transaction.nextKey(prefixes.garbage) !== undefined) return 0;
  const entry = transaction.nextKey(prefixes.expiry);
  return entry === undefined ? Infinity : numberAt(entry, prefixes.expiry.length).value;
}

/** To keep up, a command visits as many keys of applications as its `calls` can have added. */
export function sweep(transaction: Transaction, calls: number): void {
  let applicationKeys = Math.max(sweptApplicationKeys, calls);
  for (let count = 0; count < sweptKeysMin || !transaction.isSpent; count += 1) {
    const key = expireOne(transaction);
    if (key?.startsWith(prefixes.key)) applicationKeys -= 1;
    if (key === undefined || applicationKeys === 0) break;
  }
  for (let entry; (entry = transaction.nextKey(prefixes.garbage)) !== undefined;) {
    if (!discardSome(transaction, entry.slice(prefixes.garbage.length), sweptKeysMin)) return;
    transaction.discard(entry);
    if (transaction.isSpent) return;
  }
}

/** Returns the key that it has visited, or undefined if nothing is due. */
function expireOne(transaction: Transaction): string | undefined {
  const entry = transaction.nextKey(prefixes.expiry);
  if (entry === undefined) return undefined;
  const { value: dueMs, end } = numberAt(entry, prefixes.expiry.length);
  if (dueMs > transaction.steadyMs) return undefined;
  transaction.discard(entry);
  const key = entry.slice(end);
  const record = transaction.record<Expiring>(key);
  if (record === undefined) return key;
  const remainingMs = leftMs(transaction, key, record);
  if (remainingMs === 0) {
    transaction.discard(key);
    return key;
  }
  const indexedMs = transaction.steadyMs + remainingMs;
  transaction.putText(indexKey(key, indexedMs), '0');
  // Only the key of an application can be large.
  const bytes = key.startsWith(prefixes.key) ? JSON.stringify(record).length : undefined;
  if (bytes !== undefined) transaction.spend(bytes);
  transaction.putRecord(key, { ...record, indexedMs }, bytes);
  return key;
}
