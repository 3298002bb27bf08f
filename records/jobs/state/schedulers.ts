/** Creating, advancing and removing job schedulers. */
import type { Checked } from '../../core/checks.js';
import { flag, milliseconds, name, optional, shape, text, wellFormed } from '../../core/checks.js';
import type { Job } from './job-record.js';
import { sortable } from '../../core/store-keys.js';
import { schedulerIdBytesMax, skippedSlotsMax } from '../../core/limits.js';
import { createJob, priority } from './new-job.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { eraseJob } from './removal.js';
import type { Scheduler, SchedulerSettings } from './scheduler-record.js';
import { iterationId, schedulerOf, schedulerSettings } from './scheduler-record.js';
import { secondVersion } from '../../core/versions.js';

/** The next job, as BullMQ has prepared it. With `every`, the machine chooses its time. */
const iteration = shape({
  timeMs: optional(milliseconds),
  options: text(),
  priority: optional(priority),
  lifo: flag,
});

type Iteration = Checked<typeof iteration>;

/** The first time after `nowMs` in the phase `offsetMs`. */
function slotAfter(nowMs: number, everyMs: number, offsetMs: number): number {
  const slotMs = nowMs - (nowMs % everyMs) + offsetMs;
  return slotMs > nowMs ? slotMs : slotMs + everyMs;
}

/** A new interval starts at once, unless a start date or an offset says otherwise. */
function firstTimeMs(
  { startDate, offset }: SchedulerSettings,
  everyMs: number,
  nowMs: number,
): number {
  if (startDate !== undefined) return Math.max(startDate, nowMs);
  return offset ? slotAfter(nowMs, everyMs, offset) : nowMs;
}

/** Missed intervals are skipped. */
function followingTimeMs({ nextMs, offsetMs }: Scheduler, everyMs: number, nowMs: number): number {
  return nextMs + everyMs >= nowMs ? nextMs + everyMs : slotAfter(nowMs, everyMs, offsetMs);
}

/** Skips the times that have a job, such as the promoted jobs of an earlier scheduler with this ID. */
function freeTimeMs(queue: Queue, id: string, fromMs: number, everyMs: number): number {
  const skipsMax = queue.transaction.version >= secondVersion ? skippedSlotsMax : 1;
  for (let skips = 0; skips <= skipsMax; skips += 1) {
    const timeMs = fromMs + skips * everyMs;
    if (queue.find(iterationId(id, timeMs)) === undefined) return timeMs;
  }
  throw new Refusal('slotsBusy');
}

function unindex(queue: Queue, id: string): void {
  const before = schedulerOf(queue, id);
  if (before !== undefined)
    queue.transaction.delete(queue.key('schedulersByTime', sortable(before.nextMs) + id));
}

function store(queue: Queue, id: string, scheduler: Scheduler): void {
  const { settings, nextMs, iterations, offsetMs } = scheduler;
  const record: Scheduler = { settings, nextMs, iterations, offsetMs };
  const bytes = 200 + settings.data.length + settings.options.length;
  queue.change();
  unindex(queue, id);
  queue.transaction.putRecord(queue.key('scheduler', id), record, bytes);
  const entry = JSON.stringify([id, nextMs]);
  queue.transaction.putText(queue.key('schedulersByTime', sortable(nextMs) + id), entry);
}

function addIteration(
  queue: Queue,
  id: string,
  { settings, nextMs }: Scheduler,
  { options, priority, lifo }: Iteration,
  nowMs: number,
): Job {
  const { name, data } = settings;
  const delay = Math.max(0, nextMs - nowMs);
  queue.change().jobId += 1;
  const job = { name, data, options, priority, lifo, delay, timestamp: nowMs, scheduler: id };
  return createJob(queue, iterationId(id, nextMs), job);
}

