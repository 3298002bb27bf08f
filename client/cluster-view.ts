/**
 * What a client knows of its cluster: the nodes, their addresses, and the leader. It learns from
 * every status reply and every hint, and asks when a call needs to know more.
 */
import type { Clock, RandomSource, Timer } from '../common/clock.js';
import type { Logger } from '../common/logger.js';
import { quiet, withKind } from '../common/logger.js';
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
import { NodeHealth } from './health/node-health.js';
import { StatusRequests } from './health/status-requests.js';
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
  /** Timers that do not keep the process alive. Without them, an idle client makes no requests. */
  readonly backgroundTimers?: Pick<Clock, 'after'>;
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

/** How often an idle client checks the members, which may all be replaced before its next call. */
const membersCheckMs = 5000;
/** Further requests to a slow address that is not a member's. They keep the process of an unclosed client alive. */
const lateRetriesMax = 5;
/** Shorter than other waits, because appends wait for the answer. */
export const pollBackoffMsMax = 250;

export class ClusterView {
  readonly environment: Environment;
  readonly fanOut: FanOut;
  readonly health: NodeHealth;
  readonly #statusRequests: StatusRequests;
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
  readonly #listeners = new Set<() => void>();
  #clusterId: string | undefined;
  #lineage: number | undefined;
  #nodes: readonly NodeAddress[] = [];
  /** The commit offset of the node that supplied the member list. */
  #nodesOffset = 0;
  #leader: KnownLeader = { term: 0 };
  #broken: LogLogError | undefined;
  /** Whether the view broke after it had known its cluster. A reply of a member then repairs it. */
  #hasLostCluster = false;
  #membersCheck: Timer | undefined;

  /** A named log passes the view of the default log as `root`. */
  constructor(
    environment: Environment,
    seeds: readonly string[],
    clusterId?: string,
    root?: ClusterView,
  ) {
    this.environment = environment;
    this.fanOut = environment.createFanOut?.(environment.clock) ?? new FanOut(environment.clock);
    this.#logger = environment.logger ?? quiet;
    this.#seeds = seeds;
    this.#unheard = new Set(seeds);
    this.#clusterId = clusterId;
    this.#closing = new Scope(environment.clock, 'the client', {});
    this.#statusRequests = root ? root.#statusRequests : new StatusRequests(environment.clock);
    this.health = new NodeHealth(
      {
        clock: environment.clock,
        localNode: environment.localNode,
        members: () => this.#nodes,
        poll: (id) => this.#pollNode(id),
        isCongested: () => this.#statusRequests.isCongested,
        transferredBytes: (id) =>
          this.#connections.get(this.#places.get(id)?.address ?? '')?.transferredBytes?.() ?? 0,
      },
      root?.health,
    );
    if (root === undefined) this.#checkMembersLater();
  }

  get clusterId(): string | undefined {
    return this.#clusterId;
  }

  /** Aborted when the view is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** The node to read from whenever it is healthy. */
  get preferredNode(): string | undefined {
    return undefined;
  }

  /**
   * Whether an error that is otherwise final only means that another node must be asked. A member's address may lead
   * to another cluster; if the whole cluster was replaced, the next refresh breaks the view.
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
    const isAdmitted = (id: string): boolean => this.health.statusOf(id)?.admitted === true;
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
    return this.#open(place.address).service;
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
      const { role, stalled } = this.health.statusOf(id) ?? {};
      if (failure === undefined && role === 'leader') return undefined;
      const reason = failure ?? stalled;
      if (reason !== undefined) reasons.push(`${id}: ${reason}`);
    }
    // If the nodes that answer have a leader, or none answers, the fault may well be in this client's connections.
    const answers = this.#nodes.flatMap(({ id }) => this.health.statusOf(id) ?? []);
    const isUnreached =
      reasons.length > 0 && answers.every(({ leader }) => leader.leader !== undefined);
    const parts = isUnreached
      ? [...reasons, `${subject} has no leader that this client can reach`]
      : [`${subject} has no leader`, ...reasons];
    return new LogLogError('NO_LEADER', parts.join('; '));
  }

  close(error: LogLogError): void {
    this.#closing.abort(error);
    this.#membersCheck?.cancel();
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    this.#listeners.clear();
  }

  /** Where to reach a node for which another node has given this address. */
  protected addressOf(_id: string, advertised: string | undefined): string | undefined {
    return advertised;
  }

  protected onStatus(_status: NodeStatus): void {}

