/** For every operation, the version of the machine that introduced it, and how it is treated when disk space is short. */
import type { OperationName } from './operations.js';

/**
 * As a disk fills, operations are refused in this order, so that each kind leaves space for the next.
 *
 * - `work` creates work, and is refused when stream appends are.
 * - `claim` starts a job, which will store a result. It lasts longer, because working a backlog off frees space.
 * - `result` stores what a running job has produced. A worker repeats it until it is admitted.
 *
 * The others are never refused.
 *
 * - `frees` makes the state smaller.
 * - `bounded` is needed to make progress, and adds no more than a few small fields, a record that expires, or events,
 *   which displace older ones.
 * - `none` changes nothing.
 */
export type SpaceUse = 'work' | 'claim' | 'result' | 'frees' | 'bounded' | 'none';

export interface OperationTraits {
  readonly since: number;
  readonly space: SpaceUse;
  /** With the field `next`, it also claims the worker's next job, and counts as a claim. */
  readonly canClaim?: true;
}

export const operationTraits: Readonly<Record<OperationName, OperationTraits>> = {
  add: { since: 1, space: 'work' },
  upsertScheduler: { since: 1, space: 'work' },
  publishEvent: { since: 1, space: 'work' },
  setKey: { since: 3, space: 'work' },
  setKeyValue: { since: 4, space: 'work' },
  renewKey: { since: 5, space: 'work' },
  incrementKey: { since: 3, space: 'work' },

  claim: { since: 1, space: 'claim' },

  finish: { since: 1, space: 'result', canClaim: true },
  postpone: { since: 1, space: 'result', canClaim: true },
  retry: { since: 1, space: 'result' },
  updateData: { since: 1, space: 'result' },
  updateProgress: { since: 1, space: 'result' },
  addLog: { since: 1, space: 'result' },
  advanceScheduler: { since: 1, space: 'result' },
  setMeta: { since: 1, space: 'result' },

  clean: { since: 1, space: 'frees' },
  obliterate: { since: 1, space: 'frees' },
  remove: { since: 1, space: 'frees' },
  removeDependency: { since: 1, space: 'frees' },
  removeUnprocessedChildren: { since: 1, space: 'frees' },
  removeDeduplication: { since: 1, space: 'frees' },
  removeScheduler: { since: 1, space: 'frees' },
  clearLogs: { since: 1, space: 'frees' },
  trimEvents: { since: 1, space: 'frees' },
  releaseLock: { since: 1, space: 'frees' },
  deleteKey: { since: 3, space: 'frees' },
  eraseEvents: { since: 5, space: 'frees' },
  eraseOutcomes: { since: 5, space: 'frees' },

  extendLocks: { since: 1, space: 'bounded' },
  recoverStalled: { since: 1, space: 'bounded' },
  giveBack: { since: 1, space: 'bounded' },
  awaitChildren: { since: 1, space: 'bounded' },
  changeDelay: { since: 1, space: 'bounded' },
  changePriority: { since: 1, space: 'bounded' },
  promoteOne: { since: 1, space: 'bounded' },
  promoteAll: { since: 1, space: 'bounded' },
  retryFinished: { since: 1, space: 'bounded' },
  retryAllFinished: { since: 1, space: 'bounded' },
  pause: { since: 1, space: 'bounded' },
  setRateLimit: { since: 1, space: 'bounded' },
  reportCleaned: { since: 1, space: 'bounded' },
  requestLock: { since: 1, space: 'bounded' },
  renewLock: { since: 1, space: 'bounded' },
  awaitLock: { since: 1, space: 'bounded' },

  awaitJob: { since: 1, space: 'none' },
  count: { since: 1, space: 'none' },
  countByPriority: { since: 1, space: 'none' },
  deduplicatedJob: { since: 1, space: 'none' },
  job: { since: 1, space: 'none' },
  lastEvent: { since: 1, space: 'none' },
  maxed: { since: 1, space: 'none' },
  meta: { since: 1, space: 'none' },
  metrics: { since: 1, space: 'none' },
  page: { since: 1, space: 'none' },
  rateLimitLeft: { since: 1, space: 'none' },
  readEvents: { since: 1, space: 'none' },
  scheduler: { since: 1, space: 'none' },
  stateOf: { since: 1, space: 'none' },
  getKey: { since: 3, space: 'none' },
  listKeys: { since: 3, space: 'none' },
};
