/**
 * An endpoint across the network. A write needs the `append` permission, and its payload is one byte for its demand
 * of disk space, followed by the command. Every other request needs `read`, and is JSON with one of the fields of
 * `Request`. Replies are JSON.
 */
import { Scope } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import type { RelayHandler, RelayRight } from '../../proto/relay.js';
import { flag, integer, list, name, optional, shape, text } from '../core/checks.js';
import { operationsMax } from '../core/limits.js';
import type { Call } from '../operations.js';
import type { Outcome } from '../core/refusal.js';
import type { Attendance, Endpoint, Wait, WriteReply } from './endpoint.js';
import type { WatchReply, WatchRequest } from './endpoint.js';
import { jobsService, waitMsMax, watchChangesMax } from './endpoint.js';
import type { Attendees } from './presence.js';
import type { SpaceDemand } from './space-demand.js';
import { decodeDemand, encodeDemand } from './space-demand.js';

/** After this long, a call is repeated on another node. A growing write may wait 10 s for disk space. */
const attemptMs = 5000;
const growingAttemptMs = 12_000;

/** Calls that wait, per host and per client. Further ones poll, so that writes still find a free call. */
const hostWaitsMax = 1000;
const clientWaitsMax = 200;

/** How often a client that writes checks whether its node still leads. */
const leaderCheckMs = 5000;

const namesMax = 100_000;

/** The machine checks a call when it runs it. */
const call = (value: unknown): Call => value as Call;

const checkRequest = shape({
  read: optional(list(call, operationsMax)),
  watch: optional(
    shape({
      id: name,
      isNew: flag,
      add: list(shape({ key: integer(), call, topic: text() }), watchChangesMax),
      drop: list(integer(), watchChangesMax),
      canWait: flag,
    }),
  ),
  wait: optional(shape({ call, topic: text(), timeoutMs: integer() })),
  load: optional(shape({})),
  announce: optional(shape({ process: name, version: integer(), names: list(text(), namesMax) })),
});

type Request = ReturnType<typeof checkRequest>;

function requestIn(payload: Buffer): Request {
  try {
    return checkRequest(JSON.parse(payload.toString()), 'a request');
  } catch (cause) {
    throw new LogLogError('BAD_FRAMING', 'a relayed request for jobs is malformed', { cause });
  }
}

/** Calls from the processes of the node's own data directory are local, and any number of them may wait. */
export function relayHandler(host: Endpoint, attendees: Attendees, isLocal = false): RelayHandler {
  let waits = 0;
  const answer = async (payload: Buffer, signal: AbortSignal): Promise<unknown> => {
    const { read, watch, wait, announce, load } = requestIn(payload);
    if (load !== undefined && isLocal) return host.load().then(() => null);
    if (read !== undefined) return host.read(read);
    if (announce !== undefined) return host.announce(announce).then(() => null);
    const canWait = isLocal || waits < hostWaitsMax;
    const waiting =
      watch === undefined
        ? wait && host.wait({ ...wait, timeoutMs: canWait ? wait.timeoutMs : 0 }, signal)
        : host.watch({ ...watch, canWait: canWait && watch.canWait }, signal);
    if (waiting === undefined) return attendees.list();
    waits += 1;
    return waiting.finally(() => (waits -= 1));
  };
  return async ({ log, right, payload }, signal) => {
    // The node has checked the permission on the log of the call, and jobs are in the default log.
    if (log !== undefined)
      throw new LogLogError('INVALID_ARGUMENT', 'jobs and locks are in the default log');
    const reply = await (right === 'append'
      ? host.write(payload.subarray(1), decodeDemand(payload[0]))
      : answer(payload, signal));
    return Buffer.from(JSON.stringify(reply));
  };
}

/**
 * Uses the node of the process's data directory, if there is one. Otherwise it prefers the leader, where a write needs
 * two network hops less. After a failed call, which the caller repeats, it uses the next node. It does not return to a
 * failed leader in the same term, because that may be out of this client's reach.
 */
export class RelayedEndpoint implements Endpoint {
  readonly #client: Client;
  readonly #closing: AbortSignal;
  #node: string | undefined;
  /** Aborted when `#node` has failed, so that a long poll leaves it with the other calls. */
  #choice: Scope;
  #knownHosts: readonly string[] = [];
  #failed: { readonly node: string; readonly term: number } | undefined;
  #refreshedMs = -Infinity;
  #choosing: Promise<string> | undefined;
  #waits = 0;

  constructor(client: Client, closing: AbortSignal) {
    this.#client = client;
    this.#closing = closing;
    this.#choice = this.#newChoice();
  }

  #newChoice(): Scope {
    return new Scope(this.#client.environment.clock, 'the wait', {}, this.#closing);
  }

