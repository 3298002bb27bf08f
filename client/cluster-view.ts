/**
 * What a client knows of its cluster: the nodes, their addresses, and the leader. It learns from
 * every status reply and every hint, and asks when a call needs to know more.
 */
import type { Clock, RandomSource } from '../common/clock.js';
import type { Logger } from '../common/logger.js';
import { quiet } from '../common/logger.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import type { LocalRelay } from '../proto/local-relay.js';
import type { NodeApi } from '../proto/methods.js';
import type {
  ChangeMembersReply,
  LeaderChange,
  NodeAddress,
  NodeStatus,
} from '../proto/service.js';
import { commonVersion, lineagesDiffer, protocolVersions } from '../proto/service.js';
import { Backoff, deferred, Scope, untilAborted } from '../common/call-scope.js';
import { FanOut } from './write/fan-out.js';
import type { Connection, Transport } from './transport/transport.js';

export interface Environment {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: RandomSource;
  /** Bodies of at least this size are also uploaded to followers; 16 KiB by default. */
  readonly stagedBodyBytesMin?: number;
  /** Replaces the policy that chooses the followers for a large body, in tests. */
  readonly createFanOut?: (clock: Clock) => FanOut;
  /** Logger for changes of reachability and leadership. */
  readonly logger?: Logger;
  /** The id of the node that runs in this process. */
  readonly localNode?: string;
  /** That node's logger, for the machines that are opened on this client. */
  readonly localLogger?: Logger | undefined;
  /** Set for a client from `open`: the direct route to the streams and jobs of that node. */
  readonly localRelay?: LocalRelay | undefined;
}

export interface Member {
  readonly id: string;
  readonly votes: boolean;
  readonly address?: string;
  /** Whether it has answered, and not failed since. An unadmitted node counts only if no other does. */
  readonly answers: boolean;
}

export interface KnownLeader {
  readonly id?: string;
  readonly term: number;
}

interface KnownAddress {
  address: string;
  /** Whether the node itself has answered there, and not failed since. */
  proven: boolean;
}

const statusTimeoutMs = 1000;
/** Further requests to a slow address that is not a member's. They keep the process of an unclosed client alive. */
const lateRetriesMax = 5;
/** Shorter than other waits, because appends wait for the answer. */
export const pollBackoffMsMax = 250;

export class ClusterView {
  readonly environment: Environment;
  readonly fanOut: FanOut;
  readonly #logger: Logger;
  #seeds: readonly string[];
  readonly #closing: Scope;
  readonly #connections = new Map<string, Connection>();
  /** Addresses with a status request in flight. */
  readonly #polls = new Set<string>();
  /** Addresses whose first status request has not ended. */
  readonly #firstPolls = new Set<string>();
  /** The caller's addresses whose first status request has not ended. */
  readonly #unheard: Set<string>;
  /** Whether an admitted node with a leader has answered. */
  #hasServingNode = false;
  /** Whether the first replies have shown who the members are. */
  #isInformed = false;
  readonly #failures = new Map<string, LogLogError>();
  readonly #places = new Map<string, KnownAddress>();
  /** The latest status that each node reported about itself. */
  readonly #reports = new Map<
    string,
    Pick<NodeStatus, 'role' | 'stalled' | 'admitted' | 'leader'>
  >();
  readonly #listeners = new Set<() => void>();
  #clusterId: string | undefined;
  #lineage: number | undefined;
  #nodes: readonly NodeAddress[] = [];
  /** The commit offset of the node that supplied the member list. */
  #nodesOffset = 0;
  #leader: KnownLeader = { term: 0 };
  #broken: LogLogError | undefined;

  constructor(environment: Environment, seeds: readonly string[], clusterId?: string) {
    this.environment = environment;
    this.fanOut = environment.createFanOut?.(environment.clock) ?? new FanOut(environment.clock);
    this.#logger = environment.logger ?? quiet;
    this.#seeds = seeds;
    this.#unheard = new Set(seeds);
    this.#clusterId = clusterId;
    this.#closing = new Scope(environment.clock, 'the client', {});
  }

  get clusterId(): string | undefined {
    return this.#clusterId;
  }

  /** Aborted when the view is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** The node to read from whenever it `isHealthy`. */
  get preferredNode(): string | undefined {
    return undefined;
  }

