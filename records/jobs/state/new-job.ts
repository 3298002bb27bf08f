/** A job as a producer describes it, and its first record. */
import type { Checked } from '../../core/checks.js';
import {
  flag,
  integer,
  milliseconds,
  name,
  optional,
  shape,
  text,
  wellFormed,
} from '../../core/checks.js';
import type { Job } from './job-record.js';
import { copyOfJob, parentReference } from './job-record.js';
import { dataBytesMax } from '../../core/limits.js';
import type { Queue } from './queue.js';

export const jobData = wellFormed(dataBytesMax);

/** The range that BullMQ documents. */
export const priority = integer(0, 2 ** 21);

export const newJobFields = {
  /** Absent if the queue generates it. */
  id: optional(name),
  name: text(),
  data: jobData,
  options: text(),
  timestamp: milliseconds,
  delay: optional(milliseconds),
  priority: optional(priority),
  lifo: flag,
  /** The job is the parent in a flow, and waits for its children. */
  hasChildren: flag,
  parent: optional(parentReference),
  scheduler: optional(name),
  deduplication: optional(
    shape({
      id: name,
      ttl: optional(milliseconds),
      extend: flag,
      replace: flag,
      reschedule: flag,
      keepLastIfActive: flag,
    }),
  ),
};

export const newJob = shape(newJobFields);

export type NewJob = Checked<typeof newJob>;

/** Stores a job under an ID that is not in use. */
export function createJob(queue: Queue, id: string, given: NewJob): Job {
  const { name, data, options, timestamp, delay, priority, parent, scheduler } = given;
  const job = copyOfJob({
    id,
    number: (queue.change().sequence += 1),
    name,
    options,
    timestamp,
    delay,
    priority,
    parent,
    scheduler,
    deduplicationId: given.deduplication?.id,
  });
  queue.setData(job, data);
  queue.emit('added', 'jobId', id, 'name', name);
  if (given.hasChildren) {
    queue.place(job, 'waiting-children', timestamp);
    queue.emit('waiting-children', 'jobId', id);
  } else if (delay) {
    queue.delay(job, timestamp, delay);
  } else {
    queue.enqueue(job, given.lifo);
    queue.emit('waiting', 'jobId', id);
  }
  return job;
}
