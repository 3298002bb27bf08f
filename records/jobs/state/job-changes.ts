/** Changes to jobs that need no lock. */
import { flag, integer, milliseconds, name, oneOf, optional, text } from '../../core/checks.js';
import { promote } from './claiming.js';
import { childRetried } from './flows.js';
import type { Job } from './job-record.js';
import type { JobState } from '../../core/store-keys.js';
import { numberAt, sortable } from '../../core/store-keys.js';
import { logRowsMax } from '../../core/limits.js';
import { jobData, priority } from './new-job.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { sixthVersion } from '../../core/versions.js';

const finishedState = oneOf('completed', 'failed');

function jobIn(queue: Queue, id: string, state: JobState): Job {
  const job = queue.job(id);
  if (job.state !== state) throw new Refusal('wrongState');
  return job;
}

export const updateData = queueOperation({ id: name, data: jobData }, (queue, { id, data }) => {
  const job = queue.job(id);
  queue.setData(job, data);
  queue.save(job);
});

export const updateProgress = queueOperation(
  { id: name, progress: text() },
  (queue, { id, progress }) => {
    const job = queue.job(id);
    job.progress = progress;
    queue.save(job);
    queue.emit('progress', 'jobId', id, 'data', progress);
  },
);

/** Returns the number of rows that remain, which exceeds `keep` if the command has spent its budget. */
function trimLog(queue: Queue, job: Job, keep: number): number {
  const { transaction } = queue;
  const prefix = queue.attachmentKey(job, 'logs');
  let rows = transaction.count(prefix);
  for (let key; rows > keep && (key = transaction.nextKey(prefix)) !== undefined;) {
    transaction.discard(key);
    rows -= 1;
    if (transaction.isSpent) break;
  }
  return rows;
}

export const addLog = queueOperation(
  { id: name, row: text(), keep: optional(integer(1)) },
  (queue, { id, row, keep = logRowsMax }): number => {
    const { transaction } = queue;
    const job = queue.job(id);
    queue.checkCapacity();
    const prefix = queue.attachmentKey(job, 'logs');
    const last = transaction.previousKey(prefix);
    const number = last === undefined ? 0 : numberAt(last, prefix.length).value + 1;
    queue.attach(job, prefix + sortable(number), row);
    return trimLog(queue, job, Math.min(keep, logRowsMax));
  },
);

export const clearLogs = queueOperation(
  { id: name, keep: integer() },
  (queue, { id, keep }): { isDone: boolean } => {
    const job = queue.find(id);
    return { isDone: job === undefined || trimLog(queue, job, keep) <= keep };
  },
);

export const changeDelay = queueOperation(
  { id: name, delay: milliseconds, nowMs: milliseconds },
  (queue, { id, delay, nowMs }) => queue.delay(jobIn(queue, id, 'delayed'), nowMs, delay),
);

export const changePriority = queueOperation(
  { id: name, priority, lifo: flag },
  (queue, { id, priority, lifo }) => {
    const job = queue.job(id);
    job.priority = priority;
    if (job.state !== 'waiting' && job.state !== 'prioritized') return queue.save(job);
    queue.place(job, priority ? 'prioritized' : 'waiting', priority, lifo);
  },
);

export const promoteOne = queueOperation({ id: name }, (queue, { id }) => {
  const job = queue.find(id);
  if (job?.state !== 'delayed') throw new Refusal('wrongState');
  promote(queue, job);
});

/** Earlier versions ignore the priority, as the bulk operations of BullMQ 6.9.0 did. */
function moveToWaiting(queue: Queue, job: Job): void {
  queue.emit('waiting', 'jobId', job.id, 'prev', job.state);
  if (queue.transaction.version >= sixthVersion) queue.enqueue(job);
  else queue.place(job, 'waiting');
  queue.transaction.spend();
}

export const promoteAll = queueOperation({}, (queue): { isDone: boolean } => {
  for (let job; (job = queue.first('delayed')) !== undefined;) {
    moveToWaiting(queue, job);
    if (queue.transaction.isSpent) return { isDone: false };
  }
  return { isDone: true };
});

function reopen(queue: Queue, job: Job): void {
  job.finishedOn = job.processedOn = undefined;
  if (job.state === 'failed') job.failedReason = undefined;
  else job.returnValue = undefined;
  childRetried({ queue, job });
}

export const retryFinished = queueOperation(
  { id: name, state: finishedState, lifo: flag, resetsMade: flag, resetsStarted: flag },
  (queue, { id, state, lifo, resetsMade, resetsStarted }) => {
    const job = jobIn(queue, id, state);
    if (resetsMade) job.attemptsMade = undefined;
    if (resetsStarted) job.attemptsStarted = undefined;
    reopen(queue, job);
    queue.enqueue(job, lifo);
    queue.emit('waiting', 'jobId', id, 'prev', state);
  },
);

export const retryAllFinished = queueOperation(
  { state: finishedState, beforeMs: milliseconds },
  (queue, { state, beforeMs }): { isDone: boolean } => {
    for (let job; (job = queue.first(state)) !== undefined && (job.finishedOn ?? 0) <= beforeMs;) {
      reopen(queue, job);
      moveToWaiting(queue, job);
      if (queue.transaction.isSpent) return { isDone: false };
    }
    return { isDone: true };
  },
);
