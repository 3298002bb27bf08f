/**
 * What a client knows of one log. It joins the parts in cluster/: `Discovery` requests statuses over the `Connections`,
 * and each reply updates the `MemberAddresses`, the `LeaderTracker` and `NodeHealth`.
 */
import type { Clock, RandomSource, Timer } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { quiet, withKind } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import type { NodeApi } from '../../proto/methods.js';
import type { ChangeMembersReply } from '../../proto/service.js';
import type { LeaderChange, NodeStatus } from '../../proto/node-status.js';
import { Backoff, deferred, Scope, untilAborted } from '../../common/call-scope.js';
import { Connections } from './connections.js';
import { Discovery } from './discovery.js';
import type { KnownLeader, MemberReport } from './leader-tracker.js';
import { LeaderTracker } from './leader-tracker.js';
import { MemberAddresses } from './member-addresses.js';
import { NodeHealth } from '../health/node-health.js';
import { StatusRequests } from '../health/status-requests.js';
import { checkMs, idleCheckMs, slowCheckMs } from '../timing.js';
import { FanOut } from '../write/fan-out.js';
import type { Transport } from '../transport/transport.js';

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
  /** Reports a failure that must not go unnoticed, if there is no logger. */
  readonly emitWarning?: (message: string) => void;
  /** Describes this process to an operator, as the holder of a cursor. */
  readonly processName?: string;
  /** The memory limit of this process, which sizes the caches of the machines on this client. */
  readonly memoryLimitBytes?: number | undefined;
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
  /** See `NodeHealth.answers`. */
  readonly answers: boolean;
}

export class ClusterView {
  readonly environment: Environment;
  readonly fanOut: FanOut;
  readonly health: NodeHealth;
  protected readonly discovery: Discovery;
  readonly #statusRequests: StatusRequests;
  readonly #connections: Connections;
  readonly #addresses: MemberAddresses;
  readonly #leaders: LeaderTracker;
  readonly #closing: Scope;
  readonly #listeners = new Set<() => void>();
  #membersCheck: Timer | undefined;

