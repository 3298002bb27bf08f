/**
 * Counts the jobs and locks of a store. It pauses between slices, so commands are applied meanwhile, and the figures of
 * a large store are not all from the same instant.
 */
import type { JobSummary, LockSummary, QueueSummary } from '../../proto/job-summary.js';
import { listedLocksMax, listedQueuesMax } from '../../proto/job-summary.js';
import type { Expiring } from '../core/expiry.js';
import { leftMs } from '../core/expiry.js';
import { jobStates, numberAt, prefixes } from '../core/store-keys.js';
import { keysMax } from '../core/limits.js';
import { Queues } from '../jobs/state/queue.js';
import type { Transaction } from '../core/transaction.js';
import { oldestWaitMs } from '../jobs/state/waiting-age.js';

/** The queues or lock requests that are read without a pause. Large job records end a slice earlier. */
export const sliceKeysMax = 50;

export interface SummarySource {
  /** A new read of the store. Throws once the store is closed. */
  readonly reading: () => Transaction;
  readonly pause: () => Promise<void>;
}

export async function summarize(source: SummarySource): Promise<JobSummary> {
  const queues = await summarizeQueues(source);
  const locks = await summarizeLocks(source);
  const transaction = source.reading();
  const applicationKeys = transaction.count(prefixes.key);
  const usage = { keys: transaction.keyCount, keysMax };
  return { ...usage, ...(applicationKeys > 0 && { applicationKeys }), ...queues, ...locks };
}

async function summarizeQueues(
  source: SummarySource,
): Promise<Pick<JobSummary, 'queues' | 'otherQueues'>> {
  const counts: Record<string, number> = Object.fromEntries(jobStates.map((state) => [state, 0]));
  const otherQueues = { count: 0, counts, oldestWaitMs: 0 };
  const busiest = new Ranking(listedQueuesMax, busiestFirst, ({ summary }) => {
    otherQueues.count += 1;
    otherQueues.oldestWaitMs = Math.max(otherQueues.oldestWaitMs, summary.oldestWaitMs);
    for (const state of jobStates)
      counts[state] = (counts[state] ?? 0) + (summary.counts[state] ?? 0);
  });
  await scan(source, prefixes.queueByName, (transaction, key) =>
    busiest.add(rankedQueue(transaction, key.slice(prefixes.queueByName.length))),
  );
  const queues = busiest.items.map(({ summary }) => summary);
  return { queues: queues.toSorted((a, b) => (a.name < b.name ? -1 : 1)), otherQueues };
}

interface RankedQueue {
  readonly summary: QueueSummary;
  readonly unfinished: number;
  readonly finished: number;
}

function busiestFirst(a: RankedQueue, b: RankedQueue): number {
  return b.unfinished - a.unfinished || b.finished - a.finished;
}

function rankedQueue(transaction: Transaction, name: string): RankedQueue {
  const summary = queueSummary(transaction, name);
  const { completed = 0, failed = 0, ...others } = summary.counts;
  const unfinished = Object.values(others).reduce((sum, count) => sum + count, 0);
  return { summary, unfinished, finished: completed + failed };
}

export function queueSummary(transaction: Transaction, name: string): QueueSummary {
  const queue = new Queues(transaction).get(name);
  const counts = Object.fromEntries(jobStates.map((state) => [state, queue.count(state)]));
  const hasDue = counts['waiting'] || counts['prioritized'] || counts['delayed'];
  return { name, paused: queue.isPaused, counts, oldestWaitMs: hasDue ? oldestWaitMs(queue) : 0 };
}

/** The requests of a lock are adjacent, and the first live one holds it. Expired ones stay until a command removes them. */
async function summarizeLocks(
  source: SummarySource,
): Promise<Pick<JobSummary, 'locks' | 'otherLocks'>> {
  const otherLocks = { count: 0, waiters: 0 };
  const mostWaitersFirst = (a: LockSummary, b: LockSummary): number => b.waiters - a.waiters;
  const contended = new Ranking(listedLocksMax, mostWaitersFirst, ({ waiters }) => {
    otherLocks.count += 1;
    otherLocks.waiters += waiters;
  });
  let current: { name: string; waiters: number; leaseLeftMs: number } | undefined;
  await scan(source, prefixes.lock, (transaction, key) => {
    const leaseLeftMs = leftMs(transaction, key, transaction.record<Expiring>(key) ?? {});
    if (leaseLeftMs === 0) return;
    const { value: length, end } = numberAt(key, prefixes.lock.length);
    const name = key.slice(end, end + length);
    if (current?.name === name) {
      current.waiters += 1;
    } else {
      if (current !== undefined) contended.add(current);
      current = { name, waiters: 0, leaseLeftMs };
    }
  });
  if (current !== undefined) contended.add(current);
  return { locks: contended.items, otherLocks };
}

async function scan(
  { reading, pause }: SummarySource,
  prefix: string,
  visit: (transaction: Transaction, key: string) => void,
): Promise<void> {
  for (let key: string | undefined; ; await pause()) {
    const transaction = reading();
    for (let count = 0; count < sliceKeysMax && !transaction.isSpent; count += 1) {
      key = transaction.nextKey(prefix, key);
      if (key === undefined) return;
      visit(transaction, key);
    }
  }
}

/** Keeps the first `itemsMax` items of an order, and passes on the others. Among equals, the earlier one is kept. */
class Ranking<Item> {
  readonly items: Item[] = [];
  readonly #itemsMax: number;
  readonly #compare: (a: Item, b: Item) => number;
  readonly #onDropped: (item: Item) => void;

  constructor(
    itemsMax: number,
    compare: (a: Item, b: Item) => number,
    onDropped: (item: Item) => void,
  ) {
    this.#itemsMax = itemsMax;
    this.#compare = compare;
    this.#onDropped = onDropped;
  }

  add(item: Item): void {
    const ahead = this.items.findLastIndex((other) => this.#compare(other, item) <= 0);
    this.items.splice(ahead + 1, 0, item);
    for (const dropped of this.items.splice(this.#itemsMax)) this.#onDropped(dropped);
  }
}
