/**
 * Runs an operation on some replica of a log: that of this process or its data directory if there is one, and others
 * while that fails. A write whose reply is lost is sent again only once it is known to have had no effect.
 */
import type { Client } from '../../client/client.js';
import type { Caller } from '../../host/attempts.js';
import { Attempts } from '../../host/attempts.js';
import { LogLogError } from '../../proto/errors.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import type { ListLogsReply } from '../../proto/logs.js';
import { Rejected } from '../state/rejected.js';
import { holdMs } from '../service/gateway.js';
import type { Operation, Perform, RequestOf, ResultOf } from '../service/operations.js';
import { isWrite } from '../service/operations.js';
import type { Ticket } from '../state/stream-command.js';
import { LogVersions } from './log-versions.js';
import type { RelayTarget } from './relay-client.js';
import { RelayClient, Unanswered } from './relay-client.js';
import { streamsService } from './relay-frames.js';

/** For an operation that can be repeated on another node. It exceeds the wait of a forwarded live read. */
const attemptMs = 8000;

/** A write may wait 10 s for disk space before it is refused. */
const ticketedAttemptMs = 12_000;

const placementAgeMsMax = 1000;

type Revoked = ResultOf<'revoke'>['results'];

export class Forwarder {
  readonly #client: Client;
  readonly #hosted: (log: string | undefined) => Perform | undefined;
  readonly #closing: AbortSignal;
  readonly #caller: Caller;
  readonly #local: LocalRelay | undefined;
  readonly #relay: RelayClient;
  readonly #versions: LogVersions;
  readonly #revocations = new WeakMap<Ticket, Promise<Revoked>>();
  /** The node in use for each log. Keeping to one makes batches larger. */
  readonly #chosen = new Map<string | undefined, string>();
  #placement: ListLogsReply | undefined;
  #placementMs = -Infinity;
  #listing: Promise<ListLogsReply> | undefined;

  constructor(
    client: Client,
    hosted: (log: string | undefined) => Perform | undefined,
    closing: AbortSignal,
  ) {
    this.#client = client;
    this.#hosted = hosted;
    this.#closing = closing;
    const { clock, random, localRelay } = client.environment;
    this.#caller = { clock, random, closing };
    this.#local = localRelay;
    this.#relay = new RelayClient(client, closing);
    this.#versions = new LogVersions(clock, (log) => this.perform(log, 'version', {}));
  }