  /** A named log passes the view of the default log as `root`. */
  constructor(
    environment: Environment,
    seeds: readonly string[],
    clusterId?: string,
    root?: ClusterView,
  ) {
    const { clock, localNode, logger = quiet } = environment;
    this.environment = environment;
    this.fanOut = environment.createFanOut?.(clock) ?? new FanOut(clock);
    this.#closing = new Scope(clock, 'the client', {});
    this.#statusRequests = root ? root.#statusRequests : new StatusRequests(clock);
    this.#connections = new Connections(environment.transport);
    this.#addresses = new MemberAddresses((id) => this.health.isReachable(id));
    this.#leaders = new LeaderTracker(logger, environment.clock);
    this.discovery = new Discovery(
      {
        connections: this.#connections,
        addresses: this.#addresses,
        requests: this.#statusRequests,
        logger,
        closing: this.closing,
        statusOf: (id) => this.health.statusOf(id),
        onStatus: (...reply) => this.#learn(...reply),
        onFailure: (address, error, isFirstReply) => {
          for (const id of this.#addresses.nodesAt(address)) this.#lose(id, error);
          this.onPollFailure(address, error, isFirstReply);
        },
        onChange: () => this.#changed(),
      },
      seeds,
      clusterId,
    );
    this.health = new NodeHealth(
      {
        clock,
        localNode,
        members: () => this.#addresses.nodes,
        poll: (id, isRoutine) => this.#pollNode(id, isRoutine),
        isCongested: () => this.#statusRequests.isCongested,
        transferredBytes: (id) =>
          this.#connections.find(this.#addresses.of(id))?.transferredBytes?.() ?? 0,
      },
      root?.health,
    );
    if (root === undefined) this.#checkMembersLater();
  }

  get clusterId(): string | undefined {
    return this.discovery.clusterId;
  }

  /** Aborted when the view is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** Whether this is the view of a state machine, whose writes are marked. */
  get isMachine(): boolean {
    return false;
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
    return code === 'WRONG_CLUSTER' && this.broken === undefined;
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
    return this.#addresses.nodes.map(({ id, votes }) => {
      const address = this.#addresses.of(id);
      const answers = this.health.answers(id);
      return address === undefined ? { id, votes, answers } : { id, votes, address, answers };
    });
  }

  get leader(): KnownLeader {
    return this.#leaders.leader;
  }

  /** Set when the seeds turn out to be several clusters, or to speak another protocol version, or the log is deleted. */
  get broken(): LogLogError | undefined {
    return this.discovery.state.error;
  }

  /** Resolves once the members are known; keeps asking until then. */
  async ready(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(this.environment.random, checkMs);
    const settled = (): boolean => !this.isSearching;
    while (!settled()) {
      this.refresh();
      await this.until(settled, backoff.next(), signal);
    }
    if (this.broken !== undefined) throw this.broken;
  }

  /** Whether `ready` would wait. */
  get isSearching(): boolean {
    return this.discovery.state.name === 'searching';
  }

  /** Asks every node for its status, in the background, except those with a request in flight. */
  refresh(): void {
    this.discovery.pollAll();
  }

  /** Undefined while the node's address is unknown. */
  findService(id: string): NodeApi | undefined {
    const address = this.#addresses.of(id);
    if (address === undefined || this.closing.aborted) return undefined;
    return this.#connections.open(address).service;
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
    return this.clusterId === undefined ? {} : { clusterId: this.clusterId };
  }

  /** Throws UNKNOWN_NODE. */
  checkMember(id: string, subject = 'cluster'): void {
    const ids = this.#addresses.nodes.map((node) => node.id);
    if (ids.includes(id)) return;
    // It may have joined since. A client that asks for nothing else would never hear of that.
    this.refresh();
    const message = `${subject} has no node ${id}; its nodes are ${ids.join(', ')}`;
    throw new LogLogError('UNKNOWN_NODE', message);
  }

  noteLeader(change: LeaderChange): void {
    if (change.leader !== undefined) this.#learnAddress(change.leader);
    if (this.#leaders.note(change)) this.#changed();
  }

  noteMembers(reply: ChangeMembersReply): void {
    this.#addresses.noteList(reply);
    for (const node of reply.nodes) this.#learnAddress(node);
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
    return this.discovery.describeFailures();
  }

  /** NO_LEADER with the reasons that the nodes give; undefined if one of them says it leads. */
  noLeader(subject = 'cluster'): LogLogError | undefined {
    return this.#leaders.explain(subject, this.#reports);
  }

  /** Undefined unless other nodes follow a leader that does not answer this client. */
  describeUnreachedLeader(): string | undefined {
    return this.#leaders.describeUnreached(this.#reports);
  }

  close(error: LogLogError): void {
    this.#closing.abort(error);
    this.#membersCheck?.cancel();
    this.#connections.close();
    this.#listeners.clear();
  }

  /** Where to reach a node for which another node has given this address. */
  protected addressOf(_id: string, advertised: string | undefined): string | undefined {
    return advertised;
  }

  protected onStatus(_status: NodeStatus): void {}

  /** `isFirstReply` says that the client is still finding out which cluster its addresses name. */
  protected onPollFailure(address: string, error: LogLogError, isFirstReply: boolean): void {
    const before = this.discovery.state;
    this.discovery.judgeFailure(address, error, isFirstReply);
    if (this.discovery.state !== before) this.#checkMembersLater();
  }

  /** Polls these addresses from now on, and forgets the nodes that have left. */
  protected reseed(clusterId: string | undefined, seeds: readonly string[]): void {
    if (this.closing.aborted) return;
    this.#forgetFormerMembers();
    this.discovery.reseed(clusterId, seeds);
    this.#changed();
  }

  get #reports(): MemberReport[] {
    return this.members.map(({ id, address }) => ({
      id,
      address,
      status: this.health.statusOf(id),
      failure: this.#connections.failures.get(address ?? '')?.message,
    }));
  }

  #forgetFormerMembers(): void {
    for (const id of this.#addresses.removeFormer()) this.health.forget(id);
  }

  /** All members may be replaced before an idle client's next call. A lost cluster is found only by this check. */
  #checkMembersLater(): void {
    let delayMs = this.discovery.state.name === 'lost' ? slowCheckMs : idleCheckMs;
    // Dials keep a process alive. In an outage, its unclosed clients therefore check together, which leaves a gap to exit.
    if (this.#connections.failures.size > 0)
      delayMs += checkMs - ((this.environment.clock.monotonicMs() + checkMs) % delayMs);
    this.#membersCheck?.cancel();
    if (this.closing.aborted) return;
    this.#membersCheck = this.environment.backgroundTimers?.after(delayMs, this.#checkMembers);
  }

  /** A field, because a background timer holds its callback weakly. */
  readonly #checkMembers = (): void => {
    this.#checkMembersLater();
    this.#forgetFormerMembers();
    // Each request with an expired token would be logged by its node.
    if (this.discovery.isDenied && !this.members.some(({ answers }) => answers)) return;
    const { id = '' } = this.leader;
    const isInUse =
      this.discovery.state.name !== 'searching' || this.environment.localRelay !== undefined;
    if (this.health.isHealthy(id)) this.#pollNode(id, true);
    else if (isInUse) this.refresh();
  };

  #pollNode(id: string, isRoutine: boolean): void {
    const address = this.#addresses.of(id);
    if (this.#addresses.nodes.length === 0) this.refresh();
    else if (address !== undefined)
      this.discovery.poll(address, isRoutine ? this.health.statusOf(id) : undefined);
  }

  #learn(address: string, status: NodeStatus, isRestored: boolean): void {
    const { nodeId, leader: change } = status;
    if (isRestored) {
      this.#addresses.distrustList();
      this.#leaders.forget();
    }
    this.noteMembers(status);
    this.#addresses.noteAddress(nodeId, address);
    if (!this.health.isReachable(nodeId))
      this.environment.logger?.info({ node: nodeId, address }, 'connected to a node');
    for (const id of this.#addresses.nodesAt(address))
      if (id !== nodeId) this.#lose(id, wrongNode(nodeId));
    this.health.noteStatus(status);
    if (change.leader !== undefined) this.#learnAddress(change.leader);
    this.#leaders.noteStatus(status, this.health.statusOf(this.leader.id ?? ''));
    this.onStatus(status);
  }

  #lose(id: string, error: LogLogError): void {
    if (this.health.isReachable(id) && !this.closing.aborted) {
      const fields = { node: id, address: this.#addresses.of(id), reason: error.message };
      this.environment.logger?.warn(withKind('routine', fields), 'lost the connection to a node');
    }
    this.health.noteFailure(id, error);
  }

  #learnAddress({ id, address: advertised }: Pick<Member, 'id' | 'address'>): void {
    const address = this.addressOf(id, advertised);
    if (address === undefined) return;
    const isNew = this.#addresses.of(id) === undefined;
    this.#addresses.noteAddress(id, address);
    // Reads go to nodes that have answered: give a new one a chance to.
    if (isNew) this.refresh();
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
      if (this.broken !== undefined) woken.reject(this.broken);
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

function wrongNode(id: string): LogLogError {
  return new LogLogError('WRONG_NODE', `node ${id} answers at its address`);
}
