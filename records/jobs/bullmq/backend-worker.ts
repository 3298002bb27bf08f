/** The part of a BullMQ backend that workers use: claiming, waiting, locks, and the end of an attempt. */
import type { KeepJobs, MinimalJob, MoveToDelayedOpts, MoveToWaitingChildrenOpts } from 'bullmq';
import type { RetryJobOpts } from 'bullmq';
import { sleep, timeoutMsMax } from '../../../common/call-scope.js';
import type { RunningWorker } from '../../service/running-work.js';
import { SpaceRefusal } from '../../service/space-demand.js';
import type { Claim } from '../state/claiming.js';
import type { RequestOf, ResultOf } from '../../operations.js';
import type { JobWithData } from '../state/reads.js';
import { BackendGetters } from './backend-getters.js';
import { failureOf, jobJsonOf, positive, retentionOf, whole } from './conversions.js';
import type { ErrorContext } from './errors.js';
import { closedConnection } from './errors.js';
import { JobLocks } from './job-locks.js';
import { idleTimeoutMs } from './standing-waits.js';

type Removal = boolean | number | KeepJobs | undefined;
type FinishedJob = Pick<MinimalJob, 'id' | 'opts'>;
type Finished = { result: unknown[]; finishedOn: number };

/** For a backend without a worker's options, whose jobs are moved by hand. */
const lockMsDefault = 30_000;

/** After a claim was refused for disk space, the worker pauses as for a rate limit. */
const spacePauseMs = 1000;

/** The size of a large result is forgotten gradually: this part of it remains after each smaller one. */
const resultSizeDecay = 7 / 8;

/** A shorter wait may end before the replica has looked at the queue. */
const conclusiveWaitMsMin = 1000;

const sharedCheckMs = 1000;

/** The shortest pause that BullMQ treats as a rate limit. */
const startPauseMs = 1;

