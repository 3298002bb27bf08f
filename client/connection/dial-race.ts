/**
 * Concurrent dials to one address, of which the first to identify its node wins. A slow dial cannot be told from a stalled
 * one, so it keeps running until the deadline of its stage, while further dials begin beside it.
 *
 * Each round resolves the name again, and tries one endpoint per tick, as in RFC 8305. While the resolver is slow or
 * fails, the round uses the endpoints of the last answer.
 */
import { untilAborted } from '../../common/call-scope.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { unreachable } from '../../proto/grpc.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { attemptMs, checkMs, slowAttemptMs } from '../timing.js';
import type { Dialler, DialStage, Session } from './network.js';

const stageNames: Readonly<Record<DialStage, string>> = {
  resolving: 'resolving its name',
  connecting: 'the TCP handshake',
  securing: 'the TLS handshake',
  greeting: 'the HTTP/2 handshake',
  identifying: 'the first status request',
};

const stageOrder = Object.keys(stageNames);

export interface Winner {
  readonly session: Session;
  readonly endpoint: string;
  /** The node's reply to a status request for the default log. A denial is a reply too. */
  readonly reply: NodeStatus | LogLogError;
}

export interface RaceHandlers {
  /** Returns the endpoints to use until the resolver has answered. */
  lastEndpoints(): readonly string[];
  /** Returns the endpoints of this answer that should be dialled. */
  onResolved(endpoints: readonly string[]): readonly string[];
  onWon(winner: Winner): void;
  /** Called when no dial is left, with the error of the one that got furthest. */
  onFailed(error: LogLogError): void;
}

interface Dial {
  readonly controller: AbortController;
  stage: DialStage;
  stageMs: number;
}

export class DialRace {
  readonly #dialler: Dialler;
  readonly #handlers: RaceHandlers;
  readonly #dials = new Set<Dial>();
  /** The endpoints that this round has not tried yet. */
  #untried: string[] = [];
  /** The time since a round began or a dial advanced. */
  #stalledMs = 0;
  #furthestFailure: { readonly progress: number; readonly error: LogLogError } | undefined;

  constructor(dialler: Dialler, handlers: RaceHandlers) {
    this.#dialler = dialler;
    this.#handlers = handlers;
    this.#beginRound();
  }

  /** Must be called every `checkMs`. Without `mayRepeat`, the race ends with its current round. */
  tick(mayRepeat: boolean): void {
    for (const dial of this.#dials) {
      dial.stageMs += checkMs;
      if (dial.stageMs < slowAttemptMs) continue;
      const reason = `${stageNames[dial.stage]} timed out after ${slowAttemptMs} ms`;
      dial.controller.abort(unreachable(reason));
    }
    this.#stalledMs += checkMs;
    if (this.#untried.length > 0) void this.#run(this.#untried.shift());
    else if (mayRepeat && this.#stalledMs >= attemptMs) this.#beginRound();
  }

  /** Closes all sockets. No handler is called afterward. */
  cancel(): void {
    for (const { controller } of this.#dials)
      controller.abort(unreachable('the dial was cancelled'));
    this.#dials.clear();
  }

  get #isResolving(): boolean {
    return [...this.#dials].some(({ stage }) => stage === 'resolving');
  }

  #beginRound(): void {
    this.#stalledMs = 0;
    this.#furthestFailure = undefined;
    this.#untried = [...this.#handlers.lastEndpoints()];
    if (!this.#isResolving) void this.#run(undefined);
  }

  async #run(endpoint: string | undefined): Promise<void> {
    const dial: Dial = { controller: new AbortController(), stage: 'resolving', stageMs: 0 };
    this.#dials.add(dial);
    const result = await untilAborted(this.#advance(dial, endpoint), dial.controller.signal).catch(
      asLogLogError,
    );
    if (!this.#dials.delete(dial)) return;
    if (result instanceof Error) {
      dial.controller.abort(result);
      const error = this.#noteFailure(dial.stage, result);
      if (this.#untried.length > 0 && !this.#isResolving) void this.#run(this.#untried.shift());
      else if (this.#dials.size === 0) this.#handlers.onFailed(error);
    } else {
      this.cancel();
      this.#handlers.onWon(result);
    }
  }

  /** Returns the error of this round. An unreachable IPv6 address must not hide a TLS error at the IPv4 address. */
  #noteFailure(stage: DialStage, error: LogLogError): LogLogError {
    const progress = stageOrder.indexOf(stage);
    if (this.#furthestFailure === undefined || progress > this.#furthestFailure.progress)
      this.#furthestFailure = { progress, error };
    return this.#furthestFailure.error;
  }

  async #advance(dial: Dial, given: string | undefined): Promise<Winner> {
    const { signal } = dial.controller;
    const enter = (stage: DialStage): void => {
      dial.stage = stage;
      dial.stageMs = this.#stalledMs = 0;
    };
    const endpoint = given ?? (await this.#resolve(signal));
    signal.throwIfAborted();
    enter('connecting');
    const session = await this.#dialler.dial(endpoint, signal, enter);
    enter('identifying');
    const reply = await session.service.status({}, signal).catch(asLogLogError);
    if (reply instanceof LogLogError && reply.code === 'UNAVAILABLE') throw reply;
    if (!session.isOpen) throw unreachable('it closed the connection');
    return { session, endpoint, reply };
  }

  /** Returns the first endpoint, and leaves the others to the next ticks. */
  async #resolve(signal: AbortSignal): Promise<string> {
    const [first, ...others] = this.#handlers.onResolved(await this.#dialler.resolve());
    signal.throwIfAborted();
    this.#untried = others;
    if (first === undefined) throw unreachable('its name has no address');
    return first;
  }
}
