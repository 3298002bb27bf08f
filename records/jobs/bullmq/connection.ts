/**
 * What a Queue, Worker, QueueEvents or FlowProducer has in place of a Redis connection. Its calls take effect in the
 * order in which they were made, also if they are not awaited, and it can be closed alone.
 */
import { EventEmitter, once } from 'node:events';
import { Scope, untilAborted, withinLimits } from '../../../common/call-scope.js';
import { beginCall, endCall, keepingAlive } from '../../../common/keep-alive.js';
import type { RecordClient } from '../../service/record-client.js';
import { callOf, resultOf } from '../../service/record-client.js';
import { RecordOrder } from '../../service/record-order.js';
import type { Session } from '../../service/session.js';
import type { Call, OperationName, RequestOf, ResultOf } from '../../operations.js';
import { operations } from '../../operations.js';
import type { NotYet } from '../../core/operation.js';
import type { Outcome } from '../../core/refusal.js';
import { Refusal } from '../../core/refusal.js';
import { awaitedJobsOf } from './awaited-jobs.js';
import type { ErrorContext } from './errors.js';
import { closedConnection, errorFor, invalidArgument } from './errors.js';
import type { StartTimer } from './standing-waits.js';
import { StandingWaits } from './standing-waits.js';

/** How long closing waits to be removed from the list of workers. Otherwise the entry expires. */
const farewellMs = 500;

/** The calls are ordered across queues, because a flow changes several. */
const wholeConnection = '';

/** The machine repeats the check. Here it keeps an oversized request from being encoded, and from reaching the log. */
function checkedCall<Name extends OperationName>(name: Name, request: RequestOf<Name>): Call {
  try {
    operations[name].check(request);
  } catch (error) {
    throw error instanceof Refusal ? invalidArgument(error.message) : error;
  }
  return callOf(name, request);
}

export class Connection extends EventEmitter {
  readonly client: RecordClient;
  closing: Promise<void> | undefined;
  readonly #session: Session;
  readonly #order: RecordOrder;
  readonly #standing = new StandingWaits((...wait) => this.#beginWait(...wait));
  #renewals: Session | undefined;
  /** Settles with the last write, and so with all. */
  #lastWrite: Promise<unknown> | undefined;
  /** Aborted while waits are interrupted. */
  #waits: Scope;
  #isClosed = false;
  /** Calls in progress. They keep the process alive until the connection is closed, as on a Redis connection. */
  #calls = 0;

  constructor(client: RecordClient, session: Session) {
    super();
    this.client = client;
    this.#session = session;
    this.#order = new RecordOrder(session, client);
    this.#waits = new Scope(client.caller.clock, 'the wait', {});
  }

  /** `expectedBytes` matters if the operation claims a job; see `SpaceDemand`. */
  async write<Name extends OperationName>(
    name: Name,
    request: RequestOf<Name>,
    context?: ErrorContext,
    expectedBytes?: number,
  ): Promise<ResultOf<Name>> {
    if (this.#isClosed) throw closedConnection();
    const sent = this.#order.write(wholeConnection, checkedCall(name, request), {
      source: this,
      expectedBytes,
    });
    this.#lastWrite = sent;
    this.#beginCall();
    try {
      return resultOf<Name>(await sent);
    } catch (error) {
      throw errorFor(error, context ?? { command: name });
    } finally {
      this.#endCall();
      if (this.#lastWrite === sent) this.#lastWrite = undefined;
    }
  }

