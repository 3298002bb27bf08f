/** A job scheduler. It has one pending job, and a worker that claims it adds the next. */
import type { Checked } from '../../core/checks.js';
import { integer, milliseconds, optional, shape, text } from '../../core/checks.js';
import type { Job } from './job-record.js';
import { jobData } from './new-job.js';
import type { Queue } from './queue.js';

export const schedulerSettings = shape({
  name: text(),
  /** The template of its jobs. */
  data: jobData,
  options: text(),
  /** BullMQ evaluates a pattern in the caller's process. */
  pattern: optional(text()),
  tz: optional(text()),
  every: optional(integer(1)),
  offset: optional(milliseconds),
  startDate: optional(milliseconds),
  endDate: optional(milliseconds),
  limit: optional(integer()),
});

export type SchedulerSettings = Checked<typeof schedulerSettings>;

export interface Scheduler {
  readonly settings: SchedulerSettings;
  /** The time of its latest job. */
  readonly nextMs: number;
  readonly iterations: number;
  /** With `every`, the phase to which it returns after it has fallen behind. */
  readonly offsetMs: number;
}

export function schedulerOf(queue: Queue, id: string): Scheduler | undefined {
  return queue.transaction.record<Scheduler>(queue.key('scheduler', id));
}

/** The ID that BullMQ expects. */
export function iterationId(scheduler: string, timeMs: number): string {
  return `repeat:${scheduler}:${timeMs}`;
}

/** Removing such a job would end its scheduler. A finished one is the last of a scheduler that has ended. */
export function isNextIteration(queue: Queue, { id, scheduler, finishedOn }: Job): boolean {
  if (scheduler === undefined || finishedOn !== undefined) return false;
  const nextMs = schedulerOf(queue, scheduler)?.nextMs;
  return nextMs !== undefined && id === iterationId(scheduler, nextMs);
}
