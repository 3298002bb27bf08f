/** The part of a BullMQ backend that reads. */
import type { DependenciesOpts, IQueueBackend, JobJson, JobState, JobType } from 'bullmq';
import type { ChildEntry, ChildOutcome } from '../state/flows.js';
import { awaitedJobsOf } from './awaited-jobs.js';
import type { JobState as State } from '../../core/store-keys.js';
import { jobStates } from '../../core/store-keys.js';
import { keysMax } from '../../core/limits.js';
import type { Collection, JobWithData } from '../state/reads.js';
import { BackendBase } from './backend-base.js';
import { rememberQueue } from './child-queues.js';
import { byKey, ChildReader, keyOf } from './child-reader.js';
import { jobJsonOf, positive, schedulerFieldsOf, whole } from './conversions.js';

type Result<Method extends 'getDependencies' | 'paginate'> = Awaited<
  ReturnType<IQueueBackend[Method]>
>;

/** The number of children that BullMQ returns for a page without `count`. */
const childrenPerPage = 20;

/** Undefined for `paused`: the jobs of a paused queue stay in their states. */
export function stateNamed(type: string): State | undefined {
  return type === 'wait' ? 'waiting' : jobStates.find((state) => state === type);
}

function collectionOf(type: string): Collection {
  return { index: type === 'repeat' ? 'schedulersByTime' : stateNamed(type) };
}

/** Query strings and Infinity reach the backend as they are. */
function positionOf(value: number): number {
  return value < 0 ? -whole(-value) : whole(value);
}

function valuesOf(entries: readonly ChildEntry[]): Record<string, string> {
  return Object.fromEntries(entries.map((entry) => [keyOf(entry), entry[2] ?? '']));
}

function resultsOf(entries: readonly ChildEntry[]): Record<string, unknown> {
  return Object.fromEntries(entries.map((entry) => [keyOf(entry), JSON.parse(entry[2] ?? 'null')]));
}

