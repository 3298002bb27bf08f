/** How an attempt ends. Each operation needs the job's lock, and most can claim the worker's next job. */
import { endDeduplication } from './adding.js';
import type { Checked } from '../../core/checks.js';
import {
  flag,
  integer,
  milliseconds,
  name,
  oneOf,
  optional,
  shape,
  text,
} from '../../core/checks.js';
import type { Claim } from './claiming.js';
import { claimant, claimNext, heldJob, promoteDue, windowLeftMs } from './claiming.js';
import type { Located } from './flows.js';
import { childCompleted, childFailed, hasChildren, isListed, parentOf } from './flows.js';
import { releaseAfterRemoval, unlistChild } from './flows.js';
import type { Job } from './job-record.js';
import { resultBytesMax } from '../../core/limits.js';
import { countFinished } from './metrics.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { eraseJob } from './removal.js';

/** Old jobs that finishing one removes even if the command has spent its budget, so that their number converges. */
const removalsMin = 2;

const held = { id: name, token: name, nowMs: milliseconds };

const failure = optional(shape({ reason: optional(text()), stacktrace: optional(text()) }));

/** Which finished jobs remain. `limit` bounds the removals by age. */
const retention = shape({
  count: optional(integer()),
  ageMs: optional(milliseconds),
  limit: optional(integer(1)),
});

function recordFailure(job: Job, given: Checked<typeof failure>): void {
  job.failedReason = given?.reason ?? job.failedReason;
  job.stacktrace = given?.stacktrace ?? job.stacktrace;
}

function countAttempt(job: Job): number {
  return (job.attemptsMade = (job.attemptsMade ?? 0) + 1);
}

/** A failed child that is not kept must not hold its parent back. Its deduplication ID lasts until the TTL ends. */
function dropFinished(child: Located): void {
  const parent = parentOf(child);
  eraseJob(child);
  if (parent !== undefined && unlistChild(parent, 'unprocessed', child))
    releaseAfterRemoval(parent);
}

function applyRetention(
  queue: Queue,
  state: 'completed' | 'failed',
  { count, ageMs, limit = Infinity }: Checked<typeof retention>,
  nowMs: number,
): void {
  const excess = count === undefined ? 0 : queue.count(state) - count;
  for (let removed = 0; removed < removalsMin || !queue.transaction.isSpent; removed += 1) {
    const isOld = ageMs !== undefined && (queue.firstScore(state) ?? Infinity) <= nowMs - ageMs;
    const job = (removed < excess || (isOld && removed < limit)) && queue.first(state);
    if (!job) return;
    dropFinished({ queue, job });
  }
}

export const finish = queueOperation(
  {
    ...held,
    state: oneOf('completed', 'failed'),
    returnValue: optional(text(resultBytesMax)),
    failure,
    attempts: optional(integer()),
    keep: retention,
    metricPoints: optional(integer(1)),
    next: optional(claimant),
  },
  (queue, request): Claim => {
    const { id, state, keep, nowMs } = request;
    const located = { queue, job: queue.job(id) };
    if (state === 'completed') {
      if (hasChildren(located, 'unprocessed')) throw new Refusal('pendingChildren');
      if (hasChildren(located, 'failed')) throw new Refusal('failedChildren');
    }
    const job = heldJob(queue, id, request.token);
    const attemptsMade = countAttempt(job);
    recordFailure(job, request.failure);
    job.returnValue = state === 'completed' ? (request.returnValue ?? 'null') : job.returnValue;
    job.finishedOn = nowMs;
    if (state === 'failed') job.deferredFailure = undefined;
    endDeduplication(queue, job, nowMs);
    (state === 'completed' ? childCompleted : childFailed)(located, nowMs);
    if (keep.count === 0) {
      dropFinished(located);
    } else {
      queue.place(job, state, nowMs);
      applyRetention(queue, state, keep, nowMs);
    }
    if (state === 'completed') {
      queue.emit(state, 'jobId', id, 'returnvalue', job.returnValue ?? 'null', 'prev', 'active');
    } else {
      queue.emit(state, 'jobId', id, 'failedReason', job.failedReason ?? '', 'prev', 'active');
      if (attemptsMade >= (request.attempts ?? 0))
        queue.emit('retries-exhausted', 'jobId', id, 'attemptsMade', String(attemptsMade));
    }
    if (request.metricPoints) countFinished(queue, state, request.metricPoints, nowMs);
    const next = request.next === undefined ? {} : claimNext(queue, request.next, nowMs);
    const isBusy = next.claimed || next.dueMs || next.limitMs;
    if (!isBusy && !queue.has('waiting') && !queue.has('active') && !queue.has('prioritized'))
      queue.emit('drained');
    return next;
  },
);

export const postpone = queueOperation(
  { ...held, delay: milliseconds, isAttempt: flag, failure, next: optional(claimant) },
  (queue, { id, token, nowMs, delay, isAttempt, failure, next }): Claim => {
    const job = heldJob(queue, id, token);
    if (isAttempt) countAttempt(job);
    recordFailure(job, failure);
    queue.delay(job, nowMs, delay);
    return next === undefined ? {} : claimNext(queue, next, nowMs);
  },
);

/** A failed attempt without a backoff. */
export const retry = queueOperation(
  { ...held, lifo: flag, failure },
  (queue, { id, token, nowMs, lifo, failure }): void => {
    const job = heldJob(queue, id, token);
    promoteDue(queue, nowMs);
    countAttempt(job);
    recordFailure(job, failure);
    queue.enqueue(job, lifo);
    queue.emit('waiting', 'jobId', id, 'prev', 'active');
  },
);

/** Returns a job to the front without counting an attempt. The result is the rest of the rate limit window. */
export const giveBack = queueOperation(
  { id: name, token: name },
  (queue, { id, token }): number => {
    const job = heldJob(queue, id, token);
    queue.place(job, job.priority ? 'prioritized' : 'waiting', job.priority, true);
    queue.emit('waiting', 'jobId', id, 'prev', 'active');
    return windowLeftMs(queue);
  },
);

/** Returns false, and leaves the job active, if it has no unprocessed child, or `child` is not one. */
export const awaitChildren = queueOperation(
  { ...held, child: optional(text()) },
  (queue, { id, token, nowMs, child }): boolean => {
    const parent = { queue, job: queue.job(id) };
    if (hasChildren(parent, 'failed')) throw new Refusal('failedChildren');
    const mustWait =
      child === undefined
        ? hasChildren(parent, 'unprocessed')
        : isListed(parent, 'unprocessed', child);
    if (!mustWait) return false;
    queue.place(heldJob(queue, id, token), 'waiting-children', nowMs);
    queue.emit('waiting-children', 'jobId', id, 'prev', 'active');
    return true;
  },
);
