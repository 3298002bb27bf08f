/**
 * The record of a job. Large data has a key of its own, so that a retry does not rewrite it.
 *
 * | state            | entered by                                  | left by                                     |
 * | ---------------- | ------------------------------------------- | ------------------------------------------- |
 * | waiting          | adding, promotion, a retry, a stall         | a claim                                     |
 * | prioritized      | the same, for a job with a priority         | a claim, once no job is waiting             |
 * | delayed          | adding or retrying with a delay             | promotion by a claim, when it is due        |
 * | active           | a claim, which sets `lock`                  | the holder of the lock, or a stall          |
 * | waiting-children | adding a flow, or the holder of the lock    | the last child, or a failed one (flows.ts)  |
 * | completed/failed | the holder of the lock                      | a manual retry                              |
 */
import type { Checked } from '../../core/checks.js';
import { name, oneOf, optional, shape } from '../../core/checks.js';
import type { JobState } from '../../core/store-keys.js';

export const inlineDataLengthMax = 512;

export const parentReference = shape({
  queue: name,
  id: name,
  /** What the failure of this child does to the parent. By default the parent keeps waiting. */
  onFailure: optional(oneOf('fail', 'continue', 'ignore', 'remove')),
});

export type ParentReference = Checked<typeof parentReference>;

/** Times are those of the callers' clocks, as BullMQ computes them, except for that of the lock. */
export interface Job {
  id: string;
  /** Unique in its queue, also among earlier jobs with the same ID. It names the attachments. */
  number: number;
  name: string;
  /** JSON that the machine does not interpret, like `progress`, `returnValue` and `stacktrace`. */
  options: string;
  /** JSON of up to `inlineDataLengthMax` characters, for which another key would cost more than rewriting it. */
  inlineData: string | undefined;
  /** The length of the data under its own key; undefined if it is inline. */
  dataLength: number | undefined;
  timestamp: number;
  state: JobState;
  /** The end of its key in the index of its state. */
  position: string;
  delay: number | undefined;
  priority: number | undefined;
  parent: ParentReference | undefined;
  scheduler: string | undefined;
  deduplicationId: string | undefined;
  /** `untilMs` is in lease time. */
  lock: { readonly token: string; readonly untilMs: number } | undefined;
  attemptsStarted: number | undefined;
  attemptsMade: number | undefined;
  stalls: number | undefined;
  processedOn: number | undefined;
  processedBy: string | undefined;
  finishedOn: number | undefined;
  progress: string | undefined;
  returnValue: string | undefined;
  failedReason: string | undefined;
  stacktrace: string | undefined;
  /** The next worker fails the job with this reason instead of running it. */
  deferredFailure: string | undefined;
  hasAttachments: boolean | undefined;
  /** The keys of its children begin with their `childHash`. Set from version 2 on. */
  listsChildrenByHash: boolean | undefined;
}

type Identity = 'id' | 'number' | 'name' | 'options' | 'timestamp';

/** A modifiable copy. It lists every field, because their order is part of the stored bytes. */
export function copyOfJob(job: Readonly<Pick<Job, Identity> & Partial<Job>>): Job {
  return {
    id: job.id,
    number: job.number,
    name: job.name,
    options: job.options,
    inlineData: job.inlineData,
    dataLength: job.dataLength,
    timestamp: job.timestamp,
    state: job.state ?? 'waiting',
    position: job.position ?? '',
    delay: job.delay,
    priority: job.priority,
    parent: job.parent,
    scheduler: job.scheduler,
    deduplicationId: job.deduplicationId,
    lock: job.lock,
    attemptsStarted: job.attemptsStarted,
    attemptsMade: job.attemptsMade,
    stalls: job.stalls,
    processedOn: job.processedOn,
    processedBy: job.processedBy,
    finishedOn: job.finishedOn,
    progress: job.progress,
    returnValue: job.returnValue,
    failedReason: job.failedReason,
    stacktrace: job.stacktrace,
    deferredFailure: job.deferredFailure,
    hasAttachments: job.hasAttachments,
    listsChildrenByHash: job.listsChildrenByHash,
  };
}

/** The approximate size of the record, without data under its own key. */
export function recordBytesOf(job: Readonly<Job>): number {
  const { progress = '', returnValue = '', failedReason = '', stacktrace = '' } = job;
  const outcome = progress.length + returnValue.length + failedReason.length + stacktrace.length;
  const given =
    job.id.length + job.name.length + job.options.length + (job.inlineData?.length ?? 0);
  return 200 + given + outcome;
}