export class BackendGetters extends BackendBase {
  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const found = await this.find(jobId);
    return found === null ? undefined : jobJsonOf(found);
  }

  async getState(jobId: string): Promise<JobState | 'unknown'> {
    return (await this.connection.read('stateOf', this.inQueue(jobId))) ?? 'unknown';
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    if (state !== 'paused' && stateNamed(state) === undefined)
      throw new Error(`Unknown job state: ${state}`);
    return (await this.getState(jobId)) === stateNamed(state);
  }

  /** BullMQ's codes: 0 unfinished, 1 completed, 2 failed, -1 missing. */
  async isFinished(jobId: string, returnValue = false): Promise<number | [number, string]> {
    // Only `waitUntilFinished` asks for the value. Its wait is counted first, because the event may precede the reply.
    const awaited = returnValue ? awaitedJobsOf(this.connection.client) : undefined;
    awaited?.begin(this.connection, this.qualifiedName, jobId);
    const found = await this.find(jobId).catch((error: unknown) => {
      awaited?.end(this.qualifiedName, jobId);
      throw error;
    });
    const job = found?.job;
    let result: [number, string] = [0, ''];
    if (job === undefined) result = [-1, `Missing key for job ${this.toKey(jobId)}. isFinished`];
    else if (job.state === 'completed') result = [1, job.returnValue ?? 'null'];
    else if (job.state === 'failed') result = [2, job.failedReason ?? ''];
    if (result[0] !== 0) awaited?.end(this.qualifiedName, jobId);
    return returnValue ? result : result[0];
  }

  isMaxed(): Promise<boolean> {
    return this.connection.read('maxed', { queue: this.qualifiedName });
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.connection.read('deduplicatedJob', this.inQueue(id));
  }

  /** -2 is what BullMQ's documentation promises when no window is open. */
  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    const request = { queue: this.qualifiedName, max: positive(maxJobs) };
    return (await this.connection.read('rateLimitLeft', request)) ?? -2;
  }

  getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    const dueBeforeMs = delayedTimestamp === undefined ? undefined : whole(delayedTimestamp);
    const request = { queue: this.qualifiedName, of: types.map(collectionOf), dueBeforeMs };
    return this.connection.read('count', request);
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    const request = { queue: this.qualifiedName, priorities: priorities.map(whole) };
    return this.connection.read('countByPriority', request);
  }

  async getRanges(types: JobType[], start = 0, end = 1, asc = false): Promise<[string][]> {
    // BullMQ skips other types, such as `paused`, when it decides by position which ranges to reverse.
    const known = types.filter((type) => collectionOf(type).index !== undefined);
    const ranges = known.map(async (type) => {
      const { items } = await this.#range<string | [string]>(collectionOf(type), start, end, !asc);
      const ids = items.map((item) => (typeof item === 'string' ? item : item[0]));
      // BullMQ reverses the ascending range of these two states.
      return asc && ['waiting', 'active'].includes(stateNamed(type) ?? '') ? ids.reverse() : ids;
    });
    return (await Promise.all(ranges)) as [string][];
  }

  async getJobLogs(
    jobId: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    const of: Collection = { attachment: { id: String(jobId), kind: 'logs' } };
    const { items, total } = await this.#range<string>(of, start, end, !asc);
    return { logs: items, count: total };
  }

  getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    const of = types.map((kind) => ({ attachment: { id: jobId, kind: kind as ChildOutcome } }));
    return this.connection.read('count', { queue: this.qualifiedName, of });
  }

  async getDependencies(jobId: string, opts: DependenciesOpts): Promise<Result<'getDependencies'>> {
    const isAll = !opts.processed && !opts.unprocessed && !opts.ignored && !opts.failed;
    const part = async (
      kind: ChildOutcome,
      cursorName: string,
      convert: (entries: readonly ChildEntry[]) => unknown,
    ): Promise<object> => {
      const children = this.#children(jobId, kind);
      if (isAll) return { [kind]: convert(await children.all()) };
      if (!opts[kind]) return {};
      const { cursor, count } = opts[kind];
      const page = await children.page(
        positive(cursor) ?? 0,
        Math.min(positive(count) ?? childrenPerPage, keysMax),
      );
      for (const [queue] of page.entries) rememberQueue(this.connection, queue);
      return { [kind]: convert(page.entries), [cursorName]: page.cursor };
    };
    const parts = await Promise.all([
      part('processed', 'nextProcessedCursor', resultsOf),
      part('unprocessed', 'nextUnprocessedCursor', (entries) => entries.map(keyOf)),
      part('failed', 'nextFailedCursor', (entries) => entries.map(keyOf)),
      part('ignored', 'nextIgnoredCursor', valuesOf),
    ]);
    return Object.assign({}, ...parts) as Result<'getDependencies'>;
  }

  async getProcessedChildrenValues(jobId: string): Promise<Record<string, string>> {
    return valuesOf(await this.#children(jobId, 'processed').all());
  }

  async getIgnoredChildrenFailures(jobId: string): Promise<Record<string, string>> {
    return valuesOf(await this.#children(jobId, 'ignored').all());
  }

  /** BullMQ uses it for the keys `<job>:processed` and `<job>:dependencies`. */
  async paginate(
    key: string,
    { start, end, fetchJobs }: { start: number; end: number; fetchJobs?: boolean },
  ): Promise<Result<'paginate'>> {
    const isProcessed = key.endsWith(':processed');
    const id = key.slice(this.toKey('').length, key.lastIndexOf(':'));
    const of: Collection = { attachment: { id, kind: isProcessed ? 'processed' : 'unprocessed' } };
    const { items, total } = await this.#range<ChildEntry>(of, start, end, false);
    items.sort(byKey);
    const found = await Promise.all(
      fetchJobs ? items.map(([queue, child]) => this.find(child, queue)) : [],
    );
    return {
      cursor: '0',
      total,
      items: items.map((entry) => ({
        id: keyOf(entry),
        ...(isProcessed && { v: JSON.parse(entry[2] ?? 'null') as unknown }),
      })),
      jobs: found.flatMap((each) => (each === null ? [] : [jobJsonOf(each)])),
    };
  }

  async getMetrics(
    kind: 'completed' | 'failed',
    start = 0,
    end = -1,
  ): Promise<[string[], string[], number]> {
    const { totals, points } = await this.connection.read('metrics', {
      queue: this.qualifiedName,
      kind,
    });
    const meta = totals === undefined ? [] : [totals.count, totals.pointMs, totals.pointCount];
    const range = points.slice(start, end === -1 ? undefined : end + 1);
    return [meta.map(String), range.map(String), points.length];
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const found = await this.connection.read('scheduler', this.inQueue(id));
    if (found === null) return [null, null];
    return [Object.entries(schedulerFieldsOf(found)).flat(), String(found.nextMs)];
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.getJobScheduler(id))[0] !== null;
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    const found = await this.connection.read('scheduler', { queue: this.qualifiedName, id });
    return found === null ? {} : schedulerFieldsOf(found);
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const { items } = await this.#range<[string, number]>(collectionOf('repeat'), start, end, !asc);
    return items.flat().map(String);
  }

  async getJobSchedulersCount(): Promise<number> {
    const [count = 0] = await this.getCounts(['repeat']);
    return count;
  }

  getQueueMeta(): Promise<Record<string, string>> {
    return this.connection.read('meta', { queue: this.qualifiedName });
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = new Map(Object.entries(await this.getQueueMeta()));
    return fields.map((field) => meta.get(field) ?? null);
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    const [value = null] = await this.getQueueMetaFields([field]);
    return value;
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return (await this.getQueueMetaField(field)) !== null;
  }

  protected inQueue(id: string): { queue: string; id: string } {
    return { queue: this.qualifiedName, id: String(id) };
  }

  protected find(id: string, queue = this.qualifiedName): Promise<JobWithData | null> {
    return this.connection.read('job', { queue, id: String(id) });
  }

  #children(id: string, kind: ChildOutcome): ChildReader {
    return new ChildReader(this.connection, this.qualifiedName, id, kind);
  }

  /** A long range takes several reads, and is not a snapshot. */
  async #range<Item>(
    of: Collection,
    start: number,
    end: number,
    isReversed: boolean,
  ): Promise<{ items: Item[]; total: number }> {
    const request = {
      queue: this.qualifiedName,
      of,
      start: positionOf(start),
      end: positionOf(end),
      isReversed,
    };
    const items: Item[] = [];
    for (let page = await this.connection.read('page', request); ;) {
      for (const item of page.items) items.push(JSON.parse(item) as Item);
      if (page.rest === undefined) return { items, total: page.total };
      page = await this.connection.read('page', { ...request, rest: page.rest });
    }
  }
}
