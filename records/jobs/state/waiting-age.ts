/**
 * Estimates how long the oldest job of a queue has been due. It only reads, and is no part of `apply`.
 *
 * The state does not record when a job became due, so that is derived from its record:
 *
 * | job                                 | due                                             |
 * | ----------------------------------- | ----------------------------------------------- |
 * | not started                         | at its timestamp plus the delay in its options  |
 * | not started, of a scheduler         | at the time in its ID                           |
 * | started before                      | at the start of that attempt plus its backoff   |
 * | delayed, and not promoted in time   | at its time in the index                        |
 *
 * The result is too high by whatever has left no trace: the duration of the last attempt, a custom backoff, a changed
 * delay, the wait of a parent for its children, and the time before a manual retry.
 */
import type { Job } from './job-record.js';
import { recordBytesOf } from './job-record.js';
import { numberAt } from '../../core/store-keys.js';
import type { Queue } from './queue.js';

/** The priorities of a queue that are examined besides that of its next job. The least urgent ones wait longest. */
export const examinedPrioritiesMax = 8;

/** In a position, it follows the score if the job was placed first among its equals; see `Queue.place`. */
const frontMark = '-';

/** Sorts after `frontMark`, and before every digit. */
const afterFrontMark = '.';

/** 0 if no job is due. */
export function oldestWaitMs(queue: Queue): number {
  // Only a claim promotes a delayed job, so it stays delayed for as long as no worker is free.
  let sinceMs = queue.firstScore('delayed') ?? Infinity;
  for (const key of new Set(candidateKeys(queue))) {
    if (key === undefined) continue;
    const job = queue.jobAt(key);
    queue.transaction.spend(recordBytesOf(job));
    sinceMs = Math.min(sinceMs, dueMsOf(job));
  }
  return Math.max(0, queue.transaction.timeMs - sinceMs);
}

/**
 * Among jobs of equal priority, those placed at the front come newest first, and the others follow oldest first. So the
 * earliest arrivals are at the border between the two. The next job is a candidate too, since it may be a stalled one.
 */
function* candidateKeys(queue: Queue): Generator<string | undefined> {
  const { transaction } = queue;
  for (const index of [queue.key('waiting'), queue.key('prioritized')]) {
    yield transaction.nextKey(index);
    let last = transaction.previousKey(index);
    for (let count = 0; last !== undefined && count < examinedPrioritiesMax; count += 1) {
      const equals = last.slice(0, numberAt(last, index.length).end);
      yield transaction.previousKey(equals, equals + afterFrontMark);
      yield transaction.nextKey(equals, equals + afterFrontMark);
      last = transaction.previousKey(index, equals);
    }
  }
}

function dueMsOf(job: Job): number {
  const { id, timestamp, processedOn, attemptsMade = 0 } = job;
  const { delay, backoff } = optionsOf(job);
  if (processedOn !== undefined) {
    // A job returns from a backoff at the back. At the front, it has stalled or was given back.
    const hasBackedOff = attemptsMade > 0 && !job.position.includes(frontMark);
    return processedOn + (hasBackedOff ? backoffMs(backoff, attemptsMade) : 0);
  }
  if (job.scheduler === undefined) return timestamp + duration(delay);
  return Math.max(timestamp, duration(Number(id.slice(id.lastIndexOf(':') + 1))));
}

/** The machine stores options unchecked. */
function optionsOf({ options }: Job): { readonly delay?: unknown; readonly backoff?: unknown } {
  try {
    return Object(JSON.parse(options)) as object;
  } catch {
    return {};
  }
}

/** BullMQ's built-in strategies, without their jitter, which only shortens them. */
function backoffMs(backoff: unknown, attemptsMade: number): number {
  const { type, delay } = Object(backoff) as { readonly type?: unknown; readonly delay?: unknown };
  if (type === 'exponential') return duration(duration(delay) * 2 ** (attemptsMade - 1));
  return duration(type === 'fixed' ? delay : backoff);
}

function duration(given: unknown): number {
  return typeof given === 'number' && given > 0 ? Math.ceil(given) : 0;
}
