/**
 * BullMQ's backend interface on the job store. This file adds and changes jobs and queues; it extends the parts for
 * workers, getters and the lifecycle. Like BullMQ itself, it takes the times of jobs from `Date.now()`.
 */
import type { FinishedStatus, IQueueBackend, JobJson, JobProgress, JobsOptions } from 'bullmq';
import type { MinimalJob, ParentKeyOpts, RepeatableOptions, RetryOptions } from 'bullmq';
import { shown } from '../../../common/option-types.js';
import type { JobState } from '../../core/store-keys.js';
import { dataBytesMax, fieldBytesMax, msMax } from '../../core/limits.js';
import { stateNamed } from './backend-getters.js';
import { BackendWorker } from './backend-worker.js';
import type { QueuedJob } from './bulk-parts.js';
import { flowPartsOf, partsOf } from './bulk-parts.js';
import {
  encodable,
  iterationOf,
  logRowOf,
  newJobOf,
  positive,
  schedulerSettingsOf,
  whole,
} from './conversions.js';
import { invalidArgument, missingParentCode, partlyAdded } from './errors.js';
import type { Turn } from './ordered-connection.js';

type FlowEntry = Parameters<IQueueBackend['addFlow']>[0][number];
type BulkEntry = Parameters<IQueueBackend['addJobs']>[0][number];

const adding = { command: 'addJob' };

export class Backend extends BackendWorker implements IQueueBackend {
  forQueue(queueName: string, prefix = this.prefix): Backend {
    return new Backend(this.connection, queueName, { ...this.options, prefix }, false);
  }

  async addJob(job: JobJson, jobId: string, parentKeyOpts?: ParentKeyOpts): Promise<string> {
    const jobs = [this.#queued({ job, jobId, ...(parentKeyOpts && { parentKeyOpts }) })];
    const [id] = await this.connection.write('add', { jobs, nowMs: Date.now() }, adding);
    return id ?? '';
  }

  async addJobs(
    entries: BulkEntry[],
    onJobAdded?: (index: number, id: string) => void,
  ): Promise<string[]> {
    const ids: string[] = [];
    const jobs = entries.map((entry) => this.#queued(entry));
    await this.#addInParts(jobs, 'jobs', (position, id) => {
      ids[position] = id ?? '';
      onJobAdded?.(position, id ?? '');
    });
    return ids;
  }

