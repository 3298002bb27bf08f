/**
 * Runs an operation on a replica of a log that the router chooses. A write whose reply is lost is sent again only once it
 * is known to have had no effect: the caller first revokes its ticket.
 */
import type { Client } from '../../client/client.js';
import type { Attempts } from '../../host/attempts.js';
import type { RoutedCall, Target } from '../../host/router.js';
import { LogLogError } from '../../proto/errors.js';
import { Rejected } from '../state/rejected.js';
import { holdMs } from '../service/gateway.js';
import type { Hosted, Operation, RequestOf, ResultOf } from '../service/operations.js';
import { isWrite } from '../service/operations.js';
import type { Ticket } from '../state/stream-command.js';
import { LogVersions } from './log-versions.js';
import { RelayClient, Unanswered } from './relay-client.js';

/** For an operation that can be repeated on another node. It exceeds the wait of a forwarded live read. */
const attemptMs = 8000;

/** A write may wait 10 s for disk space before it is refused. */
const ticketedAttemptMs = 12_000;

type Revoked = ResultOf<'revoke'>['results'];

export class Forwarder {
  readonly hosted: Hosted;
  readonly relay: RelayClient;
  readonly #versions: LogVersions;
  readonly #revocations = new WeakMap<Ticket, Promise<Revoked>>();

  constructor(client: Client, hosted: Hosted, closing: AbortSignal) {
    this.hosted = hosted;
    this.relay = new RelayClient(client, closing);
    const { clock } = client.environment;
    this.#versions = new LogVersions(clock, (log) => this.perform(log, 'version', {}));
  }

  perform<Name extends Operation>(
    log: string | undefined,
    name: Name,
    request: RequestOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> {
    const call = new StreamCall(this, log, name, request, signal);
    return this.relay.router.run(call) as Promise<ResultOf<Name>>;
  }

  isTicketed(log: string | undefined, name: Operation, node: Target): boolean | Promise<boolean> {
    // The owner of a directory cannot lose a reply. If it yields, it learns which calls were not executed.
    if (!isWrite(name) || (typeof node !== 'string' && node.isOwner)) return false;
    if (name !== 'upgrade') return this.#versions.hasSessions(log);
    this.#versions.forget(log);
    return false;
  }

  /** The writes of one call share the request, and its result. */
  revoke(log: string | undefined, node: Target, ticket: Ticket): Promise<Revoked> {
    const known = this.#revocations.get(ticket);
    if (known !== undefined) return known;
    const results = this.relay
      .send({ log, node, timeoutMs: attemptMs, failsOver: true }, 'revoke', { ticket })
      .then((reply) => (reply as ResultOf<'revoke'>).results);
    this.#revocations.set(ticket, results);
    results.catch(() => this.#revocations.delete(ticket));
    return results;
  }
}

class StreamCall implements RoutedCall<object> {
  readonly log: string | undefined;
  readonly timeoutMs = holdMs;
  readonly isWrite: boolean;
  readonly #forwarder: Forwarder;
  readonly #name: Operation;
  readonly #request: RequestOf<Operation>;
  readonly #signal: AbortSignal | undefined;
  /** The last attempt, while its ticket has not been revoked. */
  #unanswered: Unanswered | undefined;

  constructor(
    forwarder: Forwarder,
    log: string | undefined,
    name: Operation,
    request: RequestOf<Operation>,
    signal: AbortSignal | undefined,
  ) {
    this.log = log;
    this.isWrite = isWrite(name);
    this.#forwarder = forwarder;
    this.#name = name;
    this.#request = request;
    this.#signal = signal;
  }

  attemptInThread(): Promise<object> | undefined {
    return this.#forwarder.hosted(this.log)?.(this.#name, this.#request, this.#signal);
  }

  attempt(node: Target, attempts: Attempts): Promise<object> {
    if (this.#unanswered !== undefined) return this.#settle(this.#unanswered, node, attempts);
    const known = !attempts.isUncertain && this.#forwarder.isTicketed(this.log, this.#name, node);
    if (typeof known === 'boolean') return this.#send(node, known);
    return known.then((isTicketed) => this.#send(node, isTicketed));
  }

  failureOf(error: unknown, { isUncertain }: Attempts): LogLogError {
    if (error instanceof LogLogError) return error;
    if (error instanceof Unanswered) return (this.#unanswered = error).failure;
    if (error instanceof Rejected && error.reply.code === 'CLOSED')
      return new LogLogError('SHUTTING_DOWN', error.message);
    if (!isUncertain || !(error instanceof Rejected)) throw error;
    const message = `an earlier attempt may have been stored, and its retry was rejected: ${error.message}`;
    throw new LogLogError('UNAVAILABLE', message, { outcome: 'unknown' });
  }

  finalError(failure: LogLogError, attempts: Attempts, isOwn: boolean): LogLogError | undefined {
    // The gateway of the data directory has already waited for a leader. Only its successor may answer differently.
    if (isOwn && failure.code !== 'SHUTTING_DOWN' && failure.code !== 'CLOSED')
      return attempts.final(failure);
    const mayDuplicate = attempts.isUncertain && !this.#isRepeatable && !this.#unanswered;
    return mayDuplicate || this.#signal?.aborted ? attempts.unavailable(failure) : undefined;
  }

  /** Whether a second execution is harmless if the first has taken effect, or still will. */
  get #isRepeatable(): boolean {
    if (this.#name === 'append')
      return (this.#request as RequestOf<'append'>).command.producer !== undefined;
    return !this.isWrite || this.#name === 'upgrade' || this.#name === 'changeGroup';
  }

  #send(node: Target, isTicketed: boolean): Promise<object> {
    const canRepeat = this.#isRepeatable;
    const timeoutMs = canRepeat ? attemptMs : isTicketed ? ticketedAttemptMs : holdMs;
    const failsOver = this.isWrite && (canRepeat || isTicketed);
    const target = { log: this.log, node, timeoutMs, isTicketed, failsOver };
    return this.#forwarder.relay.send(target, this.#name, this.#request, this.#signal);
  }

  /** Returns the result of the unanswered write if it has taken effect, and otherwise sends it again. */
  async #settle(unanswered: Unanswered, node: Target, attempts: Attempts): Promise<object> {
    const results = await this.#forwarder.revoke(this.log, node, unanswered.ticket);
    const result = results[unanswered.slot];
    if (result !== undefined) return result;
    // A process that was suspended may have outlived its session.
    if (attempts.isLate) throw unanswered.failure;
    [this.#unanswered, attempts.isUncertain] = [undefined, false];
    return this.attempt(node, attempts);
  }
}
