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
  Scope,
  sleep,
  timeoutMsMax,
  untilAborted,
  withinLimits,
} from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { checkOptions, shown } from '../../common/option-types.js';
import { printable } from '../../common/printable.js';
import { formatElapsed } from '../../common/wording.js';
import type { CursorHolder } from '../../proto/cursor-lease.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LogBounds } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { ReadContext } from '../read/read-start.js';
import { idleCheckMs, slowCheckMs } from '../timing.js';
import type { Handler, LogConsumeOptions, LogWorker } from './consume-options.js';
import type { Report } from './consumer-errors.js';
import { reporterFor } from './consumer-errors.js';
import type { NamedCursor } from './cursor-commands.js';
import { cursorCommand, missedEntries } from './cursor-commands.js';
import type { LeaseReply } from './cursor-lease.js';
import { CursorLease } from './cursor-lease.js';
import type { JoinGroup } from './deliveries.js';
import { Deliveries } from './deliveries.js';
import type { Placement } from './new-cursor.js';
import { ensureCursor, recreateCursor } from './new-cursor.js';
import { consumersOf, handlerWaitMsDefault } from './running-consumers.js';
import { Tenure } from './tenure.js';

const defaults = { leaseMs: 10_000, backoffMs: 1000, closeTimeoutMs: handlerWaitMsDefault };

/** Leaves a save 200 ms to commit, so that a crash repeats at most a second of work. */
const renewalMsMax = 800;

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
export interface CommandParts extends Pick<Placement, 'lineage' | 'node'> {
  /** Called when a tenure begins, which is at the saved position. */
  readonly onStart: () => void;
  readonly joinGroup?: JoinGroup;
}

export interface ConsumerParts {
  readonly cluster: ClusterView;
  readonly bounds: LogBounds;
  readonly cursor: NamedCursor;
  readonly options: LogConsumeOptions;
  readonly handler: Handler;
  /** With it, the consumer fails where it would stand by. */
  readonly command?: CommandParts | undefined;
}

export class Consumer implements LogWorker {
  readonly cluster: ClusterView;
  readonly #parts: ConsumerParts;
  readonly #clock: Clock;
  readonly #lease: CursorLease;
  readonly #renewalMs: number;
  /** Whether a caller awaits the end. It gets the errors that a worker would report and outlast. */
  readonly #isAwaited: boolean;
  /** Aborted when no further entry may begin. */
  readonly #running: Scope;
  /** Aborted when the consumer has ended. */
  readonly #life: Scope;
  readonly #ended = deferred<void>();
  readonly #stopped = new LogLogError('CLOSED', 'the consumer was stopped');
  readonly #report: Report;
  #tenure: Tenure | undefined;
  /** False while this session certainly has no lease. */
  #mayHold = false;
  #isRemoved = false;
  /** The cursor as it was last seen. */
  #known = { offset: 0, lineage: 0 };
  /** The end of the entries at the start. */
  #dataEnd = 0;
  #lastSaveMs = lastSaveMs.max;

