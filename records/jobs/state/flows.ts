/**
 * Parents and children. A parent lists each child under one outcome: unprocessed, processed, ignored or failed. It
 * leaves `waiting-children` when no child is unprocessed, or earlier if a failed child asks for that.
 */
import type { Job } from './job-record.js';
import type { Attachment } from '../../core/store-keys.js';
import { childHash, sortable } from '../../core/store-keys.js';
import type { Queue } from './queue.js';
import { secondVersion } from '../../core/versions.js';

export type ChildOutcome = Exclude<Attachment, 'logs' | 'successor'>;

export const childOutcomes: readonly ChildOutcome[] = [
  'processed',
  'ignored',
  'failed',
  'unprocessed',
];

export interface Located {
  readonly queue: Queue;
  readonly job: Job;
}

/** How a parent lists a child. The value is its result or its failure reason. */
export type ChildEntry = readonly [queue: string, id: string, value?: string];

/** Undefined if the job has no parent, or the parent was removed. */
export function parentOf({ queue, job }: Located): Located | undefined {
  if (job.parent === undefined) return undefined;
  const parentQueue = queue.queues.get(job.parent.queue);
  const parent = parentQueue.find(job.parent.id);
  return parent && { queue: parentQueue, job: parent };
}

function childKey({ queue, job }: Located, outcome: ChildOutcome, jobKey: string): string {
  const order = job.listsChildrenByHash ? sortable(childHash(jobKey)) : '';
  return queue.attachmentKey(job, outcome, order + jobKey);
}

/** A parent that has children from version 1 keeps their order, because rewriting them would be unbounded work. */
function chooseOrder(parent: Located): void {
  const { queue, job } = parent;
  if (queue.transaction.version < secondVersion || job.listsChildrenByHash) return;
  if (childOutcomes.some((outcome) => hasChildren(parent, outcome))) return;
  job.listsChildrenByHash = true;
  queue.save(job);
}

export function listChild(
  parent: Located,
  outcome: ChildOutcome,
  child: Located,
  value?: string,
): void {
  chooseOrder(parent);
  const entry: ChildEntry = [child.queue.name, child.job.id, value ?? ''];
  const key = childKey(parent, outcome, child.queue.jobKey(child.job.id));
  parent.queue.attach(parent.job, key, entry);
}

/** Returns whether the child was listed under this outcome. */
export function unlistChild(parent: Located, outcome: ChildOutcome, child: Located): boolean {
  const { transaction } = parent.queue;
  const key = childKey(parent, outcome, child.queue.jobKey(child.job.id));
  if (transaction.text(key) === undefined) return false;
  transaction.delete(key);
  return true;
}

export function isListed(parent: Located, outcome: ChildOutcome, jobKey: string): boolean {
  return parent.queue.transaction.text(childKey(parent, outcome, jobKey)) !== undefined;
}

export function hasChildren({ queue, job }: Located, outcome: ChildOutcome): boolean {
  if (!job.hasAttachments) return false;
  return queue.transaction.nextKey(queue.attachmentKey(job, outcome)) !== undefined;
}

export function isReleasable(parent: Located): boolean {
  return parent.job.state === 'waiting-children' && !hasChildren(parent, 'unprocessed');
}

/** A released parent runs before other waiting jobs, so that started flows end first. Its delay begins now. */
export function release({ queue, job }: Located, nowMs: number): void {
  if (job.delay) return queue.delay(job, nowMs, job.delay);
  queue.enqueue(job, true);
  queue.emit('waiting', 'jobId', job.id, 'prev', 'waiting-children');
}

export function releaseIfDone(parent: Located, nowMs: number): void {
  if (isReleasable(parent)) release(parent, nowMs);
}

/** A parent whose last child was removed runs next, whatever its delay and priority, as in BullMQ. */
export function releaseAfterRemoval(parent: Located | undefined, isReported = true): void {
  if (parent === undefined || !isReleasable(parent)) return;
  parent.queue.place(parent.job, 'waiting', 0, true);
  if (isReported) parent.queue.emit('waiting', 'jobId', parent.job.id, 'prev', 'waiting-children');
}

export function childCompleted(child: Located, nowMs: number): void {
  const parent = parentOf(child);
  if (parent === undefined || !unlistChild(parent, 'unprocessed', child)) return;
  listChild(parent, 'processed', child, child.job.returnValue);
  releaseIfDone(parent, nowMs);
}

export function childFailed(child: Located, nowMs: number): void {
  const parent = parentOf(child);
  const { onFailure } = child.job.parent ?? {};
  if (parent === undefined || onFailure === undefined) return;
  if (!unlistChild(parent, 'unprocessed', child)) return;
  if (onFailure === 'fail') return failParent(parent, child, nowMs);
  if (onFailure !== 'remove') listChild(parent, 'ignored', child, child.job.failedReason);
  if (onFailure !== 'continue') releaseIfDone(parent, nowMs);
  else if (parent.job.state === 'waiting-children') release(parent, nowMs);
}

/** A worker fails the parent, so that its listeners and its own parent learn of it in the usual way. */
function failParent(parent: Located, child: Located, nowMs: number): void {
  const { queue, job } = parent;
  listChild(parent, 'failed', child);
  if (job.state === 'failed') return;
  job.deferredFailure = `child ${child.queue.jobKey(child.job.id)} failed`;
  queue.save(job);
  if (job.state !== 'waiting-children' && job.state !== 'delayed') return;
  if (job.state === 'delayed') job.delay = undefined;
  release(parent, nowMs);
}

/** A finished child is retried, so its parent depends on it again. */
export function childRetried(child: Located): void {
  const parent = parentOf(child);
  if (parent === undefined) return;
  if (childOutcomes.some((outcome) => unlistChild(parent, outcome, child)))
    listChild(parent, 'unprocessed', child);
}
