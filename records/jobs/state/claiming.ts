/** Handing jobs to workers: promotion of delayed jobs, rate and concurrency limits, locks, and stalls. */
import type { Checked } from '../../core/checks.js';
import { integer, list, milliseconds, name, optional, shape, text } from '../../core/checks.js';
import type { Job } from './job-record.js';
import { flowJobsMax, msMax } from '../../core/limits.js';
import type { NotYet } from '../../core/operation.js';
import { notYet } from '../../core/operation.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { schedulerOf } from './scheduler-record.js';
import { secondVersion } from '../../core/versions.js';

/** BullMQ's token for a caller that uses no lock. */
const noToken = '0';

/** Delayed jobs that a claim promotes even if the command has spent its budget. */
const promotionsMin = 2;

export const claimant = shape({
  token: name,
  name: optional(text()),
  lockMs: milliseconds,
  limiter: optional(shape({ max: integer(), duration: milliseconds })),
});

type Claimant = Checked<typeof claimant>;

/** A job, the wait for a rate limit, the time of the next delayed job, or none of them. */
export interface Claim {
  readonly claimed?: { readonly queue: string; readonly id: string };
  readonly limitMs?: number;
  readonly dueMs?: number;
}

export function promote(queue: Queue, job: Job): void {
  job.delay = undefined;
  queue.enqueue(job);
  queue.emit('waiting', 'jobId', job.id, 'prev', 'delayed');
  queue.transaction.spend();
}

export function promoteDue(queue: Queue, nowMs: number): void {
  for (let count = 0; count < promotionsMin || !queue.transaction.isSpent; count += 1) {
    const job = (queue.firstScore('delayed') ?? Infinity) <= nowMs && queue.first('delayed');
    if (!job) return;
    promote(queue, job);
  }
}

export function isMaxed(queue: Queue): boolean {
  const concurrency = queue.setting('concurrency');
  return concurrency !== undefined && queue.count('active') >= concurrency;
}

function isOpen(queue: Queue): boolean {
  return !queue.isPaused && !isMaxed(queue);
}

export function windowLeftMs({ record, transaction }: Queue): number {
  return Math.max(0, record.window.untilMs - transaction.steadyMs);
}

/** How long a limit of `max` jobs per window holds claims back. */
export function limitedMs(queue: Queue, max: number | undefined): number {
  return max !== undefined && queue.record.window.count >= max ? windowLeftMs(queue) : 0;
}

function countClaim(queue: Queue, durationMs: number): void {
  const { count, untilMs } = queue.record.window;
  queue.change().window =
    windowLeftMs(queue) > 0
      ? { count: count + 1, untilMs }
      : { count: 1, untilMs: queue.transaction.steadyMs + Math.min(Math.abs(durationMs), msMax) };
}

/** `nowMs` is the worker's time, like the times of delayed jobs. */
export function claimNext(queue: Queue, worker: Claimant, nowMs: number): Claim {
  promoteDue(queue, nowMs);
  const max = queue.setting('max') ?? worker.limiter?.max;
  const limitMs = limitedMs(queue, max);
  if (limitMs > 0) return { limitMs };
  if (!isOpen(queue)) return {};
  const job = queue.first('waiting') ?? queue.first('prioritized');
  if (job === undefined) return { dueMs: queue.firstScore('delayed') ?? 0 };
  // The worker fails such a job without running its handler.
  const isExempt = job.deferredFailure !== undefined && queue.transaction.version >= secondVersion;
  if (max !== undefined && !isExempt)
    countClaim(queue, Math.floor(queue.setting('duration') ?? worker.limiter?.duration ?? 0));
  const { token, lockMs } = worker;
  job.lock =
    token === noToken ? undefined : { token, untilMs: queue.transaction.leaseTimeMs + lockMs };
  job.processedOn = nowMs;
  job.processedBy = worker.name ?? job.processedBy;
  job.attemptsStarted = (job.attemptsStarted ?? 0) + 1;
  queue.place(job, 'active');
  queue.emit('active', 'jobId', job.id, 'prev', 'waiting');
  return { claimed: { queue: queue.name, id: job.id } };
}

export const claim = queueOperation(
  { worker: claimant, nowMs: milliseconds },
  (queue, { worker, nowMs }) => claimNext(queue, worker, nowMs),
);

/** Ends the wait of an idle worker: with 0 if it can claim a job, or with a next delayed time that it does not know. */
export const awaitJob = queueOperation(
  { knownDueMs: milliseconds },
  (queue, { knownDueMs }): { dueMs: number } | NotYet => {
    if (isOpen(queue) && (queue.has('waiting') || queue.has('prioritized'))) return { dueMs: 0 };
    const dueMs = queue.firstScore('delayed') ?? knownDueMs;
    return dueMs === knownDueMs ? notYet : { dueMs };
  },
);

/** The active job whose lock has this token. A worker that lost the lock changes nothing. */
export function heldJob(queue: Queue, id: string, token: string): Job {
  const job = queue.job(id);
  if (token !== noToken) {
    if (!queue.isLocked(job)) throw new Refusal('missingLock');
    if (job.lock?.token !== token) throw new Refusal('lockMismatch');
  }
  if (job.state !== 'active') throw new Refusal('wrongState');
  return job;
}

/** Returns the IDs whose lock is lost. */
export const extendLocks = queueOperation(
  { locks: list(shape({ id: text(), token: text() }), flowJobsMax), lockMs: milliseconds },
  (queue, { locks, lockMs }): string[] =>
    locks.flatMap(({ id, token }) => {
      const job = queue.find(id);
      if (job === undefined || !queue.isLocked(job) || job.lock?.token !== token) return [id];
      job.lock = { token, untilMs: queue.transaction.leaseTimeMs + lockMs };
      queue.save(job);
      return [];
    }),
);

/** Returns active jobs whose lock has expired to the front of the queue. */
export const recoverStalled = queueOperation(
  { stallsMax: integer() },
  (queue, { stallsMax }): { ids: string[]; isDone: boolean } => {
    const { transaction } = queue;
    const prefix = queue.key('active');
    const ids: string[] = [];
    for (let key; (key = transaction.previousKey(prefix, key)) !== undefined;) {
      const job = queue.jobAt(key);
      if (queue.isLocked(job)) continue;
      job.stalls = (job.stalls ?? 0) + 1;
      const isScheduled = job.scheduler !== undefined && schedulerOf(queue, job.scheduler);
      if (job.stalls > stallsMax && !isScheduled)
        job.deferredFailure = 'job stalled more than allowable limit';
      queue.place(job, 'waiting', 0, true);
      queue.emit('waiting', 'jobId', job.id, 'prev', 'active');
      queue.emit('stalled', 'jobId', job.id);
      ids.push(job.id);
      transaction.spend();
      if (transaction.isSpent) return { ids, isDone: false };
    }
    return { ids, isDone: true };
  },
);