  get #local(): LocalRelay | undefined {
    const { localRelay } = this.#client.environment;
    return localRelay?.isUsable === true ? localRelay : undefined;
  }

  async load(): Promise<void> {
    if (this.#local !== undefined) await this.#ask({ load: {} });
  }

  write(command: Buffer, demand: SpaceDemand | undefined): Promise<WriteReply> {
    if (this.#node !== undefined) this.#node = this.#leadingHost() ?? this.#node;
    const payload = Buffer.concat([Buffer.of(encodeDemand(demand)), command]);
    return this.#call('append', payload, demand === undefined ? attemptMs : growingAttemptMs);
  }

  read(calls: readonly Call[]): Promise<readonly Outcome[]> {
    return this.#ask({ read: calls });
  }

  /** An earlier release takes the request for the empty one, and lists its attendees. */
  async watch(watch: WatchRequest): Promise<WatchReply> {
    const { signal } = this.#choice;
    const reply = await this.#ask<WatchReply | Attendance[]>({ watch }, waitMsMax, signal);
    return Array.isArray(reply) ? { isUnsupported: true } : reply;
  }

  wait(wait: Wait, signal?: AbortSignal): Promise<Outcome> {
    const canWait = this.#local !== undefined || this.#waits < clientWaitsMax;
    const timeoutMs = canWait ? Math.min(wait.timeoutMs, waitMsMax) : 0;
    this.#waits += 1;
    return this.#ask<Outcome>({ wait: { ...wait, timeoutMs } }, timeoutMs, signal).finally(
      () => (this.#waits -= 1),
    );
  }

  async announce(attendance: Attendance): Promise<void> {
    await this.#ask({ announce: attendance });
  }

  /** Makes the other hosts open their replicas now. During a failover, that would take too long for a short lease. */
  async loadEverywhere(): Promise<void> {
    const { localNode } = this.#client.environment;
    const others = (await this.#hosts().catch(() => [])).filter((node) => node !== localNode);
    const payload = Buffer.from('{"read":[]}');
    await Promise.allSettled(others.map((node) => this.#send(node, 'read', payload, attemptMs)));
  }

  /** What all hosts know, without those that do not answer. */
  async attendance(): Promise<Attendance[]> {
    const replies = (await this.#hosts()).map((node) =>
      this.#send<Attendance[]>(node, 'read', Buffer.from('{}'), attemptMs).catch(() => []),
    );
    return (await Promise.all(replies)).flat();
  }

  #ask<Reply>(request: Request, waitMs = 0, signal?: AbortSignal): Promise<Reply> {
    return this.#call('read', Buffer.from(JSON.stringify(request)), waitMs + attemptMs, signal);
  }

  async #call<Reply>(
    right: RelayRight,
    payload: Buffer,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<Reply> {
    const local = this.#local?.call(
      { service: jobsService, log: undefined, right, payload },
      signal,
    );
    if (local !== undefined) return JSON.parse((await local).toString()) as Reply;
    const node =
      this.#node ??
      (await (this.#choosing ??= this.#choose().finally(() => (this.#choosing = undefined))));
    try {
      return await this.#send<Reply>(node, right, payload, timeoutMs, signal);
    } catch (error) {
      const { term } = this.#client[internal].view.leader;
      if (this.#node === node && asLogLogError(error).code !== 'CANCELLED') {
        [this.#node, this.#failed] = [undefined, { node, term }];
        this.#choice.abort(new LogLogError('UNAVAILABLE', `a call to node ${node} has failed`));
        this.#choice = this.#newChoice();
      }
      throw error;
    }
  }

  async #send<Reply>(
    node: string,
    right: RelayRight,
    payload: Buffer,
    timeoutMs: number,
    signal = this.#closing,
  ): Promise<Reply> {
    // A long poll is silent on purpose.
    const failsOver = timeoutMs === attemptMs || right === 'append';
    const request = { node, service: jobsService, right, payload, failsOver };
    const reply = await this.#client[internal].relay(request, { timeoutMs, signal });
    return JSON.parse(reply.toString()) as Reply;
  }

  async #hosts(): Promise<readonly string[]> {
    const limits = { linearizable: false, timeoutMs: attemptMs, signal: this.#closing };
    const { nodes } = await this.#client.logs.list(limits);
    this.#knownHosts = nodes
      .filter(({ reachable, services }) => reachable && services.includes(jobsService))
      .map(({ id }) => id);
    return this.#knownHosts;
  }

  #leadingHost(): string | undefined {
    const nowMs = this.#client.environment.clock.monotonicMs();
    const { view } = this.#client[internal];
    if (nowMs - this.#refreshedMs >= leaderCheckMs) {
      this.#refreshedMs = nowMs;
      view.refresh();
      this.#hosts().catch(() => undefined);
    }
    const { id, term } = view.leader;
    if (id === this.#failed?.node && term === this.#failed?.term) return undefined;
    return this.#knownHosts.find((host) => host === id);
  }

  async #choose(): Promise<string> {
    const hosts = await this.#hosts();
    const failed = hosts.findIndex((host) => host === this.#failed?.node);
    const index =
      failed < 0
        ? Math.floor(this.#client.environment.random.fraction() * hosts.length)
        : failed + 1;
    this.#node = this.#leadingHost() ?? hosts[index % hosts.length];
    if (this.#node !== undefined) return this.#node;
    throw new LogLogError(
      'UNAVAILABLE',
      'no node serves jobs and locks; start the nodes with --streams, on LogLog 0.5.0 or later',
    );
  }
}
