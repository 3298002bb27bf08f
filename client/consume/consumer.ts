/**
 * One replica of a consumer. It alternates between two states until it is stopped:
 *
 *     standby ──acquires the cursor──▶ active ──loses it, or finds it moved or restored──▶ standby
 *
 * While it is active, one loop delivers entries, and another renews the lease and saves the progress. Each tenure begins
 * at the saved position, so a consumer obeys an operator and a restore in the same way in which it takes over.
 */
import type { CallOptions, Limits } from '../../common/call-scope.js';
import {
  callOptionTypes,
  deferred,
  explained,
  Scope,
  sleep,
  timeoutMsMax,
  untilAborted,
  withinLimits,
} from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { checkOptions } from '../../common/option-types.js';
import { printable } from '../../common/printable.js';
import { formatElapsed } from '../../common/wording.js';
import type { CursorHolder } from '../../proto/cursor-lease.js';
import { crashReason } from '../../proto/cursor-lease.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { callTimeoutMsDefault, idleCheckMs, slowCheckMs } from '../timing.js';
import { SavedPosition } from './checkpoints.js';
import type { ConsumerOptions, LogWorker } from './consume-options.js';
import type { Report } from './consumer-errors.js';
import { reporterFor } from './consumer-errors.js';
import { cursorCommand, cursorTitle } from './cursor-commands.js';
import { CursorLease } from './cursor-lease.js';
import type { JoinGroup } from './deliveries.js';
import { FailedAttempt } from './deliveries.js';
import { holderWatch } from './holder-watch.js';
import { Progress } from './progress.js';
import { renew } from './renewals.js';
import { deliver } from './retries.js';
import { consumersOf, handlerWaitMsDefault } from './running-consumers.js';
import type { Attempt, LeaseReply, KnownCursor, Place, Source } from './source.js';
import { Tenure } from './tenure.js';

const defaults = { leaseMs: 10_000, backoffMs: 1000, closeTimeoutMs: handlerWaitMsDefault };

/** Without `follow`, so many failures in a row end the consumer. */
const scriptFailuresMax = 3;

/** How long a handler is awaited after its signal was aborted. */
const abortGraceMs = 1000;

/** The limits of the last save. Several elections fit into the longer one. */
const lastSaveMs = { min: 1000, max: 10_000 };

/** The limit of a release that has nothing to save. */
const releaseMsMax = 2000;

/** The pause after a refused attempt to acquire the cursor. */
const refusalPauseMs = 5000;

/** The saved position no longer belongs to what was read. */
const historyCodes: ReadonlySet<ErrorCode> = new Set(['HISTORY_CHANGED', 'OFFSET_BEYOND_END']);

/** No operator can repair these for a running consumer. */
const finalCodes: ReadonlySet<ErrorCode> = new Set(['UNKNOWN_LOG', 'CLOSED']);

/** What `loglog tail` needs beyond the public options. */
export interface CommandParts<Delivery> {
  /** Called whenever the entries are read again from the last one that is done. */
  readonly onStart: () => void;
  readonly joinGroup?: JoinGroup<Delivery>;
}

export interface ConsumerParts<At extends Place, Delivery extends Attempt> {
  readonly source: Source<At, Delivery>;
  readonly options: ConsumerOptions<Delivery, unknown> & { readonly from?: Place | undefined };
  readonly handler: (delivery: Delivery) => unknown;
  /** With it, the consumer fails where it would stand by. */
  readonly command?: CommandParts<Delivery> | undefined;
}

