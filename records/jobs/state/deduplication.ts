/** Deduplication IDs. One names a job until that job finishes, or for a fixed time. */
import { name, optional } from '../../core/checks.js';
import type { Expiring } from '../../core/expiry.js';
import { deleteExpiring, liveRecord, putExpiring } from '../../core/expiry.js';
import type { Job } from './job-record.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';

export interface Deduplication extends Expiring {
  readonly jobId: string;
}

export function deduplicationOf(queue: Queue, id: string): Deduplication | undefined {
  return liveRecord<Deduplication>(queue.transaction, queue.key('deduplication', id));
}

export function setDeduplication(queue: Queue, id: string, entry: Deduplication): void {
  const record: Deduplication = { jobId: entry.jobId, untilMs: entry.untilMs };
  queue.change();
  putExpiring(queue.transaction, queue.key('deduplication', id), record);
}

/** Frees the deduplication ID of a job, unless it has passed to another. */
export function releaseDeduplication(queue: Queue, { id, deduplicationId }: Job): void {
  if (deduplicationId !== undefined && deduplicationOf(queue, deduplicationId)?.jobId === id)
    deleteExpiring(queue.transaction, queue.key('deduplication', deduplicationId));
}

export const deduplicatedJob = queueOperation(
  { id: name },
  (queue, { id }) => deduplicationOf(queue, id)?.jobId ?? null,
);

export const removeDeduplication = queueOperation(
  { id: name, jobId: optional(name) },
  (queue, { id, jobId }): boolean => {
    const entry = deduplicationOf(queue, id);
    if (entry === undefined || (jobId ?? entry.jobId) !== entry.jobId) return false;
    deleteExpiring(queue.transaction, queue.key('deduplication', id));
    return true;
  },
);
