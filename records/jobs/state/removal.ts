/** Removing jobs: one, a tree, a state, or a whole queue. An operation that reports `isDone: false` is repeated. */
import { flag, integer, milliseconds, name, oneOf, optional, text } from '../../core/checks.js';
import { releaseDeduplication } from './deduplication.js';
import { deleteExpiring, discardAll } from '../../core/expiry.js';
import type { ChildEntry, ChildOutcome, Located } from './flows.js';
import {
  childOutcomes,
  isReleasable,
  parentOf,
  releaseAfterRemoval,
  unlistChild,
} from './flows.js';
import type { Job } from './job-record.js';
import type { JobState } from '../../core/store-keys.js';
import { jobStates, numberAt, prefixes } from '../../core/store-keys.js';
import { flowJobsMax } from '../../core/limits.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { fifthVersion } from '../../core/versions.js';
import { isNextIteration } from './scheduler-record.js';

/** Deletes a job with its log and its list of children. Its parent and its deduplication ID are not affected. */
export function eraseJob({ queue, job }: Located): void {
  queue.erase(job);
  if (job.hasAttachments) discardAll(queue.transaction, queue.attachmentKey(job));
}

/** Also frees its deduplication ID. Returns its parent, if that was waiting for it. */
function detach(child: Located): Located | undefined {
  const parent = parentOf(child);
  releaseDeduplication(child.queue, child.job);
  eraseJob(child);
  return parent !== undefined && unlistChild(parent, 'unprocessed', child) ? parent : undefined;
}

/** Its parent no longer waits for it. */
export function removeJob(child: Located): void {
  releaseAfterRemoval(detach(child));
  reportRemoval(child);
}

function reportRemoval({ queue, job }: Located): void {
  queue.emit('removed', 'jobId', job.id, 'prev', job.state === 'waiting' ? 'wait' : job.state);
}

/** For emptying a queue: a parent in the same queue goes with its last child, instead of starting to run. */
function purgeJob(queue: Queue, job: Job): void {
  let parent = detach({ queue, job });
  while (parent?.queue === queue && isReleasable(parent)) parent = detach(parent);
  releaseAfterRemoval(parent, false);
}

function* childrenOf(
  { queue, job }: Located,
  outcomes: readonly ChildOutcome[],
): Generator<Located> {
  const { transaction } = queue;
  for (const outcome of job.hasAttachments ? outcomes : []) {
    const prefix = queue.attachmentKey(job, outcome);
    for (let key; (key = transaction.nextKey(prefix, key)) !== undefined;) {
      const [name, id] = JSON.parse(transaction.text(key) ?? '') as ChildEntry;
      const childQueue = queue.queues.get(name);
      const found = childQueue.find(id);
      const child = found && { queue: childQueue, job: found };
      // The ID of a removed child may have been used again.
      if (child !== undefined && parentOf(child)?.job === job) yield child;
    }
  }
}

/** The descendants that pass `includes`, children before their parents. Parent links may form a cycle. */
function* descendantsOf(
  root: Located,
  outcomes: readonly ChildOutcome[],
  includes: (child: Located) => boolean,
): Generator<Located> {
  const path = [{ parent: root, children: childrenOf(root, outcomes) }];
  for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
    const next = top.children.next();
    if (next.done === true) {
      path.pop();
      if (path.length > 0) yield top.parent;
    } else if (next.value.job !== root.job && includes(next.value)) {
      path.push({ parent: next.value, children: childrenOf(next.value, outcomes) });
    }
  }
}

/** Refuses if the job or a descendant is locked. A large tree is removed from its leaves, in several commands. */
export const remove = queueOperation(
  { id: name, withChildren: flag },
  (queue, { id, withChildren }): { isDone: boolean; isLocked?: true } => {
    const job = queue.find(id);
    if (job === undefined) return { isDone: true };
    if (isNextIteration(queue, job)) throw new Refusal('scheduled');
    const root = { queue, job };
    const outcomes = withChildren ? childOutcomes : [];
    if (hasLockedJob(root, withChildren === true)) return { isDone: true, isLocked: true };
    for (const child of descendantsOf(root, outcomes, () => true)) {
      if (child.queue.isLocked(child.job)) return { isDone: true, isLocked: true };
      const parent = parentOf(child);
      detach(child);
      reportRemoval(child);
      if (parent !== undefined) for (const outcome of outcomes) unlistChild(parent, outcome, child);
      if (queue.transaction.isSpent) return { isDone: false };
    }
    removeJob(root);
    return { isDone: true };
  },
);