  async perform<Name extends Operation>(
    log: string | undefined,
    name: Name,
    request: RequestOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> {
    const attempts = new Attempts(this.#caller, holdMs);
    const canRepeat = isRepeatable(name, request);
    let node: RelayTarget['node'] | undefined;
    let unanswered: Unanswered | undefined;
    for (attempts.checkOpen(); ;) {
      // The default log of a data directory has no other replica to try while its node is usable.
      const own = log === undefined && this.#local?.isUsable === true ? this.#local : undefined;
      try {
        const hosted = attempts.isFirst ? this.#hosted(log) : undefined;
        if (hosted !== undefined) return await hosted(name, request, signal);
        node = own ?? (await this.#choose(log, node));
        if (unanswered !== undefined) {
          const result = (await this.#revoke(log, node, unanswered.ticket))[unanswered.slot];
          if (result !== undefined) return result as ResultOf<Name>;
          // A process that was suspended may have outlived its session.
          if (attempts.isLate) throw unanswered.failure;
          [unanswered, attempts.isUncertain] = [undefined, false];
        }
        const known = !attempts.isUncertain && this.#isTicketed(log, name, node);
        const isTicketed = typeof known === 'boolean' ? known : await known;
        const timeoutMs = canRepeat ? attemptMs : isTicketed ? ticketedAttemptMs : holdMs;
        const failsOver = isWrite(name) && (canRepeat || isTicketed);
        const target = { log, node, timeoutMs, isTicketed, failsOver };
        return (await this.#relay.send(target, name, request, signal)) as ResultOf<Name>;
      } catch (error) {
        if (error instanceof Unanswered) unanswered = error;
        const failure = replicaFailure(error, attempts.isUncertain);
        attempts.isUncertain ||= isWrite(name) && failure.outcome === 'unknown';
        attempts.checkOpen();
        if (own !== undefined && !isDeparture(failure)) throw attempts.final(failure);
        if (this.#chosen.get(log) === node) this.#chosen.delete(log);
        const summary = `no replica of ${log ?? 'the default log'} completed the request`;
        if ((attempts.isUncertain && !canRepeat && unanswered === undefined) || signal?.aborted)
          throw attempts.unavailable(failure, summary);
        await attempts.pauseAfter(failure, summary);
      }
    }
  }

  #isTicketed(
    log: string | undefined,
    name: Operation,
    node: RelayTarget['node'],
  ): boolean | Promise<boolean> {
    // The owner of a directory cannot lose a reply. If it yields, it learns which calls were not executed.
    if (!isWrite(name) || (typeof node !== 'string' && node.isOwner)) return false;
    if (name !== 'upgrade') return this.#versions.hasSessions(log);
    this.#versions.forget(log);
    return false;
  }

  /** The writes of one call share the request, and its result. */
  #revoke(log: string | undefined, node: RelayTarget['node'], ticket: Ticket): Promise<Revoked> {
    const known = this.#revocations.get(ticket);
    if (known !== undefined) return known;
    const results = this.#relay
      .send({ log, node, timeoutMs: attemptMs, failsOver: true }, 'revoke', { ticket })
      .then((reply) => (reply as ResultOf<'revoke'>).results);
    this.#revocations.set(ticket, results);
    results.catch(() => this.#revocations.delete(ticket));
    return results;
  }

  async #choose(
    log: string | undefined,
    failed: RelayTarget['node'] | undefined,
  ): Promise<RelayTarget['node']> {
    const placement = await this.#recentPlacement();
    // The placement may be outdated. A linearizable lookup fails at once if the permission is missing.
    if (log !== undefined && !placement.logs.some(({ name }) => name === log))
      await this.#client.log(log).ready({ timeoutMs: attemptMs, signal: this.#closing });
    const nodes = hostsOf(placement, log);
    const local = this.#local;
    if (failed === undefined && local?.isUsable === true && nodes.includes(local.id)) return local;
    const chosen = this.#chosen.get(log);
    if (chosen !== undefined && nodes.includes(chosen)) return chosen;
    const { random } = this.#client.environment;
    const index =
      failed === undefined
        ? Math.floor(random.fraction() * nodes.length)
        : nodes.indexOf(typeof failed === 'string' ? failed : failed.id) + 1;
    const node = nodes[index % nodes.length];
    if (node === undefined)
      throw new LogLogError(
        'UNAVAILABLE',
        'none of its nodes serves streams; start them with --streams',
      );
    this.#chosen.set(log, node);
    return node;
  }

  /** Refreshed in the background: an outdated placement only costs an attempt. */
  #recentPlacement(): ListLogsReply | Promise<ListLogsReply> {
    const nowMs = this.#client.environment.clock.monotonicMs();
    if (this.#placement !== undefined && nowMs - this.#placementMs < placementAgeMsMax)
      return this.#placement;
    this.#placementMs = nowMs;
    this.#listing ??= this.#client.logs
      .list({ linearizable: false, timeoutMs: attemptMs, signal: this.#closing })
      .then((placement) => (this.#placement = placement))
      .finally(() => (this.#listing = undefined));
    this.#listing.catch(() => {});
    return this.#placement ?? this.#listing;
  }
}

/** The nodes that should have the streams of a log. Those known to be running are preferred. */
export function hostsOf({ logs, nodes }: ListLogsReply, log: string | undefined): string[] {
  if (log === undefined) {
    return nodes
      .filter(({ reachable, services }) => reachable && services.includes(streamsService))
      .map(({ id }) => id);
  }
  const info = logs.find(({ name }) => name === log);
  if (info === undefined) throw new LogLogError('UNAVAILABLE', `log ${log} is not listed yet`);
  const running = info.replicas.filter((replica) => replica.running);
  return (running.length > 0 ? running : info.replicas).map(({ node }) => node);
}

/** Whether a second execution is harmless if the first has taken effect, or still will. */
function isRepeatable(name: Operation, request: object): boolean {
  if (name === 'append') return (request as RequestOf<'append'>).command.producer !== undefined;
  return !isWrite(name) || name === 'upgrade' || name === 'changeGroup';
}

/** Whether the owner of the data directory has left, so that its successor can answer. */
function isDeparture({ code }: LogLogError): boolean {
  return code === 'SHUTTING_DOWN' || code === 'CLOSED';
}

/** Throws an error that is the answer to the operation. */
function replicaFailure(error: unknown, isUncertain: boolean): LogLogError {
  if (error instanceof LogLogError) return error;
  if (error instanceof Unanswered) return error.failure;
  if (error instanceof Rejected && error.reply.code === 'CLOSED')
    return new LogLogError('SHUTTING_DOWN', error.message);
  if (!isUncertain || !(error instanceof Rejected)) throw error;
  const message = `an earlier attempt may have been stored, and its retry was rejected: ${error.message}`;
  throw new LogLogError('UNAVAILABLE', message, { outcome: 'unknown' });
}