  constructor(parts: ConsumerParts) {
    const { cluster, cursor, options, command } = parts;
    const { leaseMs = defaults.leaseMs, follow = true, signal } = options;
    const { clock } = cluster.environment;
    this.cluster = cluster;
    this.#parts = parts;
    this.#clock = clock;
    this.#lease = new CursorLease(cluster, cursor.name, leaseMs);
    this.#renewalMs = Math.min(renewalMsMax, leaseMs / 4);
    this.#isAwaited = !follow || command !== undefined;
    this.#life = new Scope(clock, 'the consumer', {});
    this.#running = new Scope(clock, 'the consumer', { signal }, cluster.closing);
    this.#running.onAbort((reason) => {
      if (reason !== this.#stopped) void this.stop({ timeoutMs: defaults.closeTimeoutMs });
    });
    this.#report = reporterFor(cluster.environment, cursor, options, this.#life.signal);
  }

  /** Resolves when the consumer has ended, and its last save has settled. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /** Resolves when the cursor exists or, if a caller awaits the end, when the consumer has caught up. */
  async start(): Promise<void> {
    const consumers = consumersOf(this.cluster.environment);
    // A worker that took the cursor during a shutdown would be cut off within an entry.
    if (consumers.isShuttingDown && !this.#isAwaited) return this.#end();
    consumers.add(this);
    try {
      await this.#place();
    } catch (error) {
      this.#end();
      if (this.#isAwaited || !consumers.isShuttingDown) throw error;
      return;
    }
    const run = (this.#isAwaited ? this.#run() : this.#work()).finally(() => this.#end());
    if (this.#isAwaited) await run;
  }

  async close(options: CallOptions = {}): Promise<void> {
    checkOptions('close', options, callOptionTypes);
    const { timeoutMs = defaults.closeTimeoutMs, signal } = options;
    await keepingAlive(this.stop({ timeoutMs, signal }), this.cluster.environment);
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

  #contextFor(signal: AbortSignal): ReadContext {
    return { cluster: this.cluster, bounds: this.#parts.bounds, signal };
  }

  async #place(): Promise<void> {
    const { cursor, options, command } = this.#parts;
    const { from, since, last } = options;
    const placement = { from, since, last, lineage: command?.lineage, node: command?.node };
    const context = this.#contextFor(this.#running.signal);
    const { offset, known } = await ensureCursor(context, cursor.name, placement);
    this.#known = { offset, lineage: known.lineage };
    this.#dataEnd = known.dataEnd;
  }

  get #to(): number {
    return this.#parts.options.follow === false ? this.#dataEnd : Infinity;
  }

  /** Runs as a worker. Never rejects. */
  async #work(): Promise<void> {
    await this.#run().catch((error: unknown) => {
      // The deletion of a log closes its client, which the application has not asked for.
      if (error !== this.#running.reason || asLogLogError(error).code === 'UNKNOWN_LOG')
        this.#report(error);
    });
    // A process that exited now would be restarted by its manager, create the cursor again, and repeat the whole log.
    const { signal } = this.#running;
    while (this.#isRemoved && !signal.aborted)
      await sleep(this.#clock, timeoutMsMax, signal).catch(() => {});
  }

  /** Resolves when the consumer has caught up, and rejects with the reason of any other end. */
  async #run(): Promise<void> {
    try {
      for (;;) {
        const tenure = await this.#acquire();
        if (tenure === undefined || (await this.#serve(tenure))) break;
        this.#known = { offset: tenure.saved, lineage: tenure.lineage };
        this.#tenure = undefined;
      }
    } catch (error) {
      await this.#release().catch((failure: unknown) => this.#report(failure));
      throw error;
    }
    await this.#release();
  }

  /** Returns undefined if the cursor has reached the end for which a caller waits. */
  async #acquire(): Promise<Tenure | undefined> {
    const { signal } = this.#running;
    const { command } = this.#parts;
    // A script that finds nothing to do writes nothing. A command is refused even then.
    if (this.#known.offset >= this.#to && command === undefined) return undefined;
    for (let waitMs = 0; ; waitMs = this.#isAwaited ? slowCheckMs : idleCheckMs) {
      const reply = await this.#tryToAcquire(waitMs);
      const { offset, epoch, lineage, holder } = reply;
      if (this.#isAwaited && lineage !== this.#known.lineage) throw this.#restored();
      if (offset === undefined) {
        this.#isRemoved = lineage === this.#known.lineage;
        if (this.#isRemoved) throw this.#removed();
        await recreateCursor(this.#contextFor(signal), this.#parts.cursor.name, this.#known.offset);
        continue;
      }
      this.#known = { offset, lineage };
      if (epoch !== undefined) {
        const onExpiry = (tenure: Tenure): LogLogError => this.#expired(tenure);
        this.#tenure = new Tenure(this.#clock, { offset, epoch, lineage }, onExpiry);
        this.#tenure.extend(reply);
        command?.onStart();
        return this.#tenure;
      }
      // A holder that this leader has not heard from may have crashed before the node started.
      if (command !== undefined && holder?.process !== undefined) throw this.#held(holder);
      if (offset >= this.#to) return undefined;
    }
  }

  async #tryToAcquire(waitMs: number): Promise<LeaseReply> {
    const { signal } = this.#running;
    for (;;) {
      try {
        this.#mayHold = true;
        const reply = await this.#lease.acquire(waitMs, signal);
        this.#mayHold = reply.epoch !== undefined;
        return reply;
      } catch (error) {
        if (signal.aborted || this.#isFinal(error)) throw error;
        this.#report(error);
        await sleep(this.#clock, refusalPauseMs, signal);
      }
    }
  }

  /** Returns true when the consumer has caught up, and false when it has to acquire the cursor again. */
  async #serve(tenure: Tenure): Promise<boolean> {
    const scope = new Scope(this.#clock, 'delivering', {}, this.#running.signal);
    scope.endWith(tenure.ended);
    const renewing = this.#renew(tenure);
    const delivering = this.#deliver(tenure, scope.signal);
    try {
      await untilAborted(Promise.race([delivering, renewing]), tenure.ended);
      return true;
    } catch (error) {
      tenure.end(asLogLogError(error));
      // A handler that hangs must not keep an operator from skipping its entry.
      const limits = { timeoutMs: abortGraceMs };
      await withinLimits(this.#clock, 'the handler', limits, () => delivering).catch(() => {});
      if (this.#running.reason !== undefined) throw this.#running.reason;
      const { code } = asLogLogError(error);
      if (code === 'CONDITION_FAILED' || (historyCodes.has(code) && !this.#isAwaited)) return false;
      throw historyCodes.has(code) ? this.#restored() : error;
    } finally {
      tenure.end(new LogLogError('CLOSED', 'the consumer has ended'));
      scope.end();
    }
  }

  async #deliver(tenure: Tenure, signal: AbortSignal): Promise<void> {
    const { handler, options, command } = this.#parts;
    const deliveries = new Deliveries(this.#contextFor(signal), tenure, {
      handler,
      joinGroup: command?.joinGroup,
      backoffMs: options.backoffMs ?? defaults.backoffMs,
      to: this.#to,
      node: command?.node,
      onFailure: this.#report,
    });
    for (;;) {
      try {
        return await deliveries.run();
      } catch (cause) {
        const error = this.#explained(asLogLogError(cause));
        if (signal.aborted || historyCodes.has(error.code) || this.#isFinal(error)) throw error;
        await deliveries.backOff(tenure.done, error);
      }
    }
  }

  /** Continues while a stopped consumer waits for its handler. Rejects with the reason why the tenure is over. */
  async #renew(tenure: Tenure): Promise<never> {
    for (let [delayMs, isRefused] = [this.#renewalMs, false]; ;) {
      await sleep(this.#clock, delayMs, tenure.ended);
      const dueMs = this.#clock.monotonicMs() + this.#renewalMs;
      const reply = await this.#lease.renew(tenure, tenure.ended).catch((error: unknown) => {
        const { code } = asLogLogError(error);
        if (tenure.ended.aborted || historyCodes.has(code) || this.#isFinal(error)) throw error;
        if (!isRefused) this.#report(error);
      });
      isRefused = reply === undefined;
      delayMs = Math.max(0, dueMs - this.#clock.monotonicMs());
      if (reply === undefined) continue;
      if (!tenure.accept(reply)) throw this.#lost(reply.holder);
      tenure.extend(reply);
    }
  }

  async #release(): Promise<void> {
    const tenure = this.#tenure;
    if (!this.#mayHold || this.cluster.closing.aborted) return;
    const what = `saving cursor ${shown(this.#parts.cursor.name)}`;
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
    await withinLimits(this.#clock, what, limits, work, this.cluster.closing).catch(
      (error: unknown) => {
        if (hasProgress) throw error;
      },
    );
  }

  #isFinal(error: unknown): boolean {
    return this.#isAwaited || finalCodes.has(asLogLogError(error).code);
  }

  #explained(error: LogLogError): LogLogError {
    const { code, firstOffset } = error;
    if (code !== 'OFFSET_TRIMMED' || firstOffset === undefined) return error;
    const message = `${this.#title} ${missedEntries(this.#parts.cursor, firstOffset)}`;
    return new LogLogError(code, message, { firstOffset });
  }

  #expired(tenure: Tenure): LogLogError {
    const lease = formatElapsed(this.#lease.noteExpiry(tenure));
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
      `to inspect it without moving it, run ${cursorCommand('show', this.#parts.cursor)}`;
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
    return `cursor ${shown(this.#parts.cursor.name)}`;
  }
}
