/** Runs an operation on some replica of a log: in this process if it has one, and on others while that fails. */
import type { Client } from '../../client/client.js';
import { Attempts } from '../../machine/host/attempts.js';
import { LogLogError } from '../../proto/errors.js';
import type { ListLogsReply } from '../../proto/logs.js';
import { Rejected } from '../state/rejected.js';
import { holdMs } from '../service/gateway.js';
import type { Operation, Perform, RequestOf, ResultOf } from '../service/operations.js';
import { isWrite } from '../service/operations.js';
import { RelayClient } from './relay-client.js';
import { streamsService } from './relay-frames.js';

/** For an operation that can be repeated on another node. It exceeds the wait of a forwarded live read. */
const attemptMs = 8000;

const placementAgeMsMax = 1000;

export class Forwarder {
  readonly #client: Client;
  readonly #hosted: (log: string | undefined) => Perform | undefined;
  readonly #closing: AbortSignal;
  readonly #relay: RelayClient;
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
    this.#relay = new RelayClient(client, closing);
  }

  async perform<Name extends Operation>(
    log: string | undefined,
    name: Name,
    request: RequestOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> {
    const { clock, random } = this.#client.environment;
    const attempts = new Attempts({ clock, random, closing: this.#closing }, holdMs);
    const canRepeat = isRepeatable(name, request);
    let node: string | undefined;
    for (;;) {
      try {
        const local = attempts.isFirst ? this.#hosted(log) : undefined;
        if (local !== undefined) return await local(name, request, signal);
        node = await this.#choose(log, node);
        const target = { log, node, timeoutMs: canRepeat ? attemptMs : holdMs };
        return (await this.#relay.send(target, name, request)) as ResultOf<Name>;
      } catch (error) {
        const failure = replicaFailure(error, attempts.isUncertain);
        attempts.isUncertain ||= isWrite(name) && failure.outcome === 'unknown';
        attempts.checkOpen();
        if (this.#chosen.get(log) === node) this.#chosen.delete(log);
        const summary = `no replica of ${log ?? 'the default log'} completed the request`;
        if ((attempts.isUncertain && !canRepeat) || signal?.aborted)
          throw attempts.unavailable(failure, summary);
        await attempts.pauseAfter(failure, summary);
      }
    }
  }

  async #choose(log: string | undefined, failed: string | undefined): Promise<string> {
    const placement = await this.#recentPlacement();
    // The placement may be outdated. A linearizable lookup fails at once if the permission is missing.
    if (log !== undefined && !placement.logs.some(({ name }) => name === log))
      await this.#client.log(log).ready({ timeoutMs: attemptMs, signal: this.#closing });
    const nodes = hostsOf(placement, log);
    const chosen = this.#chosen.get(log);
    if (chosen !== undefined && nodes.includes(chosen)) return chosen;
    const { random } = this.#client.environment;
    const index =
      failed === undefined
        ? Math.floor(random.fraction() * nodes.length)
        : nodes.indexOf(failed) + 1;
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

/** Throws an error that is the answer to the operation. */
function replicaFailure(error: unknown, isUncertain: boolean): LogLogError {
  if (error instanceof LogLogError) return error;
  if (error instanceof Rejected && error.reply.code === 'CLOSED')
    return new LogLogError('SHUTTING_DOWN', error.message);
  if (!isUncertain || !(error instanceof Rejected)) throw error;
  const message = `an earlier attempt may have been stored, and its retry was rejected: ${error.message}`;
  throw new LogLogError('UNAVAILABLE', message, { outcome: 'unknown' });
}