  /** Whether the node is a member that is not known to be unreachable, unadmitted or without a leader. */
  isHealthy(id: string): boolean {
    const place = this.#places.get(id);
    if (place === undefined || this.#failures.has(place.address)) return false;
    const report = this.#reports.get(id);
    const isCurrent =
      report === undefined || (report.admitted && report.leader.leader !== undefined);
    return isCurrent && this.#nodes.some((node) => node.id === id);
  }

  /** Whether the node last reported that it has no leader, while another node that answers reported that it leads. */
  isIsolated(id: string): boolean {
    const report = this.#reports.get(id);
    if (report === undefined || report.leader.leader !== undefined) return false;
    const { id: leader = id } = this.#leader;
    return this.#reports.get(leader)?.role === 'leader' && this.isHealthy(leader);
  }

  /**
   * Whether an error that is otherwise final only means that another node must be asked. A member's address may lead
   * to another cluster; if it is also a seed, the next refresh breaks the view.
   */
  isMisrouted({ code }: LogLogError): boolean {
    return code === 'WRONG_CLUSTER' && this.#broken === undefined;
  }

  /** Whether the log has left some of these nodes. If so, the view has learned its current members. */
  async hasMoved(
    _asked: readonly { readonly id: string }[],
    _signal: AbortSignal,
  ): Promise<boolean> {
    return false;
  }

  /** Empty until a node has answered. */
  get members(): readonly Member[] {
    // A node that lost its disk has nothing to read until it is admitted, which requires a quorum.
    const isAdmitted = (id: string): boolean => this.#reports.get(id)?.admitted === true;
    const hasAdmitted = this.#nodes.some(
      ({ id }) => isAdmitted(id) && this.#places.get(id)?.proven,
    );
    return this.#nodes.map(({ id, votes }) => {
      const place = this.#places.get(id);
      if (place === undefined) return { id, votes, answers: false };
      return {
        id,
        votes,
        address: place.address,
        answers: place.proven && (isAdmitted(id) || !hasAdmitted),
      };
    });
  }

  get leader(): KnownLeader {
    return this.#leader;
  }

  /** Set when the seeds turn out to be several clusters, or to speak another protocol version, or the log is deleted. */
  get broken(): LogLogError | undefined {
    return this.#broken;
  }

  /**
   * Resolves once a node has answered; keeps asking until then. A removed or empty node has an outdated member
   * list, so after a reply that is not from an admitted node with a leader, the other addresses get one attempt.
   * So do addresses that the reply does not list, because they may belong to a second cluster.
   */
  async ready(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(this.environment.random, pollBackoffMsMax);
    const settled = () => this.#isInformed || this.#broken !== undefined;
    while (!settled()) {
      this.refresh();
      await this.until(settled, backoff.next(), signal);
    }
    if (this.#broken !== undefined) throw this.#broken;
  }

  /** Asks every node for its status, in the background, except those with a request in flight. */
  refresh(): void {
    if (this.#closing.signal.aborted) return;
    const places = [...this.#places.values()].map((place) => place.address);
    for (const address of new Set([...this.#seeds, ...places])) void this.#poll(address);
  }

  /** Undefined while the node's address is unknown. */
  findService(id: string): NodeApi | undefined {
    const place = this.#places.get(id);
    if (place === undefined || this.#closing.signal.aborted) return undefined;
    return this.#open(place.address);
  }

  /** Like `findService`, but throws UNAVAILABLE if the address is unknown. */
  service(id: string): NodeApi {
    const service = this.findService(id);
    if (service !== undefined) return service;
    const message = `address of node ${id} is unknown; check that the node is running`;
    throw new LogLogError('UNAVAILABLE', message);
  }

  /** Part of every request, so that no other cluster answers it. */
  identity(): { clusterId?: string } {
    return this.#clusterId === undefined ? {} : { clusterId: this.#clusterId };
  }

  /** Throws UNKNOWN_NODE. */
  checkMember(id: string, subject = 'cluster'): void {
    const ids = this.#nodes.map((node) => node.id);
    if (ids.includes(id)) return;
    // It may have joined since. A client that asks for nothing else would never hear of that.
    this.refresh();
    const message = `${subject} has no node ${id}; its nodes are ${ids.join(', ')}`;
    throw new LogLogError('UNKNOWN_NODE', message);
  }

  noteLeader(change: LeaderChange): void {
    const { leader, term } = change;
    if (leader !== undefined) this.#learnPlace(leader.id, leader.address);
    const known = this.#leader;
    if (term < known.term || (term === known.term && known.id !== undefined)) return;
    this.#leader = leader === undefined ? { term } : { id: leader.id, term };
    if (leader === undefined) this.#logger.warn({ term }, 'the cluster has no leader');
    else this.#logger.info({ leader: leader.id, term }, 'the cluster has a leader');
    this.#changed();
  }

  noteMembers({ nodes, commitOffset }: ChangeMembersReply): void {
    // A node that was removed, or has been down, knows an outdated list.
    if (commitOffset >= this.#nodesOffset) {
      this.#nodes = nodes;
      this.#nodesOffset = commitOffset;
    }
    for (const { id, address } of nodes) this.#learnPlace(id, address);
  }

  /** The node did not answer at its address, so another address may replace it. */
  noteUnreachable(id: string): void {
    const place = this.#places.get(id);
    if (place !== undefined) this.#lose(id, place, 'the connection was closed');
  }

  /** A node has rejected a call with this error. */
  noteError(_error: LogLogError): void {}

  /** Calls back after every change of leader, addresses or `broken`, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Describes why each seed has not answered, for error messages. */
  describeFailures(): string {
    const reasons = this.#seeds.map(
      (address) => `${address}: ${this.#failures.get(address)?.message ?? 'no reply'}`,
    );
    return reasons.join('; ');
  }

  /** NO_LEADER with the reasons that the nodes give; undefined if one of them says it leads. */
  noLeader(subject = 'cluster'): LogLogError | undefined {
    const reasons: string[] = [];
    for (const { id, address = '' } of this.members) {
      const failure = this.#failures.get(address)?.message;
      const { role, stalled } = this.#reports.get(id) ?? {};
      if (failure === undefined && role === 'leader') return undefined;
      const reason = failure ?? stalled;
      if (reason !== undefined) reasons.push(`${id}: ${reason}`);
    }
    return new LogLogError('NO_LEADER', [`${subject} has no leader`, ...reasons].join('; '));
  }

  close(error: LogLogError): void {
    this.#closing.abort(error);
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    this.#listeners.clear();
  }

  /** Where to reach a node for which another node has given this address. */
  protected addressOf(_id: string, advertised: string | undefined): string | undefined {
    return advertised;
  }

  protected onStatus(_status: NodeStatus): void {}

  protected onPollFailure(address: string, error: LogLogError): void {
    const isDenied = error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED';
    const isFatal =
      error.code === 'WRONG_CLUSTER' ||
      error.code === 'PROTOCOL_VERSION' ||
      // Later a token may have expired, and the next one is accepted.
      (isDenied && this.#nodes.length === 0);
    if (isFatal && this.#seeds.includes(address)) this.break(error);
  }

  /** Fails the waiting calls and all later ones. */
  protected break(error: LogLogError): void {
    if (this.#broken !== undefined) return;
    this.#broken = error;
    this.#changed();
  }

  /** Fails the waiting calls only. */
  protected interrupt(error: LogLogError): void {
    if (this.#broken !== undefined) return;
    this.break(error);
    this.#broken = undefined;
  }

  /** Polls these addresses from now on, and forgets the nodes that have left. */
  protected reseed(clusterId: string | undefined, seeds: readonly string[]): void {
    if (this.closing.aborted) return;
    const added = seeds.filter((address) => !this.#seeds.includes(address));
    this.#clusterId = clusterId;
    this.#seeds = seeds;
    for (const [id, { proven }] of this.#places) {
      if (!proven && !this.#nodes.some((node) => node.id === id)) this.#places.delete(id);
    }
    for (const address of added) void this.#poll(address);
    this.#changed();
  }

  async #poll(address: string, retries = 0): Promise<void> {
    if (this.#polls.has(address)) return;
    this.#polls.add(address);
    if (!this.#connections.has(address)) this.#firstPolls.add(address);
    const options = { timeoutMs: statusTimeoutMs };
    const { clock } = this.environment;
    const scope = new Scope(clock, `status of ${address}`, options, this.#closing.signal);
    try {
      const reply = this.#open(address).status(this.identity(), scope.signal);
      this.#learn(address, await untilAborted(reply, scope.signal));
      this.#failures.delete(address);
    } catch (error) {
      this.#noteFailure(address, asLogLogError(error));
    } finally {
      scope.end();
      this.#polls.delete(address);
      this.#firstPolls.delete(address);
      if (this.#unheard.delete(address)) retries = lateRetriesMax;
      this.#reviewFirstReplies();
    }
    // A second cluster that answers late still fails the calls from then on.
    const isLate = this.#failures.get(address)?.code === 'DEADLINE' && !this.closing.aborted;
    if (isLate && retries > 0 && this.#nodes.length > 0 && !this.#isListed(address))
      void this.#poll(address, retries - 1);
  }

  #isListed(address: string): boolean {
    return this.#nodes.some((node) => node.address === address);
  }

  #reviewFirstReplies(): void {
    if (this.#isInformed || this.#nodes.length === 0) return;
    const isListed = (seed: string): boolean => this.#isListed(seed);
    const isCertain = this.#hasServingNode && [...this.#unheard].every(isListed);
    if (!isCertain && this.#firstPolls.size > 0) return;
    this.#isInformed = true;
    const silent = this.#seeds.filter((seed) => this.#failures.has(seed) && !isListed(seed));
    if (silent.length > 0 && this.#nodes.length < this.#seeds.length && !this.#broken) {
      const fields = { addresses: silent, members: this.#nodes.map(({ id }) => id) };
      this.#logger.warn(
        fields,
        'some addresses do not respond, and are not members of this cluster',
      );
    }
    this.#changed();
  }

  #learn(address: string, status: NodeStatus): void {
    const { min, max } = status.versions;
    if (commonVersion(status.versions) === undefined) {
      const message =
        `node at ${address} supports protocol versions ${min} to ${max}, this client ` +
        `${protocolVersions.min} to ${protocolVersions.max}; upgrade the older one`;
      throw new LogLogError('PROTOCOL_VERSION', message);
    }
    if (this.#clusterId !== undefined && status.clusterId !== this.#clusterId) {
      const message =
        `node at ${address} belongs to cluster ${status.clusterId}, not ${this.#clusterId}; ` +
        'check the addresses';
      throw new LogLogError('WRONG_CLUSTER', message);
    }
    this.#clusterId = status.clusterId;
    this.#learnLineage(address, status);
    this.noteMembers(status);
    const place = this.#places.get(status.nodeId);
    if (place === undefined || !place.proven) {
      this.#places.set(status.nodeId, { address, proven: true });
      this.#logger.info({ node: status.nodeId, address }, 'connected to a node');
    }
    this.#reports.set(status.nodeId, status);
    this.#hasServingNode ||= status.admitted && status.leader.leader !== undefined;
    this.#dropConnections();
    this.noteLeader(status.leader);
    this.onStatus(status);
    this.#changed();
  }

  /** Terms and offsets go back in a restored cluster, so they cannot be compared across lineages. */
  #learnLineage(address: string, { lineage, leader }: NodeStatus): void {
    if (lineagesDiffer(this.#lineage, lineage)) {
      // A node left over from the abandoned cluster has no leader, and must not displace the new one.
      if (leader.leader === undefined) {
        const message = `node at ${address} has no leader and belongs to lineage ${lineage}, not ${this.#lineage}`;
        throw new LogLogError('UNAVAILABLE', message);
      }
      // The first requests are concurrent, so both lineages have a leader now.
      if (this.#hasServingNode && this.#unheard.has(address)) {
        const message =
          `node at ${address} serves lineage ${lineage} of the cluster, and another address serves lineage ` +
          `${this.#lineage}; stop the nodes that were left out of the restore or recovery`;
        throw new LogLogError('WRONG_CLUSTER', message);
      }
      this.#nodesOffset = 0;
      this.#leader = { term: 0 };
    }
    this.#lineage = lineage ?? this.#lineage;
  }

  #noteFailure(address: string, error: LogLogError): void {
    this.#failures.set(address, error);
    for (const [id, place] of this.#places) {
      if (place.address === address) this.#lose(id, place, error.message);
    }
    this.onPollFailure(address, error);
  }

  #lose(node: string, place: KnownAddress, reason: string): void {
    if (!place.proven) return;
    place.proven = false;
    this.#logger.warn({ node, address: place.address, reason }, 'lost the connection to a node');
  }

  /** An address at which the node itself has answered takes precedence over those that others report. */
  #learnPlace(id: string, advertised: string | undefined): void {
    const address = this.addressOf(id, advertised);
    if (address === undefined) return;
    const place = this.#places.get(id);
    if (place?.proven === true || place?.address === address) return;
    this.#places.set(id, { address, proven: false });
    // Reads go to nodes that have answered: give a new one a chance to.
    if (place === undefined) this.refresh();
  }

  #open(address: string): NodeApi {
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = this.environment.transport.open(address);
      this.#connections.set(address, connection);
    }
    return connection.service;
  }

  #dropConnections(): void {
    const wanted = new Set(this.#seeds);
    for (const place of this.#places.values()) wanted.add(place.address);
    for (const [address, connection] of this.#connections) {
      if (wanted.has(address)) continue;
      connection.close();
      this.#connections.delete(address);
    }
  }

  #changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Resolves when `condition` holds, which is checked after every change, or after the delay. */
  protected async until(
    condition: () => boolean,
    delayMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const woken = deferred<void>();
    const unsubscribe = this.onChange(() => {
      if (this.#broken !== undefined) woken.reject(this.#broken);
      else if (condition()) woken.resolve();
    });
    const timer = this.environment.clock.after(delayMs, () => woken.resolve());
    try {
      await untilAborted(woken.promise, signal);
    } finally {
      timer.cancel();
      unsubscribe();
    }
  }
}
