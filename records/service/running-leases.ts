/**
 * Whether any lease is running. The log counts the whole time between two terms' commands as an outage, so a replica
 * writes a command every second until the last lease has ended. An election then prolongs a lease by about that much.
 */
import { prefixes } from '../core/store-keys.js';
import type { Queue } from '../jobs/state/queue.js';
import { Queues } from '../jobs/state/queue.js';
import type { Transaction } from '../core/transaction.js';

export class RunningLeases {
  /** The queues that may have a locked job. Undefined if all may. */
  #queues: Set<string> | undefined;

  /** Every claim changes its queue. The topics of locks look like empty queues, and are dropped with those. */
  changed(topics: Iterable<string>): void {
    for (const topic of topics) this.#queues?.add(topic);
  }

  /** After the store was replaced. */
  reset(): void {
    this.#queues = undefined;
  }

  /** A command sweeps expired locks, so the transaction must have the time of the last one. */
  existIn(transaction: Transaction): boolean {
    const names = (this.#queues ??= new Set(queueNamesIn(transaction)));
    for (const name of names)
      if (!hasLockedJob(new Queues(transaction).get(name))) names.delete(name);
    return names.size > 0 || transaction.nextKey(prefixes.lock) !== undefined;
  }
}

function* queueNamesIn(transaction: Transaction): Generator<string> {
  const prefix = prefixes.queueByName;
  for (let key; (key = transaction.nextKey(prefix, key)) !== undefined;)
    yield key.slice(prefix.length);
}

/** The job that was claimed last is the most likely to be locked. */
function hasLockedJob(queue: Queue): boolean {
  const prefix = queue.key('active');
  for (let key; (key = queue.transaction.previousKey(prefix, key)) !== undefined;)
    if (queue.isLocked(queue.jobAt(key))) return true;
  return false;
}
