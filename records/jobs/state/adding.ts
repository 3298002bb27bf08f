/** Adding jobs: duplicate IDs, deduplication, and the link to a parent. */
import { flag, list, milliseconds, name, shape } from '../../core/checks.js';
import { deduplicationOf, releaseDeduplication, setDeduplication } from './deduplication.js';
import type { Located } from './flows.js';
import { listChild, parentOf, releaseIfDone } from './flows.js';
import type { Job } from './job-record.js';
import { flowJobsMax } from '../../core/limits.js';
import type { NewJob } from './new-job.js';
import { createJob, newJobFields } from './new-job.js';
import { jobsOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { removeJob } from './removal.js';
import { secondVersion } from '../../core/versions.js';

/**
 * Adds jobs atomically, parents before their children. Returns the ID of each, or of the job that it duplicates. With
 * `skipsOrphans`, the result for a job whose parent is missing is null.
 */
export const add = jobsOperation(
  {
    jobs: list(shape({ queue: name, ...newJobFields }), flowJobsMax),
    skipsOrphans: flag,
    nowMs: milliseconds,
  },
  (queues, { jobs, skipsOrphans, nowMs }): (string | null)[] => {
    const parents = new Map<Job, Located>();
    const ids = jobs.map((given) => {
      const queue = queues.get(given.queue);
      queue.checkCapacity();
      if (given.parent === undefined) return addOne(queue, given, undefined);
      const parentQueue = queues.get(given.parent.queue);
      const job = parentQueue.find(given.parent.id);
      if (job === undefined && skipsOrphans) return null;
      if (job === undefined)
        throw new Refusal('missingParent', parentQueue.jobKey(given.parent.id));
      const parent = { queue: parentQueue, job };
      parents.set(job, parent);
      return addOne(queue, given, parent);
    });
    // Only now, because a child that had already completed may be followed by others.
    for (const parent of parents.values())
      if (parent.queue.find(parent.job.id) === parent.job) releaseIfDone(parent, nowMs);
    return ids;
  },
);

function addOne(queue: Queue, given: NewJob, parent: Located | undefined): string {
  const generated = nextId(queue, given.id === undefined);
  const id = given.id ?? generated;
  const existing = given.id === undefined ? undefined : queue.find(id);
  if (existing !== undefined) {
    if (parent !== undefined) adopt(parent, { queue, job: existing }, given);
    queue.emit('duplicated', 'jobId', id);
    return id;
  }
  const retained = deduplicate(queue, id, given);
  if (retained !== undefined) return retained;
  // Deduplication may have replaced the parent itself.
  if (parent !== undefined && parent.queue.find(parent.job.id) === undefined)
    throw new Refusal('missingParent', parent.queue.jobKey(parent.job.id));
  const job = createJob(queue, id, given);
  if (parent !== undefined) listChild(parent, 'unprocessed', { queue, job });
  return id;
}

/** Every call of `add` takes a number. BullMQ rejects integers as custom IDs, but only if they are strings. */
function nextId(queue: Queue, mustBeFree: boolean): string {
  for (;;) {
    const id = String((queue.change().jobId += 1));
    if (!mustBeFree || queue.find(id) === undefined) return id;
  }
}

/** A job that exists already becomes a child of the parent. */
function adopt(parent: Located, child: Located, given: NewJob): void {
  const { queue, job } = child;
  if ((parentOf(child)?.job ?? parent.job) !== parent.job || parent.job === job)
    throw new Refusal('otherParent', parent.queue.jobKey(parent.job.id));
  if (job.state === 'completed') listChild(parent, 'processed', child, job.returnValue);
  else listChild(parent, 'unprocessed', child);
  job.parent = given.parent;
  queue.save(job);
}

/** Returns the ID of the job that makes this one unnecessary, if there is one. */
function deduplicate(queue: Queue, id: string, given: NewJob): string | undefined {
  if (given.deduplication === undefined) return undefined;
  const { id: key, ttl, extend, replace, reschedule, keepLastIfActive } = given.deduplication;
  const freshUntilMs = ttl && !keepLastIfActive ? queue.transaction.steadyMs + ttl : undefined;
  const entry = deduplicationOf(queue, key);
  const current = entry && queue.find(entry.jobId);
  const isVersion1 = queue.transaction.version < secondVersion;
  // Only the end of its job frees an ID without a TTL. If that job is gone, every later job would be dropped.
  const isStale = !isVersion1 && current === undefined && entry?.untilMs === undefined;
  if (entry === undefined || isStale) {
    setDeduplication(queue, key, { jobId: id, untilMs: freshUntilMs });
    return undefined;
  }
  const report = (kept: string, dropped: string): void =>
    queue.emit('deduplicated', 'jobId', kept, 'deduplicationId', key, 'deduplicatedJobId', dropped);
  const untilMs = keepLastIfActive || (extend && ttl) ? freshUntilMs : entry.untilMs;
  if (replace && current?.state === 'delayed') {
    removeJob({ queue, job: current });
    report(id, current.id);
    // A replacement without a TTL does not inherit one.
    setDeduplication(queue, key, { jobId: id, untilMs: ttl || isVersion1 ? untilMs : undefined });
    return undefined;
  }
  if (keepLastIfActive && current?.state === 'active') {
    queue.attach(current, queue.attachmentKey(current, 'successor'), { ...given, id });
    setDeduplication(queue, key, { jobId: entry.jobId });
  } else if (replace) {
    // BullMQ reports no event for a job that was too late to replace the other.
    return entry.jobId;
  } else if (extend && (ttl || isVersion1)) {
    setDeduplication(queue, key, { ...entry, untilMs });
  }
  report(entry.jobId, id);
  if (reschedule && current?.state === 'delayed')
    queue.delay(current, given.timestamp, given.delay ?? 0);
  return entry.jobId;
}

/** A job has finished. Frees its deduplication ID unless that has a TTL, and adds the job that was kept for this moment. */
export function endDeduplication(queue: Queue, job: Job, nowMs: number): void {
  const key = job.deduplicationId;
  if (key === undefined) return;
  if (deduplicationOf(queue, key)?.untilMs === undefined) releaseDeduplication(queue, job);
  const successorKey = queue.attachmentKey(job, 'successor');
  const successor = queue.transaction.text(successorKey);
  if (successor === undefined) return;
  queue.transaction.discard(successorKey);
  const next = JSON.parse(successor) as NewJob;
  const isFree = next.id !== undefined && queue.find(next.id) === undefined;
  const generated = nextId(queue, !isFree);
  const id = isFree ? next.id : generated;
  createJob(queue, id, { ...next, timestamp: nowMs });
  setDeduplication(queue, key, { jobId: id });
}