export class BackendWorker extends BackendGetters {
  readonly minimumBlockTimeout = 0.001;
  /** In seconds, like the minimum. It is BullMQ's default. */
  readonly maximumBlockTimeout = 10;
  /** The last claim found a job, or a wait has reported one. Otherwise a claim reads first, and usually writes nothing. */
  #expectsJob = false;
  /** The time of the next delayed job, as the worker knows it. */
  #knownDueMs = 0;
  /** BullMQ claims right after a wait has timed out. That needs no read, because the wait still stands. */
  #hasWaitedInVain = false;
  /** Monotonic: the last check for stalled jobs. */
  #checkedMs: number | undefined;
  #started: Promise<unknown> | undefined;
  /** The jobs that this worker is running. */
  readonly #held = new Set<string>();
  readonly #running: RunningWorker = {
    queue: this.qualifiedName,
    jobIds: this.#held,
    isAwaited: () => this.connection.isInterrupted && this.#held.size > this.#locks.endingCount,
  };
  readonly #locks = new JobLocks(
    this.connection,
    this.qualifiedName,
    whole(this.options.lockDuration ?? lockMsDefault),
  );
  /** The size of the largest recent result. */
  #resultBytes = 0;
  /** Jobs claimed since `#mustStartJobs` last interrupted the claims. BullMQ may not have started them yet. */
  #recentClaims = 0;

  async moveToActive(token: string, name?: string): Promise<unknown[]> {
    const { running, producers } = this.connection.client;
    if (this.#hasWaitedInVain) {
      this.#hasWaitedInVain = false;
      if (this.#knownDueMs === 0 || this.#knownDueMs > Date.now())
        return this.#nextJob({ dueMs: this.#knownDueMs });
    }
    // A new worker must not report an empty queue before the jobs that were added just before it.
    await (this.#started ??= producers.settled());
    const worker = this.#claimant(token, name);
    if (worker === undefined) return [];
    if (this.#mustStartJobs()) return [null, 0, startPauseMs, 0];
    const request = { queue: this.qualifiedName, worker, nowMs: Date.now() };
    const { connection } = this;
    running.add(1);
    try {
      const claim = this.#expectsJob
        ? connection.write('claim', request, undefined, this.#expectedBytes)
        : connection.claimIfAny(request, this.#expectedBytes);
      return await this.#nextJob((await claim) ?? {});
    } catch (error) {
      this.#expectsJob = false;
      if (error instanceof SpaceRefusal) return [null, 0, spacePauseMs, 0];
      return await this.failSlowly(error);
    } finally {
      running.add(-1);
    }
  }

  /** The timeout uses the global timer, so that the fake timers of an application's tests end it. */
  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    // After `worker.disconnect()`, the loop continues, and only an error makes it pause.
    if (this.closing !== undefined) throw closedConnection();
    // A paused worker does not wait, so this one was resumed. BullMQ ends the interruption only if its loop had ended.
    this.connection.allowWaits();
    const givenMs = Math.ceil(blockTimeout * 1000);
    const roundedMs = idleTimeoutMs(this.connection.client.caller.clock, givenMs);
    const isJobDue =
      this.#knownDueMs > 0 && this.#knownDueMs <= Date.now() + Math.max(givenMs, roundedMs);
    const timeoutMs = Math.min(isJobDue ? givenMs : roundedMs, timeoutMsMax);
    // During a shutdown, a queue without jobs stands in for this one.
    const queue = this.connection.client.running.isStopping ? '' : this.qualifiedName;
    const request = { queue, knownDueMs: this.#knownDueMs };
    const found = await this.connection.wait('awaitJob', request, (onTimeout) => {
      const timer = setTimeout(onTimeout, timeoutMs);
      return { cancel: () => clearTimeout(timer) };
    });
    this.#hasWaitedInVain = found === 'timeout' && timeoutMs >= conclusiveWaitMsMin;
    if (found === undefined || found === 'timeout') return null;
    this.#expectsJob = found.dueMs === 0;
    this.#knownDueMs = found.dueMs;
    return { member: '0', score: found.dueMs };
  }

  async moveToCompleted(
    job: FinishedJob,
    returnValue: unknown,
    removeOnComplete: Removal,
    token: string,
    fetchNext: boolean,
  ): Promise<Finished> {
    const keep = retentionOf(removeOnComplete ?? this.options.removeOnComplete);
    const ending = { state: 'completed', keep, returnValue: JSON.stringify(returnValue) } as const;
    return this.#finish(job, token, fetchNext, ending);
  }

  async moveToFailed(
    job: FinishedJob,
    failedReason: string,
    removeOnFail: Removal,
    token: string,
    fetchNext: boolean,
    fieldsToUpdate?: Record<string, unknown>,
  ): Promise<Finished> {
    const keep = retentionOf(removeOnFail ?? this.options.removeOnFail);
    const failure = failureOf({ ...fieldsToUpdate, failedReason });
    return this.#finish(job, token, fetchNext, { state: 'failed', keep, failure });
  }

  moveToDelayed(
    jobId: string,
    timestamp: number,
    delay: number,
    token = '0',
    opts: MoveToDelayedOpts = {},
  ): Promise<unknown[]> {
    const request = {
      ...this.#attempt(jobId, token),
      nowMs: whole(timestamp),
      delay: whole(delay),
      isAttempt: !opts.skipAttempt,
      failure: failureOf(opts.fieldsToUpdate),
      next: opts.fetchNext ? this.#claimant(token) : undefined,
    };
    const moved = this.#writeAndClaim('postpone', request, { command: 'moveToDelayed', jobId });
    return this.#ending(request, moved, (claim) => this.#nextJob({ ...claim, dueMs: 0 }));
  }

  retryJob(jobId: string, lifo: boolean, token = '0', opts: RetryJobOpts = {}): Promise<void> {
    const failure = failureOf(opts.fieldsToUpdate);
    const request = { ...this.#attempt(jobId, token), lifo: Boolean(lifo), failure };
    const moved = this.connection.write('retry', request, { command: 'retryJob', jobId });
    return this.#ending(request, moved, () => undefined);
  }

  moveJobFromActiveToWait(jobId: string, token = '0'): Promise<number> {
    const context = { command: 'moveJobFromActiveToWait', jobId };
    const request = this.#attempt(jobId, token);
    const moved = this.connection.write('giveBack', request, context);
    return this.#ending(request, moved, (leftMs) => leftMs);
  }

  async moveToWaitingChildren(
    jobId: string,
    token: string,
    { child }: MoveToWaitingChildrenOpts = {},
  ): Promise<boolean> {
    const request = {
      ...this.#attempt(jobId, token),
      child: child && `${child.queue}:${child.id}`,
    };
    const context = { command: 'moveToWaitingChildren', jobId };
    const moved = this.connection.write('awaitChildren', request, context);
    const isMoved = await this.#locks.keepDuring({ id: jobId, token }, moved);
    if (isMoved) this.#letGo(jobId);
    return isMoved;
  }

  async extendLock(jobId: string, token: string, duration: number): Promise<number> {
    return 1 - (await this.extendLocks([jobId], [token], duration)).length;
  }

  async extendLocks(jobIds: string[], tokens: string[], duration: number): Promise<string[]> {
    const locks = jobIds.map((id, index) => ({ id, token: tokens[index] ?? '' }));
    const lost = await this.#locks.extend(locks, whole(duration));
    for (const id of lost) this.#letGo(id);
    return lost;
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    await this.#untilSharedCheck();
    const request = {
      queue: this.qualifiedName,
      stallsMax: whole(this.options.maxStalledCount ?? 1),
    };
    const stalled: string[] = [];
    for (;;) {
      const { ids, isDone } = await this.connection.read('recoverStalled', request);
      stalled.push(...ids);
      if (isDone) return stalled;
    }
  }

  override async close(force?: boolean): Promise<void> {
    for (const id of this.#held) this.#letGo(id);
    this.connection.client.running.workers.delete(this.#running);
    await super.close(force);
  }

  /**
   * BullMQ fills all free slots before it starts any of their jobs, unless a rate limit interrupts it. If commits are slow,
   * the claims never reach the limit, and `concurrency` jobs would start together. So every `max` claims are followed by
   * a pause, which lasts until the next turn of the event loop, when their handlers have been called.
   */
  #mustStartJobs(): boolean {
    const { limiter, concurrency = 1 } = this.options;
    this.#recentClaims = Math.min(this.#recentClaims, this.#held.size);
    if (!limiter || concurrency <= limiter.max || this.#recentClaims < limiter.max) return false;
    this.connection.client.caller.clock.soon(() => (this.#recentClaims = 0));
    return true;
  }

  /** After the first, rare checks for stalled jobs begin at whole seconds, so that those of a process share a read. */
  async #untilSharedCheck(): Promise<void> {
    const { clock, closing } = this.connection.client.caller;
    const [lastMs, nowMs] = [this.#checkedMs, clock.monotonicMs()];
    this.#checkedMs = nowMs;
    if (lastMs === undefined || nowMs - lastMs < 10 * sharedCheckMs) return;
    await sleep(clock, Math.ceil(sharedCheckMs - (nowMs % sharedCheckMs)), closing).catch(
      () => undefined,
    );
  }

  /** Undefined while the backend or the process is shutting down. */
  #claimant(token: string, name = this.options.name): RequestOf<'claim'>['worker'] | undefined {
    if (this.closing !== undefined || this.connection.client.running.isStopping) return undefined;
    const { lockDuration = lockMsDefault, limiter } = this.options;
    return {
      token,
      name: name || undefined,
      lockMs: whole(lockDuration),
      limiter: limiter
        ? { max: whole(limiter.max), duration: whole(Math.floor(limiter.duration)) }
        : undefined,
    };
  }

  #attempt(id: string, token = ''): { queue: string; id: string; token: string; nowMs: number } {
    return { queue: this.qualifiedName, id, token, nowMs: Date.now() };
  }

  async #finish(
    { id: jobId = '', opts }: FinishedJob,
    token: string,
    fetchNext: boolean,
    ending: Pick<RequestOf<'finish'>, 'state' | 'keep' | 'returnValue' | 'failure'>,
  ): Promise<Finished> {
    const request = {
      ...this.#attempt(jobId, token),
      ...ending,
      attempts: positive(opts.attempts),
      metricPoints: positive(this.options.metrics?.maxDataPoints),
      next: fetchNext ? this.#claimant(token) : undefined,
    };
    const bytes = (ending.returnValue ?? ending.failure?.stacktrace ?? '').length;
    this.#resultBytes = Math.max(bytes, this.#resultBytes * resultSizeDecay);
    const moved = this.#writeAndClaim('finish', request, { command: 'moveToFinished', jobId });
    const result = await this.#ending(request, moved, (claim) => this.#nextJob(claim));
    return { result, finishedOn: request.nowMs };
  }

  /** What the running jobs will probably store. A claim must leave space for it. */
  get #expectedBytes(): number {
    return Math.ceil(this.#resultBytes * this.#held.size);
  }

  /** Claims are refused before results are, so the result is then written without its claim of the next job. */
  async #writeAndClaim<Name extends 'finish' | 'postpone'>(
    name: Name,
    request: RequestOf<Name>,
    context: ErrorContext,
  ): Promise<ResultOf<Name>> {
    try {
      return await this.connection.write(name, request, context, this.#expectedBytes);
    } catch (error) {
      if (!(error instanceof SpaceRefusal) || request.next === undefined) throw error;
      return this.connection.write(name, { ...request, next: undefined }, context);
    }
  }

  /** The process is not idle between the end of one job and the claim that came with it. */
  async #ending<Value, Result>(
    { id, token }: { readonly id: string; readonly token: string },
    moved: Promise<Value>,
    then: (value: Value) => Result | Promise<Result>,
  ): Promise<Result> {
    const { running } = this.connection.client;
    running.add(1);
    try {
      const written = this.#locks.keepDuring({ id, token }, moved);
      return await then(await written.finally(() => this.#letGo(id)));
    } finally {
      running.add(-1);
    }
  }

  #letGo(id: string): void {
    if (this.#held.delete(id)) this.connection.client.running.add(-1);
  }

  /** BullMQ's tuple: the job, its ID, the wait for the rate limit, and the time of the next delayed job. */
  async #nextJob(claim: Claim & { readonly found?: JobWithData | null }): Promise<unknown[]> {
    const { claimed, limitMs = 0, dueMs = 0 } = claim;
    this.#expectsJob = claimed !== undefined;
    this.#knownDueMs = dueMs;
    const found =
      claimed && (claim.found === undefined ? await this.find(claimed.id) : claim.found);
    // BullMQ sleeps as soon as it is told of a rate limit, and would not start a job that the same batch has claimed.
    if (limitMs > 0)
      await new Promise<void>((resolve) => this.connection.client.caller.clock.soon(resolve));
    if (!found) this.#recentClaims = 0;
    if (!found) return limitMs + dueMs > 0 ? [null, 0, limitMs, dueMs] : [];
    const { id } = found.job;
    this.#recentClaims += 1;
    if (!this.#held.has(id) && this.closing === undefined) {
      this.#held.add(id);
      this.connection.client.running.workers.add(this.#running);
      this.connection.client.running.add(1);
    }
    return [jobJsonOf(found), id, 0, 0];
  }
}
