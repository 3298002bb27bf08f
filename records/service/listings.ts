/** Pages of the queues, jobs and locks of a store, for the command line and the console. Each is one bounded read. */
import type { QueueSummary } from '../../proto/job-summary.js';
import { name, oneOf, optional, text } from '../core/checks.js';
import type { Expiring } from '../core/expiry.js';
import { leftMs } from '../core/expiry.js';
import { operation } from '../core/operation.js';
import type { JobState } from '../core/store-keys.js';
import { endOf, jobStates, numberAt, prefixes } from '../core/store-keys.js';
import type { Transaction } from '../core/transaction.js';
import type { Job } from '../jobs/state/job-record.js';
import { recordBytesOf } from '../jobs/state/job-record.js';
import { Queues } from '../jobs/state/queue.js';
import { queueSummary, sliceKeysMax } from './summary.js';

const pageItemsMax = 100;
const listedWaitersMax = 20;

/** A list shows the start of a job's name and of the reason for its failure. */
const previewLengthMax = 200;

/** A page may be empty although others follow. `after` is absent from the last one. */
export interface Listing<Item> {
  readonly items: readonly Item[];
  readonly after?: string | undefined;
}

export interface JobRow extends Pick<
  Job,
  'id' | 'name' | 'state' | 'timestamp' | 'processedOn' | 'finishedOn' | 'failedReason'
> {
  readonly attemptsMade: number;
  /** When a delayed job is due. */
  readonly dueOn: number | undefined;
}

export interface LockRequestRow {
  readonly fence: number;
  readonly leaseLeftMs: number;
}

export interface LockRow<Request = LockRequestRow> {
  readonly name: string;
  readonly holder: Request;
  /** The first ones, in the order of their turns. */
  readonly waiters: readonly Request[];
  readonly waiterCount: number;
}

/** In the order of the names, which include BullMQ's prefix. */
export const listQueues = operation(
  { prefix: text(), after: optional(name) },
  (transaction, request): Listing<QueueSummary> => {
    const items: QueueSummary[] = [];
    const prefix = prefixes.queueByName + request.prefix;
    let key = request.after === undefined ? undefined : prefixes.queueByName + request.after;
    while ((key = transaction.nextKey(prefix, key)) !== undefined) {
      const after = key.slice(prefixes.queueByName.length);
      items.push(queueSummary(transaction, after));
      if (items.length === sliceKeysMax || transaction.isSpent) return { items, after };
    }
    return { items };
  },
);

/** Finished jobs come newest first, and the others in the order of their turns. */
export const listJobs = operation(
  { queue: name, state: oneOf(...jobStates), after: optional(text()) },
  (transaction, { queue: queueName, state, after }): Listing<JobRow> => {
    const queue = new Queues(transaction).get(queueName);
    const prefix = queue.key(state);
    const step = (key: string | undefined): string | undefined =>
      isFinished(state) ? transaction.previousKey(prefix, key) : transaction.nextKey(prefix, key);
    const items: JobRow[] = [];
    for (let key = step(after && prefix + after); key !== undefined; key = step(key)) {
      const job = queue.jobAt(key);
      transaction.spend(recordBytesOf(job));
      const row = jobRow(job);
      const failedReason = row.failedReason && preview(row.failedReason);
      items.push({ ...row, name: preview(row.name), failedReason });
      const isFull = items.length === pageItemsMax || transaction.isSpent;
      if (isFull && step(key) !== undefined) return { items, after: job.position };
    }
    return { items };
  },
);

/** The locks that are held, with shorter names first. */
export const listLocks = operation(
  { prefix: text(), after: optional(text()) },
  (transaction, { prefix, after }): Listing<LockRow> => {
    const items: LockRow[] = [];
    for (let key; (key = transaction.nextKey(prefixes.lock, after)) !== undefined;) {
      const { value: length, end } = numberAt(key, prefixes.lock.length);
      const [lock, requests] = [key.slice(end, end + length), key.slice(0, end + length + 1)];
      transaction.spend(length);
      const [holder, ...waiters] = lock.startsWith(prefix) ? liveIn(transaction, requests) : [];
      const listed = { waiters: waiters.slice(0, listedWaitersMax), waiterCount: waiters.length };
      if (holder !== undefined) items.push({ name: lock, holder, ...listed });
      after = endOf(requests);
      if (items.length === pageItemsMax || transaction.isSpent) return { items, after };
    }
    return { items };
  },
);

export function jobRow(job: Job): JobRow {
  const { id, name, state, timestamp, processedOn, finishedOn, failedReason } = job;
  const attemptsMade = job.attemptsMade ?? 0;
  const dueOn = state === 'delayed' ? numberAt(job.position, 0).value : undefined;
  return { id, name, state, attemptsMade, timestamp, dueOn, processedOn, finishedOn, failedReason };
}

function isFinished(state: JobState): boolean {
  return state === 'completed' || state === 'failed';
}

function preview(whole: string): string {
  if (whole.length <= previewLengthMax) return whole;
  return `${whole.slice(0, previewLengthMax).toWellFormed()}…`;
}

/** Expired requests stay in the store until a command removes them. */
function liveIn(transaction: Transaction, prefix: string): LockRequestRow[] {
  const live: LockRequestRow[] = [];
  for (let key; (key = transaction.nextKey(prefix, key)) !== undefined;) {
    transaction.spend();
    const leaseLeftMs = leftMs(transaction, key, transaction.record<Expiring>(key) ?? {});
    if (leaseLeftMs > 0) live.push({ fence: numberAt(key, prefix.length).value, leaseLeftMs });
  }
  return live;
}