  /** The renewals of a worker do not wait behind its other calls. */
  async extendLocks(request: RequestOf<'extendLocks'>): Promise<string[]> {
    if (this.#session !== this.client.workers) return this.write('extendLocks', request);
    if (this.#isClosed) throw closedConnection();
    this.#renewals ??= this.client.renewalSession();
    this.#beginCall();
    try {
      return resultOf<'extendLocks'>(await this.#renewals.send(callOf('extendLocks', request)));
    } finally {
      this.#endCall();
    }
  }

  /** Also for an operation that rarely has an effect: it is written to the log only if it has one. */
  async read<Name extends OperationName>(
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResultOf<Name>> {
    if (this.#isClosed) throw closedConnection();
    const call = checkedCall(name, request);
    this.#beginCall();
    try {
      const outcome = await this.#order.read(wholeConnection, call);
      if (outcome.refused !== 'needsWrite') return resultOf<Name>(outcome);
    } catch (error) {
      // During an outage, a check for stalled jobs outlives its worker, which would emit the failure.
      throw this.#isClosed ? closedConnection() : errorFor(error, { command: name });
    } finally {
      this.#endCall();
    }
    return this.write(name, request);
  }

  #beginCall(): void {
    if ((this.#calls += 1) === 1) beginCall();
  }

  #endCall(): void {
    if ((this.#calls -= 1) === 0 && !this.#isClosed) endCall();
  }

  /** Undefined while waits are interrupted. */
  async wait<Name extends 'awaitJob' | 'readEvents'>(
    name: Name,
    request: RequestOf<Name>,
    startTimer: StartTimer,
  ): Promise<Exclude<ResultOf<Name>, NotYet> | 'timeout' | undefined> {
    const outcome = await this.#standing.wait(callOf(name, request), request.queue, startTimer);
    if (outcome === undefined || outcome === 'timeout') return outcome;
    return resultOf<Name>(outcome) as Exclude<ResultOf<Name>, NotYet>;
  }

  /**
   * BullMQ repeats a wait without a pause, so it always takes a turn of the event loop: one that ended at once would keep
   * timers and I/O from ever running.
   */
  async #beginWait(call: Call, topic: string, signal: AbortSignal): Promise<Outcome | undefined> {
    const scope = new Scope(this.client.caller.clock, 'the wait', { signal }, this.#waits.signal);
    try {
      await new Promise<void>((resolve) => this.client.caller.clock.soon(resolve));
      return await this.#poll(this.client.wait(call, topic, scope.signal));
    } finally {
      scope.end();
    }
  }

  /** Like `read` for a claim, but undefined if waits are interrupted first. A worker can then close during an outage. */
  async claimIfAny(
    request: RequestOf<'claim'>,
    expectedBytes: number,
  ): Promise<ResultOf<'claim'> | undefined> {
    await this.#lastWrite?.catch(() => undefined);
    const read = untilAborted(this.client.read(callOf('claim', request)), this.#waits.signal);
    const outcome = await this.#poll(keepingAlive(read));
    if (outcome?.refused === 'needsWrite')
      return this.write('claim', request, undefined, expectedBytes);
    const claim = outcome && resultOf<'claim'>(outcome);
    // The read may have seen a later write reach the rate limit, whose job must be returned first.
    if (claim?.limitMs !== undefined) await this.#lastWrite?.catch(() => undefined);
    return claim;
  }

  /** BullMQ polls in a loop. After LogLog is closed, that stops here until the worker or reader is closed too. */
  async #poll(outcome: Promise<Outcome | undefined>): Promise<Outcome | undefined> {
    const { signal } = this.#waits;
    try {
      return await untilAborted(outcome, signal);
    } catch (error) {
      if (!signal.aborted && !this.client.caller.closing.aborted) throw error;
      if (!signal.aborted) await once(signal, 'abort');
      return undefined;
    }
  }

  get isInterrupted(): boolean {
    return this.#waits.reason !== undefined;
  }

  interruptWaits(): void {
    this.#waits.abort(closedConnection());
  }

  allowWaits(): void {
    if (this.isInterrupted && this.closing === undefined)
      this.#waits = new Scope(this.client.caller.clock, 'the wait', {});
  }

  close(force: boolean): Promise<void> {
    return (this.closing ??= keepingAlive(this.#close(force)));
  }

  async #close(force: boolean): Promise<void> {
    this.interruptWaits();
    if (!force) await this.#lastWrite?.catch(() => undefined);
    this.#isClosed = true;
    if (this.#calls > 0) endCall();
    awaitedJobsOf(this.client).onClosed(this);
    const announced = this.client.presence.set(this, undefined);
    const limits = { timeoutMs: force ? 0 : farewellMs };
    await withinLimits(this.client.caller.clock, 'closing', limits, () => announced).catch(
      () => undefined,
    );
    this.emit('close');
  }
}