/** Looks at no more descendants than one flow can add. */
function hasLockedJob(root: Located, withChildren: boolean): boolean {
  let count = 0;
  for (const { queue, job } of descendantsOf(
    root,
    withChildren ? ['unprocessed'] : [],
    () => true,
  )) {
    if (queue.isLocked(job)) return true;
    if ((count += 1) >= flowJobsMax) break;
  }
  return root.queue.isLocked(root.job);
}

/** Leaves the children that have started or failed. */
export const removeUnprocessedChildren = queueOperation(
  { id: name },
  (queue, { id }): { isDone: boolean } => {
    const job = queue.find(id);
    if (job === undefined) return { isDone: true };
    const isIdle = (child: Located): boolean =>
      !child.queue.isLocked(child.job) && child.job.state !== 'failed';
    for (const child of descendantsOf({ queue, job }, ['unprocessed'], isIdle)) {
      removeJob(child);
      if (queue.transaction.isSpent) return { isDone: false };
    }
    return { isDone: true };
  },
);

/** Returns false if the parent was not waiting for the child. */
export const removeDependency = queueOperation({ id: name }, (queue, { id }): boolean => {
  const child = { queue, job: queue.job(id) };
  const parent = parentOf(child);
  if (parent === undefined) throw new Refusal('missingParent');
  if (!unlistChild(parent, 'unprocessed', child)) return false;
  child.job.parent = undefined;
  queue.save(child.job);
  releaseAfterRemoval(parent);
  return true;
});

export interface Cleaned {
  readonly ids: readonly string[];
  /** The position to continue after, unless the state has been searched to its end. */
  readonly after?: string;
  /** From version 5 on, with `after`: the number of jobs that were examined and left in place. */
  readonly kept?: number;
}

/** Removes the jobs of a state that last changed at or before `beforeMs`; all of them without it. */
export const clean = queueOperation(
  {
    state: oneOf(...jobStates),
    beforeMs: optional(milliseconds),
    limit: integer(1),
    after: optional(text()),
  },
  (queue, { state, beforeMs = Infinity, limit, after }): Cleaned => {
    const { transaction } = queue;
    const prefix = queue.key(state);
    const isByTime = state === 'completed' || state === 'failed';
    const ids: string[] = [];
    let kept = 0;
    let key = after === undefined ? undefined : prefix + after;
    while (ids.length < limit && (key = transaction.nextKey(prefix, key)) !== undefined) {
      if (isByTime && numberAt(key, prefix.length).value > beforeMs) break;
      const job = queue.jobAt(key);
      const isOld = (job.finishedOn ?? job.processedOn ?? job.timestamp) <= beforeMs;
      if (isOld && !queue.isLocked(job) && !isNextIteration(queue, job)) {
        purgeJob(queue, job);
        ids.push(job.id);
      } else {
        kept += 1;
        transaction.spend();
      }
      if (!transaction.isSpent) continue;
      const cleaned = { ids, after: key.slice(prefix.length) };
      return transaction.version < fifthVersion ? cleaned : { ...cleaned, kept };
    }
    return { ids };
  },
);

export const reportCleaned = queueOperation({ count: integer() }, (queue, { count }) =>
  queue.emit('cleaned', 'count', String(count)),
);

/** Active jobs go first, and parents last, so that no child releases a parent of this queue. */
const obliterationOrder: readonly JobState[] = [
  'active',
  'delayed',
  'completed',
  'waiting',
  'prioritized',
  'failed',
  'waiting-children',
];

export const obliterate = queueOperation(
  { force: flag },
  (queue, { force }): { isDone: boolean } => {
    const { transaction } = queue;
    if (queue.record.number === 0) return { isDone: true };
    if (!queue.isPaused) throw new Refusal('notPaused');
    if (!force && queue.has('active')) throw new Refusal('hasActiveJobs');
    for (const state of obliterationOrder) {
      for (let job; (job = queue.first(state)) !== undefined;) {
        purgeJob(queue, job);
        if (transaction.isSpent) return { isDone: false };
      }
    }
    // These have entries in the expiry index, which is outside the queue's prefix.
    for (let key; (key = transaction.nextKey(queue.key('deduplication'))) !== undefined;) {
      deleteExpiring(transaction, key);
      transaction.spend();
      if (transaction.isSpent) return { isDone: false };
    }
    discardAll(transaction, queue.prefix);
    transaction.delete(prefixes.queueByName + queue.name);
    return { isDone: true };
  },
);