/** Removes the scheduler's job if that has not started, and returns it. */
function withdraw(queue: Queue, id: string, { nextMs }: Scheduler): Job | undefined {
  const job = queue.find(iterationId(id, nextMs));
  if (job === undefined || !['delayed', 'waiting', 'prioritized'].includes(job.state))
    return undefined;
  // As in BullMQ, a job that became due during a pause still runs.
  if (job.state === 'waiting' && queue.isPaused) return undefined;
  eraseJob({ queue, job });
  return job;
}

export const upsertScheduler = queueOperation(
  {
    id: wellFormed(schedulerIdBytesMax),
    settings: schedulerSettings,
    next: iteration,
    nowMs: milliseconds,
  },
  (queue, { id, settings, next, nowMs }): { id: string; delay: number } => {
    queue.checkCapacity();
    const before = schedulerOf(queue, id);
    const isWithdrawn = before !== undefined && withdraw(queue, id, before) !== undefined;
    const { every } = settings;
    let nextMs = next.timeMs ?? nowMs;
    if (every !== undefined) {
      // An application that upserts at every start must not shift its interval.
      if (before?.settings.every !== every) nextMs = firstTimeMs(settings, every, nowMs);
      else if (isWithdrawn) nextMs = before.nextMs;
      else {
        // A scheduler that has fallen behind resumes in its new phase.
        const offsetMs =
          queue.transaction.version >= secondVersion ? (settings.offset ?? 0) : before.offsetMs;
        nextMs = followingTimeMs({ ...before, offsetMs }, every, nowMs);
      }
    }
    if (every !== undefined) nextMs = freeTimeMs(queue, id, nextMs, every);
    const taken = queue.find(iterationId(id, nextMs));
    if (taken !== undefined) {
      if (!isWithdrawn) throw new Refusal('idCollision');
      eraseJob({ queue, job: taken });
    }
    const phaseMs = every === undefined ? 0 : nextMs % every;
    const offsetMs = settings.offset ?? (isWithdrawn ? before.offsetMs : phaseMs);
    const scheduler = { settings, nextMs, iterations: before?.iterations ?? 1, offsetMs };
    store(queue, id, scheduler);
    const job = addIteration(queue, id, scheduler, next, nowMs);
    return { id: job.id, delay: job.delay ?? 0 };
  },
);

/** Adds the job after `producer`. Returns null if that is not the scheduler's latest job, as after a retry. */
export const advanceScheduler = queueOperation(
  { id: name, producer: text(), next: iteration, nowMs: milliseconds },
  (queue, { id, producer, next, nowMs }): string | null => {
    const before = schedulerOf(queue, id);
    if (before === undefined || producer !== iterationId(id, before.nextMs)) return null;
    const { every } = before.settings;
    const nextMs =
      every === undefined ? (next.timeMs ?? nowMs) : followingTimeMs(before, every, nowMs);
    if (queue.find(iterationId(id, nextMs)) !== undefined) {
      queue.emit('duplicated', 'jobId', iterationId(id, nextMs));
      return null;
    }
    const scheduler = { ...before, nextMs, iterations: before.iterations + 1 };
    store(queue, id, scheduler);
    return addIteration(queue, id, scheduler, next, nowMs).id;
  },
);

export const removeScheduler = queueOperation({ id: name }, (queue, { id }): boolean => {
  const scheduler = schedulerOf(queue, id);
  if (scheduler === undefined) return false;
  const job = queue.find(iterationId(id, scheduler.nextMs));
  if (job?.state === 'delayed') {
    eraseJob({ queue, job });
    queue.emit('removed', 'jobId', job.id, 'prev', 'delayed');
  }
  unindex(queue, id);
  queue.transaction.delete(queue.key('scheduler', id));
  return true;
});

export const scheduler = queueOperation({ id: name }, (queue, { id }): Scheduler | null => {
  const found = schedulerOf(queue, id);
  queue.transaction.spend(
    (found?.settings.data.length ?? 0) + (found?.settings.options.length ?? 0),
  );
  return found ?? null;
});
