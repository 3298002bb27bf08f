/** Every operation, by the name that it has in a command. */
import { add } from './jobs/state/adding.js';
import { awaitJob, claim, extendLocks, recoverStalled } from './jobs/state/claiming.js';
import { deduplicatedJob, removeDeduplication } from './jobs/state/deduplication.js';
import { lastEvent, publishEvent, readEvents, trimEvents } from './jobs/state/events.js';
import * as finishing from './jobs/state/finishing.js';
import * as jobChanges from './jobs/state/job-changes.js';
import { awaitLock, releaseLock, renewLock, requestLock } from './locks/operations.js';
import { metrics } from './jobs/state/metrics.js';
import * as queueSettings from './jobs/state/queue-settings.js';
import { count, countByPriority, job, maxed, page, stateOf } from './jobs/state/reads.js';
import { clean, obliterate, remove, removeDependency } from './jobs/state/removal.js';
import { removeUnprocessedChildren, reportCleaned } from './jobs/state/removal.js';
import * as schedulers from './jobs/state/schedulers.js';
import { eraseEvents, eraseOutcomes } from './operations-erasure.js';
import * as keyOperations from './keys/operations.js';

const jobOperations = {
  add,
  awaitJob,
  claim,
  extendLocks,
  recoverStalled,
  ...finishing,
  ...jobChanges,
  ...queueSettings,
  ...schedulers,
  deduplicatedJob,
  removeDeduplication,
  lastEvent,
  publishEvent,
  readEvents,
  trimEvents,
  metrics,
  count,
  countByPriority,
  job,
  maxed,
  page,
  stateOf,
  clean,
  obliterate,
  remove,
  removeDependency,
  removeUnprocessedChildren,
  reportCleaned,
};

const lockOperations = { awaitLock, releaseLock, renewLock, requestLock };

export const operations = {
  ...jobOperations,
  ...lockOperations,
  ...keyOperations,
  eraseEvents,
  eraseOutcomes,
};

/** The subject of an error message about the operation. */
export function featureOf(name: string): 'keys' | 'locks' | 'jobs' {
  if (Object.hasOwn(keyOperations, name) || name === 'keyChanges') return 'keys';
  return Object.hasOwn(lockOperations, name) || name === 'listLocks' ? 'locks' : 'jobs';
}

export type OperationName = keyof typeof operations;
export type RequestOf<Name extends OperationName> = ReturnType<(typeof operations)[Name]['check']>;
export type ResultOf<Name extends OperationName> = ReturnType<(typeof operations)[Name]['run']>;

/** Not allowed in a command, which stores its outcomes: their results can be far larger than their requests. */
export const largeReads: ReadonlySet<unknown> = new Set<OperationName>([
  'getKey',
  'job',
  'listKeys',
  'meta',
  'metrics',
  'page',
  'readEvents',
  'scheduler',
]);

/** Their results depend on the time of the log. */
export const keyReads: ReadonlySet<unknown> = new Set(['getKey', 'listKeys', 'keyChanges']);

/** An operation as it is sent: its name and its request. */
export type Call = readonly [name: string, request: object];