  /** `isFirstReply` says that the client is still finding out which cluster its addresses name. */
  protected onPollFailure(address: string, error: LogLogError, isFirstReply: boolean): void {
    // Later a token may have expired, and the next one is accepted.
    const isFatal = isForeign(error) || (isDenial(error) && this.#nodes.length === 0);
    if (isFatal && isFirstReply && this.#seeds.includes(address)) return this.break(error);
    if (this.#broken !== undefined) return;
    // One reused address does not show that the cluster was replaced.
    const foreign = this.#seeds.flatMap((seed) => this.#failures.get(seed) ?? []).filter(isForeign);
    const isSilent = this.members.every(
      ({ address: at }) => at === undefined || this.#failures.has(at),
    );
    if (!isSilent || foreign[0] === undefined || 2 * foreign.length <= this.#seeds.length) return;
    this.#hasLostCluster = true;
    this.break(foreign[0]);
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
    this.#forgetFormerMembers();
    for (const address of added) void this.#poll(address);
    this.#changed();
  }

  #forgetFormerMembers(): void {
    for (const [id, { proven }] of this.#places) {
      if (proven || this.#nodes.some((node) => node.id === id)) continue;
      this.#places.delete(id);
      this.health.forget(id);
    }
  }

  #checkMembersLater(): void {
    this.#membersCheck = this.environment.backgroundTimers?.after(
      membersCheckMs,
      this.#checkMembers,
    );
  }

  /** A field, because a background timer holds its callback weakly. */
  readonly #checkMembers = (): void => {
    this.#checkMembersLater();
    this.#forgetFormerMembers();
    // Each request with an expired token would be logged by its node.
    const isAnswered = this.members.some(({ answers }) => answers);
    if (!isAnswered && [...this.#failures.values()].some(isDenial)) return;
    const { id = '' } = this.#leader;
    if (this.health.isHealthy(id)) this.#pollNode(id);
    else if (this.#isInformed || this.environment.localRelay !== undefined) this.refresh();
  };

  #pollNode(id: string): void {
    const place = this.#places.get(id);
    if (this.#nodes.length === 0) this.refresh();
    else if (place !== undefined && !this.closing.aborted) void this.#poll(place.address);
  }

  async #poll(address: string, retries = 0): Promise<void> {
    if (this.#polls.has(address)) return;
    this.#polls.add(address);
    if (!this.#connections.has(address)) this.#firstPolls.add(address);
    try {
      const connection = this.#open(address);
      const reply = this.#statusRequests.send(address, connection, this.identity(), this.closing);
      this.#learn(address, await reply);
      this.#failures.delete(address);
    } catch (error) {
      const isFirstReply = !this.#isInformed || retries > 0;
      this.#noteFailure(address, asLogLogError(error), isFirstReply);
    } finally {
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
    const moved = `node ${status.nodeId} answers at its address`;
    for (const [id, other] of this.#places) {
      if (id === status.nodeId || other.address !== address) continue;
      this.#lose(id, other, moved);
      this.health.noteFailure(id, new LogLogError('WRONG_NODE', moved));
    }
    if (this.#hasLostCluster) [this.#broken, this.#hasLostCluster] = [undefined, false];
    this.health.noteStatus(status);
    this.#hasServingNode ||= status.admitted && status.leader.leader !== undefined;
    this.#dropConnections();
    this.#learnLeader(status);
    this.onStatus(status);
    this.#changed();
  }

  /** A node that was cut off during its campaign has a later term than the leader, and must not hide it. */
  #learnLeader({ role, leader: change }: NodeStatus): void {
    const { id } = this.#leader;
    if (id === undefined && role === 'leader') this.#leader = { term: 0 };
    const isLeading = id !== undefined && this.health.statusOf(id)?.role === 'leader';
    if (change.leader !== undefined || !isLeading) this.noteLeader(change);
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

  #noteFailure(address: string, error: LogLogError, isFirstReply: boolean): void {
    this.#failures.set(address, error);
    for (const [id, place] of this.#places) {
      if (place.address !== address) continue;
      this.#lose(id, place, error.message);
      this.health.noteFailure(id, error);
    }
    this.onPollFailure(address, error, isFirstReply);
  }

  #lose(node: string, place: KnownAddress, reason: string): void {
    if (!place.proven) return;
    place.proven = false;
    this.#logger.warn(
      withKind('routine', { node, address: place.address, reason }),
      'lost the connection to a node',
    );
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

  #open(address: string): Connection {
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = this.environment.transport.open(address);
      this.#connections.set(address, connection);
    }
    return connection;
  }

  #dropConnections(): void {
    const wanted = new Set(this.#seeds);
    for (const place of this.#places.values()) wanted.add(place.address);
    for (const [address, connection] of this.#connections) {
      if (wanted.has(address)) continue;
      connection.close();
      this.#connections.delete(address);
      this.#failures.delete(address);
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

function isDenial({ code }: LogLogError): boolean {
  return code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED';
}

function isForeign({ code }: LogLogError): boolean {
  return code === 'WRONG_CLUSTER' || code === 'PROTOCOL_VERSION';
}