export class Consumer<At extends Place, Delivery extends Attempt> implements LogWorker {
  readonly source: Source<At, Delivery>;
  /** Whether a caller awaits the end. It gets the errors that a worker would report and outlast. */
  readonly isAwaited: boolean;
  readonly #parts: ConsumerParts<At, Delivery>;
  readonly #clock: Clock;
  readonly #lease: CursorLease<At>;
  readonly #saved: SavedPosition<At> | undefined;
  readonly #progress: Progress<At>;
  /** Aborted when no further entry may begin. */
  readonly #running: Scope;
  /** Aborted when the consumer has ended. */
  readonly #life: Scope;
  readonly #ended = deferred<void>();
  readonly #stopped = new LogLogError('CLOSED', 'the consumer was stopped');
  readonly #report: Report<Delivery>;
  #tenure: Tenure<At> | undefined;
  /** False while this session certainly has no lease. */
  #mayHold = false;
  #isRemoved = false;
  #lastSaveMs = lastSaveMs.max;

  constructor(parts: ConsumerParts<At, Delivery>) {
    const { source, options, command } = parts;
    const { leaseMs = defaults.leaseMs, follow = true, checkpoint, signal } = options;
    const { clock } = source.environment;
    this.source = source;
    this.isAwaited = !follow || command !== undefined;
    this.#parts = parts;
    this.#clock = clock;
    this.#lease = new CursorLease(source, leaseMs, checkpoint !== undefined);
    this.#saved = checkpoint && new SavedPosition(checkpoint, source);
    this.#progress = new Progress(source, this.#saved, () => this.#tenure);
    this.#life = new Scope(clock, 'the consumer', {});
    this.#running = new Scope(clock, 'the consumer', { signal }, source.closing);
    this.#running.onAbort((reason) => {
      if (reason !== this.#stopped) void this.stop({ timeoutMs: defaults.closeTimeoutMs });
    });
    this.#report = reporterFor(source.environment, source.cursor, options, this.#life.signal);
  }

  /** Resolves when the consumer has ended, and its last save has settled. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /** Resolves when the cursor exists or, if a caller awaits the end, when the consumer has caught up. */
  async start(): Promise<void> {
    const consumers = consumersOf(this.source.environment);
    // A worker that took the cursor during a shutdown would be cut off within an entry.
    if (consumers.isShuttingDown && !this.isAwaited) return this.#end();
    consumers.add(this);
    let known: KnownCursor<At>;
    try {
      known = await this.#place();
    } catch (error) {
      this.#end();
      if (this.isAwaited || !consumers.isShuttingDown) throw error;
      return;
    }
    if (!this.isAwaited) consumers.replaceWith(this);
    const run = (this.isAwaited ? this.#run(known) : this.#work(known)).finally(() => this.#end());
    if (this.isAwaited) await run;
  }

  async caughtUp(options: CallOptions = {}): Promise<void> {
    checkOptions('caughtUp', options, callOptionTypes);
    const limits = { ...options, timeoutMs: options.timeoutMs ?? callTimeoutMsDefault };
    const wait = (signal: AbortSignal): Promise<void> => this.#progress.untilCaughtUp(signal);
    const what = `waiting for ${this.#title}`;
    await withinLimits(this.#clock, what, limits, wait, this.#life.signal).catch(
      (error: unknown) => {
        const { error: reason } = this.#tenure?.failure ?? {};
        const last = reason === undefined ? undefined : new LogLogError('UNAVAILABLE', reason);
        throw explained(asLogLogError(error), last);
      },
    );
  }

  async close(options: CallOptions = {}): Promise<void> {
    checkOptions('close', options, callOptionTypes);
    const { timeoutMs = defaults.closeTimeoutMs, signal } = options;
    await keepingAlive(this.stop({ timeoutMs, signal }), this.source.environment);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** Like `close`, without its checks. A later call can have a shorter timeout. */
  async stop(limits: Limits & { readonly timeoutMs: number }): Promise<void> {
    const stopped = this.#stopped;
    const deadline = new Scope(this.#clock, 'closing', limits);
    this.#lastSaveMs = Math.min(this.#lastSaveMs, Math.max(lastSaveMs.min, limits.timeoutMs));
    this.#running.abort(stopped);
    await untilAborted(this.ended, deadline.signal).catch(() => this.#abortHandler());
    deadline.end();
    await this.ended;
  }

  #abortHandler(): void {
    const tenure = this.#tenure;
    if (tenure === undefined || tenure.ended.aborted) return;
    const message = `${this.#title} was closed before its handler had finished, so that entry will be repeated; give close a longer timeoutMs, and do not await it inside the handler`;
    if (tenure.begun > tenure.done) this.#report(new LogLogError('DEADLINE', message));
    tenure.end(this.#stopped);
  }

  #end(): void {
    this.#running.end();
    this.#life.abort(new LogLogError('CLOSED', 'the consumer has ended'));
    this.#ended.resolve();
  }

  async #place(): Promise<KnownCursor<At>> {
    const { from, since, last } = this.#parts.options;
    const { signal } = this.#running;
    if (from === 'end' || (since ?? last) !== undefined) await this.#saved?.fixStart(signal);
    const known = await this.source.ensureCursor(signal);
    if ((from ?? since ?? last) === undefined) await this.#saved?.refuseReplay(known, signal);
    return known;
  }

  /** Runs as a worker. Never rejects. */
  async #work(known: KnownCursor<At>): Promise<void> {
    await this.#run(known).catch((error: unknown) => {
      // The deletion of a log closes its client, which the application has not asked for.
      if (error !== this.#running.reason || asLogLogError(error).code === 'UNKNOWN_LOG')
        this.#report(error);
      this.#life.abort(asLogLogError(error));
    });
    // A process that exited now would be restarted by its manager, create the cursor again, and repeat the whole log.
    const { signal } = this.#running;
    while (this.#isRemoved && !signal.aborted)
      await sleep(this.#clock, timeoutMsMax, signal).catch(() => {});
  }

  /** Resolves when the consumer has caught up, and rejects with the reason of any other end. */
  async #run(start: KnownCursor<At>): Promise<void> {
    try {
      for (let known = start; ;) {
        const tenure = await this.#acquire(known);
        if (tenure === undefined || (await this.#serve(tenure, start.end))) break;
        known = { end: start.end, offset: tenure.saved, lineage: tenure.lineage };
        this.#tenure = undefined;
      }
    } catch (error) {
      await this.#release().catch((failure: unknown) => this.#report(failure));
      throw error instanceof FailedAttempt ? error.cause : error;
    }
    await this.#release();
  }

  /** Returns undefined if the cursor has reached the end for which a caller waits. */
  async #acquire(start: KnownCursor<At>): Promise<Tenure<At> | undefined> {
    const { signal } = this.#running;
    const { command, options } = this.#parts;
    const isDone = async (offset: At): Promise<boolean> =>
      options.follow === false && (await this.#progress.hasReached(offset, start, signal));
    // A script that finds nothing to do writes nothing. A command is refused even then.
    const isSettled = start.offset >= start.end && start.hasFailure !== true;
    if (command === undefined && isSettled && (await isDone(start.offset))) return undefined;
    const checkHolder = holderWatch(this.source, scriptFailuresMax, this.#report);
    let known = start;
    for (let waitMs = 0; ; waitMs = this.isAwaited ? slowCheckMs : idleCheckMs) {
      const reply = await this.#tryToAcquire(waitMs);
      const { offset, epoch, lineage, holder } = reply;
      if (this.isAwaited && lineage !== known.lineage) throw this.#restored();
      if (offset === undefined) {
        this.#isRemoved = lineage === known.lineage;
        if (this.#isRemoved) throw this.#removed();
        await this.source.recreateCursor(known.offset, signal);
        continue;
      }
      known = { ...known, offset, lineage };
      if (epoch !== undefined) return this.#begin({ ...reply, offset, epoch });
      // A holder that this leader has not heard from may have crashed before the node started.
      if (command !== undefined && holder?.process !== undefined) throw this.#held(holder);
      if (await isDone(offset)) return undefined;
      if (options.follow === false && holder !== undefined) await checkHolder(holder, signal);
    }
  }

  async #tryToAcquire(waitMs: number): Promise<LeaseReply<At>> {
    const { signal } = this.#running;
    for (;;) {
      try {
        // A holder that was alive would have created a missing position.
        const challenges = waitMs === 0 || (await this.#saved?.isMissing(signal)) === true;
        this.#mayHold = true;
        const reply = await this.#lease.acquire(waitMs, challenges, signal);
        this.#mayHold = reply.epoch !== undefined;
        return reply;
      } catch (error) {
        if (signal.aborted || this.#isFinal(asLogLogError(error))) throw error;
        this.#report(error);
        await sleep(this.#clock, refusalPauseMs, signal);
      }
    }
  }

  async #begin(reply: LeaseReply<At> & { offset: At; epoch: number }): Promise<Tenure<At>> {
    const { offset, epoch, lineage, crashes: count = 0 } = reply;
    // A command's entries cannot end its process.
    const isSuspect = count > 0 && this.#parts.command === undefined;
    const crashes = isSuspect
      ? { count, ...(await this.source.end(this.#running.signal)) }
      : undefined;
    if (isSuspect && count > 1)
      this.#report(new LogLogError('UNAVAILABLE', `${this.#title}: ${crashReason(count)}`));
    const grant = { offset, epoch, lineage, crashes, hasCheckpoint: this.#saved !== undefined };
    this.#tenure = new Tenure(this.#clock, grant, (tenure) => this.#expired(tenure));
    this.#tenure.extend(reply);
    return this.#tenure;
  }

  /** Returns true when the consumer has caught up, and false when it has to acquire the cursor again. */
  async #serve(tenure: Tenure<At>, end: At): Promise<boolean> {
    const scope = new Scope(this.#clock, 'delivering', {}, this.#running.signal);
    scope.endWith(tenure.ended);
    let last: LeaseReply<At> | undefined;
    const renewing = this.#renew(tenure).then((reply) =>
      Promise.reject(this.#lost((last = reply).holder)),
    );
    const delivering = this.#deliver(tenure, end, scope.signal);
    try {
      await untilAborted(Promise.race([delivering, renewing]), tenure.ended);
      return true;
    } catch (error) {
      tenure.end(asLogLogError(error));
      // A handler that hangs must not keep an operator from skipping its entry.
      const limits = { timeoutMs: abortGraceMs };
      await withinLimits(this.#clock, 'the handler', limits, () => delivering).catch(() => {});
      if (this.#running.reason !== undefined) throw this.#running.reason;
      if (last?.isMoved === true && last.offset !== undefined)
        await this.#obey(tenure, last.offset);
      const { code } = asLogLogError(error);
      if (code === 'CONDITION_FAILED' || (historyCodes.has(code) && !this.isAwaited)) return false;
      throw historyCodes.has(code) ? this.#restored() : error;
    } finally {
      tenure.end(new LogLogError('CLOSED', 'the consumer has ended'));
      scope.end();
    }
  }

  #deliver(tenure: Tenure<At>, end: At, signal: AbortSignal): Promise<void> {
    const { source, handler, options, command } = this.#parts;
    const { follow = true, backoffMs = defaults.backoffMs, attemptMs } = options;
    const reading = { source, saved: this.#saved, to: follow ? undefined : end };
    const handling = {
      handler,
      joinGroup: command?.joinGroup,
      onRead: command?.onStart,
      attemptMs,
    };
    const failuresMax = follow || command !== undefined ? Infinity : scriptFailuresMax;
    const failing = { backoffMs, failuresMax, isFinal: this.#endsTenure, report: this.#report };
    return deliver(tenure, { ...reading, ...handling, ...failing }, signal);
  }

  #renew(tenure: Tenure<At>): Promise<LeaseReply<At>> {
    const { leaseMs = defaults.leaseMs } = this.#parts.options;
    const [clock, lease, title] = [this.#clock, this.#lease, this.#title];
    const failing = { title, isFinal: this.#endsTenure, report: this.#report };
    return renew(tenure, { clock, lease, leaseMs, ...failing });
  }

  /**
   * Carries an operator's move over to the checkpoint. The next acquisition tells the operator that it has succeeded, so a
   * failure delays that until the operator has stopped waiting.
   */
  async #obey({ saved: previous }: Tenure<At>, offset: At): Promise<void> {
    const obey = async (signal: AbortSignal): Promise<void> => {
      for (;;) {
        try {
          return await this.#saved?.obey(previous, offset, signal);
        } catch (error) {
          if (!signal.aborted) this.#report(error);
          await sleep(this.#clock, abortGraceMs, signal);
        }
      }
    };
    const limits = { timeoutMs: this.#lease.leaseMs };
    await withinLimits(
      this.#clock,
      `moving the checkpoint of ${this.#title}`,
      limits,
      obey,
      this.#running.signal,
    ).catch((error: unknown) => this.#report(error));
  }

  async #release(): Promise<void> {
    const tenure = this.#tenure;
    if (!this.#mayHold || this.source.closing.aborted) return;
    const what = `saving ${this.#title}`;
    const hasProgress = tenure !== undefined && tenure.done !== tenure.saved;
    // With nothing to save, an outage is not worth waiting for: the lease expires.
    const limits = {
      timeoutMs: Math.min(this.#lastSaveMs, hasProgress ? Infinity : releaseMsMax),
    };
    const work = async (signal: AbortSignal): Promise<void> => {
      if (tenure === undefined) return this.#lease.release(signal);
      try {
        await this.#lease.finish(tenure, signal);
      } catch (error) {
        if (!historyCodes.has(asLogLogError(error).code)) throw error;
        await this.#lease.release(signal);
        throw this.#restored();
      }
    };
    await withinLimits(this.#clock, what, limits, work, this.source.closing).catch(
      (error: unknown) => {
        if (hasProgress) throw error;
      },
    );
  }

  #isFinal({ code }: LogLogError): boolean {
    return this.isAwaited || finalCodes.has(code);
  }

  readonly #endsTenure = (error: LogLogError): boolean =>
    historyCodes.has(error.code) || this.#isFinal(error);

  #expired(tenure: Tenure<At>): LogLogError {
    this.#lease.noteExpiry(tenure);
    const lease = formatElapsed(this.#lease.leaseMs);
    const message = `the lease has expired, so the consumer waits until it is renewed; check the cluster, or raise leaseMs (now ${lease}) if the handler blocks the event loop`;
    const error = new LogLogError('UNAVAILABLE', message);
    this.#report(error);
    return error;
  }

  /** Reports a takeover, which repeats entries. An operator who moves the cursor needs no warning. */
  #lost(holder: CursorHolder | undefined): LogLogError {
    const cause = holder === undefined ? 'moved or removed' : 'taken over after the lease expired';
    const error = new LogLogError('CONDITION_FAILED', `${this.#title} was ${cause}`);
    if (holder !== undefined) this.#report(error);
    return error;
  }

  #held({ process = '', leaseLeftMs }: CursorHolder): LogLogError {
    const message =
      `${this.#title} is held by ${printable(process)}, whose lease ends in ${Math.ceil(leaseLeftMs / 1000)} s unless it is renewed; ` +
      `to inspect it without moving it, run ${cursorCommand('show', this.source.cursor)}`;
    return new LogLogError('CONDITION_FAILED', message);
  }

  #removed(): LogLogError {
    return new LogLogError('CLOSED', `${this.#title} was removed, so its consumer has stopped`);
  }

  #restored(): LogLogError {
    const message = `the log was restored, recovered or reverted while ${this.#title} was in use; start again to resume at its restored position`;
    return new LogLogError('HISTORY_CHANGED', message);
  }

  get #title(): string {
    return cursorTitle(this.source.cursor);
  }
}