  /** `entries` has the jobs of one flow, or of all flows of a bulk. */
  async addFlow(entries: FlowEntry[]): Promise<[null, string | number][]> {
    const jobs = entries.map(({ jobData, jobId, parentKeyOpts, prefix, queueName }) => ({
      queue: `${prefix}:${queueName}`,
      ...newJobOf(jobData, jobId, parentKeyOpts.addToWaitingChildren),
    }));
    const results = jobs.map((): [null, string | number] => [null, missingParentCode]);
    await this.#addInParts(jobs, 'flows', (position, id) => {
      if (id !== null) results[position] = [null, id];
    });
    return results;
  }

  async addJobScheduler(
    id: string,
    nextMillis: number,
    templateData: string,
    templateOpts: JobsOptions,
    opts: RepeatableOptions,
    delayedJobOpts: JobsOptions,
  ): Promise<[string, number]> {
    const settings = schedulerSettingsOf(opts, templateData, templateOpts);
    const request = { ...this.#now(id), settings, next: iterationOf(nextMillis, delayedJobOpts) };
    const job = await this.connection.write('upsertScheduler', request, {
      command: 'addJobScheduler',
    });
    return [job.id, job.delay];
  }

  updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number,
    _data: string,
    delayedJobOpts: JobsOptions,
    producer = '',
  ): Promise<string | null> {
    const request = {
      ...this.#now(id),
      producer,
      next: iterationOf(nextMillis, delayedJobOpts),
    };
    return this.connection.write('advanceScheduler', request);
  }

  /** BullMQ expects 0 for success. */
  async removeJobScheduler(id: string): Promise<number> {
    return (await this.connection.write('removeScheduler', this.inQueue(id))) ? 0 : 1;
  }

  async updateData({ id: jobId = '' }: Pick<MinimalJob, 'id'>, data: unknown): Promise<void> {
    const json = JSON.stringify(encodable('data', data, dataBytesMax));
    const request = { ...this.inQueue(jobId), data: json ?? '{}' };
    await this.connection.write('updateData', request, { command: 'updateData', jobId });
  }

  async updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    const json = JSON.stringify(encodable('progress', progress, fieldBytesMax));
    const request = { ...this.inQueue(jobId), progress: json ?? '0' };
    await this.connection.write('updateProgress', request, { command: 'updateProgress', jobId });
  }

  addLog(jobId: string, logRow: string, keepLogs?: number): Promise<number> {
    const request = { ...this.inQueue(jobId), row: logRowOf(logRow), keep: positive(keepLogs) };
    return this.connection.write('addLog', request, { command: 'addLog', jobId });
  }

  async clearLogs(jobId: string, keepLogs?: number): Promise<void> {
    const request = { ...this.inQueue(jobId), keep: positive(keepLogs) ?? 0 };
    await untilDone(() => this.connection.write('clearLogs', request));
  }

  async changeDelay(jobId: string, delay: number): Promise<void> {
    const context = { command: 'changeDelay', jobId, state: 'delayed' };
    await this.connection.write(
      'changeDelay',
      { ...this.#now(jobId), delay: whole(delay) },
      context,
    );
  }

  async changePriority(jobId: string, priority = 0, lifo = false): Promise<void> {
    const request = { ...this.inQueue(jobId), priority: Number(priority), lifo: Boolean(lifo) };
    await this.connection.write('changePriority', request, { command: 'changePriority', jobId });
  }

  async promote(jobId: string): Promise<void> {
    const context = { command: 'promote', jobId, state: 'delayed' };
    await this.connection.write('promoteOne', this.inQueue(jobId), context);
  }

  /** BullMQ repeats the call until it returns 0. */
  async promoteJobs(): Promise<number> {
    return (await this.connection.write('promoteAll', { queue: this.qualifiedName })).isDone
      ? 0
      : 1;
  }

  async retryFinishedJob(
    { id: jobId = '', opts }: Pick<MinimalJob, 'id' | 'opts'>,
    state: FinishedStatus,
    { resetAttemptsMade, resetAttemptsStarted }: RetryOptions = {},
  ): Promise<void> {
    const request = {
      ...this.inQueue(jobId),
      state,
      lifo: Boolean(opts.lifo),
      resetsMade: Boolean(resetAttemptsMade),
      resetsStarted: Boolean(resetAttemptsStarted),
    };
    await this.connection.write('retryFinished', request, {
      command: 'reprocessJob',
      jobId,
      state,
    });
  }

  /** Finishes in one call. BullMQ would repeat it with a later time, and so retry jobs that have failed again. */
  async retryFinishedJobs(
    state: FinishedStatus = 'failed',
    _count?: number,
    timestamp = Date.now(),
  ): Promise<number> {
    const request = { queue: this.qualifiedName, state, beforeMs: whole(timestamp) };
    await untilDone(() => this.connection.write('retryAllFinished', request));
    return 0;
  }

  async remove(jobId: string, withChildren: boolean): Promise<number> {
    const request = { ...this.inQueue(jobId), withChildren: Boolean(withChildren) };
    const context = { command: 'removeJob', jobId };
    return (await untilDone(() => this.connection.write('remove', request, context))).isLocked
      ? 0
      : 1;
  }

  async removeUnprocessedChildren(jobId: string): Promise<void> {
    await untilDone(() => this.connection.write('removeUnprocessedChildren', this.inQueue(jobId)));
  }

  removeChildDependency(jobId: string, parentKey: string): Promise<boolean> {
    const context = { command: 'removeChildDependency', jobId, parentKey };
    return this.connection.write('removeDependency', this.inQueue(jobId), context);
  }

  async removeDeduplicationKey(id: string, jobId?: string): Promise<number> {
    return Number(
      await this.connection.write('removeDeduplication', { ...this.inQueue(id), jobId }),
    );
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id);
  }

  async cleanJobsByState(type: string, timestamp: number, limit = 0): Promise<string[]> {
    const state = stateNamed(type);
    if (state === undefined && type !== 'paused')
      throw invalidArgument(`cannot clean jobs of the state ${shown(type)}`);
    const ids =
      state === undefined
        ? []
        : await this.#clean(this.connection, state, whole(timestamp), positive(limit));
    await this.connection.write('reportCleaned', { queue: this.qualifiedName, count: ids.length });
    return ids;
  }

  async drain(delayed: boolean): Promise<void> {
    const states: JobState[] = [
      'waiting',
      'prioritized',
      ...(delayed ? (['delayed'] as const) : []),
    ];
    await this.connection.takeTurn(async (turn) => {
      // The counts bound the work, so that the call ends although other producers keep adding jobs.
      const of = states.map((index) => ({ index }));
      const counts = await turn.read('count', { queue: this.qualifiedName, of });
      for (const [index, state] of states.entries())
        await this.#clean(turn, state, undefined, counts[index]);
    });
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    const request = { queue: this.qualifiedName, force: Boolean(force) };
    return (await this.connection.write('obliterate', request)).isDone ? 0 : 1;
  }

  async pause(isPaused: boolean): Promise<void> {
    await this.connection.write('pause', { queue: this.qualifiedName, isPaused });
  }

  setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const fields = Object.entries(values).map(([field, value]) => ({
      field,
      value: String(value),
    }));
    return this.connection.write('setMeta', { queue: this.qualifiedName, fields });
  }

  removeQueueMetaFields(names: string[]): Promise<number> {
    const fields = names.map((field) => ({ field }));
    return this.connection.write('setMeta', { queue: this.qualifiedName, fields });
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    await this.connection.write('setRateLimit', {
      queue: this.qualifiedName,
      durationMs: whole(expireTimeMs),
    });
  }

  async removeRateLimitKey(): Promise<number> {
    return Number(
      await this.connection.write('setRateLimit', { queue: this.qualifiedName, durationMs: 0 }),
    );
  }

  /** None can exist: a job and its index entry change in one atomic operation. */
  async removeOrphanedJobs(): Promise<number> {
    return 0;
  }

  /** Only Redis stores written by old releases of BullMQ have that key. */
  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0;
  }

  #now(id: string): { queue: string; id: string; nowMs: number } {
    return { ...this.inQueue(id), nowMs: Date.now() };
  }

  #queued({ job, jobId, parentKeyOpts }: BulkEntry): QueuedJob {
    return {
      queue: this.qualifiedName,
      ...newJobOf(job, jobId, parentKeyOpts?.addToWaitingChildren),
    };
  }

  /** Each part is atomic, and a part that fails ends the call. The ID is null for a flow whose parent is missing. */
  async #addInParts(
    all: readonly QueuedJob[],
    unit: 'jobs' | 'flows',
    onAdded: (position: number, id: string | null) => void,
  ): Promise<void> {
    const parts = unit === 'flows' ? flowPartsOf(all) : partsOf(all);
    const skipsOrphans = unit === 'flows' || undefined;
    const addAll = async (turn: Turn): Promise<void> => {
      let added = 0;
      for (const { positions, flows } of parts) {
        const jobs = positions.flatMap((position) => all[position] ?? []);
        const request = { jobs, skipsOrphans, nowMs: Date.now() };
        const ids = await turn.write('add', request, adding).catch((error: unknown) => {
          throw added === 0 ? error : partlyAdded(error, `${added} ${unit}`);
        });
        for (const [index, position] of positions.entries()) onAdded(position, ids[index] ?? null);
        added += flows;
      }
    };
    await (parts.length > 1 ? this.connection.takeTurn(addAll) : addAll(this.connection));
  }

  /**
   * Jobs wait in their order of arrival, so the search for old ones ends after `limit` that are too young. Redis examines
   * only the first `limit` jobs. The other states are in an order that says nothing about age, or end the search themselves.
   */
  async #clean(
    turn: Turn,
    state: JobState,
    beforeMs: number | undefined,
    limit = msMax,
  ): Promise<string[]> {
    const removed: string[] = [];
    let keptLeft = state === 'waiting' && beforeMs !== undefined ? limit : Infinity;
    for (let after: string | undefined; removed.length < limit && keptLeft > 0;) {
      const request = { queue: this.qualifiedName, state, beforeMs, after };
      const cleaned = await turn.write('clean', {
        ...request,
        limit: limit - removed.length,
      });
      removed.push(...cleaned.ids);
      keptLeft -= cleaned.kept ?? 0;
      if ((after = cleaned.after) === undefined) break;
    }
    return removed;
  }
}

async function untilDone<Result extends { readonly isDone: boolean }>(
  step: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    const result = await step();
    if (result.isDone) return result;
  }
}
