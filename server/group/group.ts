/**
 * One replicated log on this node: everything but the sockets. Time, randomness, disk and links come from
 * the environment, so that a simulator can run it.
 *
 * On the leader, an append passes session, orderer and replica; the replica writes it to the store, and
 * sends it through the outbox. On a follower it passes assembler, replica and store. Each part calls only
 * the next one. Whatever comes back (synced, committed, deposed, truncated) is reported to the group, which
 * tells the parts that it concerns. In this way the orderer learns of the commit, and acknowledges.
 */
import type { Clock, RandomSource, Timer } from '../../common/clock.js';
import type { Metrics } from '../../common/metrics.js';
import { noMetrics } from '../../common/metrics.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { Assembler } from './assembler.js';
import { BaseTransfer } from './base-transfer.js';
import { Capacity } from './capacity.js';
import { createRaft, electionTicks } from './create-raft.js';
import { ClusterClock } from './cluster-clock.js';
import { CommitWaits } from './commit-waits.js';
import { exportFsyncs, exportGroup } from './group-metrics.js';
import type { Directory } from '../identity/directory.js';
import type { Disk } from '../disk/disk.js';
import { PeerLinks } from '../peers/peer-links.js';
import { findMember, foundedBy } from '../raft/membership.js';
import { MemberRequests } from './member-requests.js';
import { Members } from './members.js';
import type { OpenedStore } from './opening.js';
import { openStore, rejoin, warnOfStrangers } from './opening.js';
import type { NodeSettings } from '../identity/options.js';
import { Orderer } from './orderer.js';
import { Outbox } from './outbox.js';
import type { PeerMessage, PeerTransport } from '../peers/peer-messages.js';
import { leastMatched } from '../raft/admission.js';
import { termMax } from '../raft/types.js';
import type { LogSummary, NodeId } from '../raft/types.js';
import { Readers } from './readers.js';
import { PeerDonors } from '../repair/donors.js';
import type { ReplicaHandlers, RoleChange } from './replica.js';
import { Replica } from './replica.js';
import { Retention } from './retention.js';
import { Scrubber } from '../repair/scrubber.js';
import type { OnNodeEvent } from './node-event.js';
import type { ProcessStatus } from './node-service.js';
import { Service } from './node-service.js';
import type { Place } from '../log/scan.js';
import type { Store } from './store.js';
import { Trimmer } from './trimmer.js';
import { poolOptions, StagingPool } from './staging-pool.js';

export interface Environment {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly transport: PeerTransport;
  readonly processStatus: () => ProcessStatus;
  readonly onEvent?: OnNodeEvent;
  readonly metrics?: Metrics;
}

/** Between two looks at what has expired, and two messages that tell the time. */
const choresIntervalMs = 1000;

/** How long a node that stops waits for another one to take over. */
const handoverMsMax = 2000;

interface Opened extends OpenedStore {
  readonly links: PeerLinks;
  readonly donors: PeerDonors;
  readonly members: Members;
}

export class Group {
  readonly service: Service;
  /** Resolves with the reason if the group had to stop by itself. */
  readonly failed: Promise<LogLogError>;
  readonly #settings: NodeSettings;
  readonly #clock: Clock;
  readonly #clusterClock: ClusterClock;
  readonly #directory: Directory;
  readonly #links: PeerLinks;
  readonly #donors: PeerDonors;
  readonly #members: Members;
  readonly #store: Store;
  readonly #pool: StagingPool;
  readonly #outbox: Outbox;
  readonly #replica: Replica;
  readonly #orderer: Orderer;
  readonly #assembler: Assembler;
  readonly #readers: Readers;
  readonly #scrubber: Scrubber;
  readonly #trimmer: Trimmer;
  readonly #retention: Retention;
  readonly #bases: BaseTransfer;
  readonly #capacity: Capacity;
  readonly #onEvent: OnNodeEvent;
  /** Connected peers, including those that are not members. */
  readonly #linked = new Set<NodeId>();
  #isDegraded = false;
  #reportFailure: (error: LogLogError) => void = () => undefined;
  #chores: Timer | null = null;
  #state: 'running' | 'failed' | 'stopped' = 'running';

  /** Reads the log, and repairs it if need be. Throws DATA_CORRUPT, FORMAT_UNKNOWN, DISK_FAILED. */
  static async open(
    settings: NodeSettings,
    directory: Directory,
    environment: Environment,
  ): Promise<Group> {
    const { disk, clock, transport, metrics = noMetrics } = environment;
    const links = new PeerLinks(transport);
    const founding = foundedBy(directory.identity.members, settings.peers);
    const members = new Members(founding, settings.id);
    const peers = () => members.others;
    const dataDirectory = settings.directory;
    const donors = new PeerDonors({ peers, clock, links, disk, dataDirectory });
    const opened = await openStore({ disk, clock, settings, directory, links, donors, members });
    const parts = { ...opened, links, donors, members };
    const group = new Group(settings, directory, environment, parts);
    members.follow(() => group.#replica.membership);
    // Without a log, this node knows only the founders.
    if (opened.store.endOffset > 0) warnOfStrangers(settings, members);
    await opened.store.start({
      onWritten: exportFsyncs(metrics),
      onDurable: (offset, generation) => group.#durable(offset, generation),
      onFailed: (error) => group.#fail(error),
      onStalled: (reason) => group.#stalled(reason),
    });
    return group;
  }

  private constructor(
    settings: NodeSettings,
    directory: Directory,
    { clock, random, processStatus, onEvent = () => undefined, metrics = noMetrics }: Environment,
    { links, donors, members, store, repaired }: Opened,
  ) {
    this.#settings = settings;
    this.#onEvent = onEvent;
    this.#clock = clock;
    this.#clusterClock = new ClusterClock(clock, settings.logger, () => members.ids.length);
    this.#directory = directory;
    this.#links = links;
    this.#donors = donors;
    this.#store = store;
    this.failed = new Promise((resolve) => (this.#reportFailure = resolve));
    const onFailed = (error: unknown) => this.#fail(error);
    this.#members = members;
    this.#pool = new StagingPool(poolOptions(settings), clock);
    this.#outbox = new Outbox(store.log, members, links, clock, onFailed);
    const raft = createRaft(settings, directory, store, random);
    this.#replica = new Replica({
      raft,
      store,
      hardState: directory.hardState,
      outbox: this.#outbox,
      clock,
      clusterClock: this.#clusterClock,
      logger: settings.logger,
      handlers: this.#replicaHandlers(),
    });
    this.#capacity = this.#createCapacity();
    this.#orderer = new Orderer({
      capacity: this.#capacity,
      replica: this.#replica,
      store,
      outbox: this.#outbox,
      members: this.#members,
      clusterClock: this.#clusterClock,
      waits: new CommitWaits(clock, metrics),
    });
    this.#assembler = this.#createAssembler();
    this.#readers = new Readers(store, clock, onFailed);
    this.#scrubber = new Scrubber(store.log, store.repair, clock, settings);
    const onFetched = (base: LogSummary) => this.#replica.step({ type: 'baseFetched', base });
    const bases = new BaseTransfer({ store, clock, links, onFetched, peers: () => members.others });
    this.#bases = bases;
    const common = { clock, store, orderer: this.#orderer, logger: settings.logger, onFailed };
    const onTrimmed = (origin: Place) => this.#trimmed(origin);
    const trimmer = new Trimmer({ ...common, bases, onTrimmed });
    this.#trimmer = trimmer;
    this.#retention = this.#createRetention(() => leastMatched(raft.state));
    this.service = new Service({
      directory,
      members,
      store,
      processStatus,
      repairedAtStart: repaired,
      replica: this.#replica,
      orderer: this.#orderer,
      pool: this.#pool,
      readers: this.#readers,
      trimmer,
      bases,
      onStaged: () => this.#assembler.staged(),
      memberRequests: new MemberRequests(this.#replica, members, clock, () => this.#dial()),
    });
    const [orderer, pool, readers] = [this.#orderer, this.#pool, this.#readers];
    exportGroup(metrics, { clock, members, raft, store, orderer, pool, readers });
  }

  #createAssembler(): Assembler {
    return new Assembler(this.#pool, this.#clock, this.#settings.referenceWaitMs, {
      onAppend: (...append) => this.#replica.append(...append),
      onMissing: (producer, sequence) => this.service.requestBody(producer, sequence),
      send: (to, message) => this.#links.send(to, message),
      recentBatch: (offset) => this.#store.log.recentBatch(offset),
    });
  }

  #createCapacity(): Capacity {
    return new Capacity({
      id: this.#settings.id,
      retainBytes: this.#settings.retainBytes,
      clock: this.#clock,
      store: this.#store,
      membership: () => this.#replica.membership,
      isDeferred: () => this.#retention.isDeferred,
      onResume: () => this.#orderer.resume(),
    });
  }

  #createRetention(matched: () => number): Retention {
    return new Retention({
      settings: this.#settings,
      clock: this.#clock,
      nowMs: () => this.#clusterClock.nowMs(),
      store: this.#store,
      matched,
      orderer: this.#orderer,
      trimmer: this.#trimmer,
      logger: this.#settings.logger,
      onDeferred: () => this.#capacity.pacing.review(),
      onFailed: (error) => this.#fail(error),
    });
  }

  #replicaHandlers(): ReplicaHandlers {
    return {
      onCommit: (offset) => this.#committed(offset),
      onRole: (change) => this.#roleChanged(change),
      onTruncated: (offset) => this.#pool.truncated(offset),
      onFailed: (error) => this.#fail(error),
      fetchBase: (from, offset) => this.#bases.fetch(from, offset),
      installBase: (base, generation) => this.#installBase(base, generation),
      rejoin: () =>
        rejoin({ directory: this.#directory, links: this.#links, settings: this.#settings }),
    };
  }

  /** Joins the cluster. `clientAddress` is where clients reach this node. */
  start(clientAddress: string): void {
    const { id, logger } = this.#settings;
    const { term } = this.#directory.hardState;
    if (term >= termMax) logger.error({ term }, lastTermMessage);
    this.#members.setAddress(id, clientAddress);
    this.#donors.logOpened((offset) => this.#store.log.mayHold(offset));
    this.#links.listen({
      onMessage: (from, incarnation, message) => this.#received(from, incarnation, message),
      onLink: (peer, incarnation) => {
        this.#outbox.link(peer, incarnation !== null);
        this.#donors.linkChanged(peer, incarnation !== null);
        this.#replica.step({ type: 'link', peer, incarnation });
        // Before a vote: a new leader has to know the time.
        if (incarnation !== null) {
          this.#linked.add(peer);
          this.#report(peer);
        } else {
          this.#linked.delete(peer);
          this.#capacity.update(peer, null);
        }
      },
      onHandshake: (peer, state, version) =>
        this.#replica.step({ type: 'handshake', peer, state, version }),
      onGone: (peer) => this.#replica.step({ type: 'gone', peer }),
      onAddress: (peer, address) => {
        if (this.#members.setAddress(peer, address)) this.service.leaderChanged();
      },
      onRival: (reason) => this.#fail(new LogLogError('WRONG_NODE', rivalMessage(reason))),
      state: () => this.#directory.peerState(this.#store.durableOffset),
    });
    this.#dial();
    this.#replica.start(this.#settings.electionTimeoutMs / electionTicks);
    this.#scrubber.start();
    this.#measure();
    this.#doChores();
  }

  /** Hands leadership over, ends all calls and streams, and syncs the log. */
  async stop(): Promise<void> {
    if (this.#state === 'stopped') return;
    const hasFailed = this.#state === 'failed';
    if (!hasFailed && this.#replica.leadingTerm !== null && this.#members.ids.length > 1) {
      const timeout = new Promise<void>((resolve) => this.#clock.after(handoverMsMax, resolve));
      await Promise.race([this.#replica.transfer(), timeout]);
    }
    this.#end(new LogLogError('SHUTTING_DOWN', 'the node is shutting down'));
    this.#state = 'stopped';
    if (hasFailed) await this.#store.log.close();
    else await this.#store.close();
  }

  #dial(): void {
    const addresses = this.#members.peerAddresses(this.#settings.peers);
    this.#links.follow(addresses, this.#replica.membership.version);
  }

  #received(from: NodeId, incarnation: number, message: PeerMessage): void {
    try {
      switch (message.type) {
        case 'append':
          this.#assembler.append(from, incarnation, message);
          break;
        case 'bodies':
          this.#assembler.bodies(message.items);
          break;
        case 'bodyRequest':
          this.#outbox
            .bodiesFor(from, message.term, message.offsets)
            .catch((error: unknown) => this.#fail(error));
          break;
        case 'time':
          if (message.notMember === true) this.#noteRemoval(from);
          if (!this.#members.ids.includes(from)) break;
          this.#clusterClock.heard(from, message.wallMs);
          if (this.#linked.has(from)) this.#capacity.update(from, message);
          break;
        case 'repairRequest':
          void this.#donors.answer(from, message);
          break;
        case 'repairReply':
          this.#donors.replied(from, message);
          break;
        case 'baseRequest':
          this.#bases.answer(from, message).catch((error: unknown) => this.#fail(error));
          break;
        case 'baseReply':
          this.#bases.received(from, message);
          break;
        default:
          this.#replica.step({ type: 'message', from, incarnation, message });
      }
    } catch (error) {
      if (error instanceof LogLogError && error.code === 'INVALID_ARGUMENT') {
        this.#settings.logger.warn({ from, code: error.code }, error.message);
      } else {
        this.#fail(error);
      }
    }
  }

  #durable(offset: number, generation: number): void {
    this.#replica.step({ type: 'synced', offset, generation });
    this.#orderer.synced();
    this.#readers.advanced();
    this.#trimmer.advance();
    this.#retention.advance();
  }

  #trimmed({ offset, chain }: Place): void {
    this.#replica.step({ type: 'trimmed', offset, chain });
    this.#retention.look();
    this.#measure();
  }

  /** Measures the free disk space, and reports to the peers. */
  #measure(): void {
    this.#capacity
      .measure()
      .then(() => {
        if (this.#state !== 'running') return;
        for (const peer of this.#linked) this.#report(peer);
        this.#reportDegradation();
        if (!this.#isDegraded) this.#store.keepReserve();
      })
      .catch((error: unknown) => this.#fail(error));
  }

  #report(peer: NodeId): void {
    const { leadingTerm, membership } = this.#replica;
    const isCommitted = (this.#store.tip.memberships.at(-1)?.end ?? 0) <= this.#store.commitOffset;
    const notMember =
      leadingTerm !== null && isCommitted && findMember(membership, peer) === undefined;
    this.#links.send(peer, {
      ...this.#clusterClock.message,
      ...this.#capacity.report,
      ...(notMember && { notMember }),
    });
  }

  /** A node that waits to be added is not a member either, but its own log does not list it. */
  #noteRemoval(leader: NodeId): void {
    const { id, logger } = this.#settings;
    const wasMember = this.#store.endOffset > 0 && this.#members.ids.includes(id);
    if (!wasMember || this.#replica.admitted || this.#members.isRemoved) return;
    this.#members.isRemoved = true;
    logger.warn(
      { leader },
      "this node was removed from the cluster; stop it, or add it again with 'loglog members add'",
    );
  }

  async #installBase(base: LogSummary, generation: number): Promise<void> {
    await this.#bases.install(base, generation);
    const firstOffset = base.endOffset;
    this.#settings.logger.info(
      { firstOffset },
      'replaced the log with a base snapshot from a peer',
    );
    this.#committed(firstOffset);
  }

  #committed(offset: number): void {
    this.#pool.committed(offset);
    this.#orderer.committed(offset);
    this.#readers.advanced();
    this.#trimmer.advance();
    this.#retention.advance();
  }

  #roleChanged({ role, term, leader }: RoleChange): void {
    // A node that cannot reach the others becomes a candidate again and again.
    const level = role === 'candidate' ? 'debug' : 'info';
    this.#settings.logger[level]({ role, term, leader }, 'role changed');
    // Before appends are rejected: their clients are told which node leads, and must not be sent back here.
    const hasChanged = this.#members.setLeader(leader, term);
    if (role !== 'leader') {
      this.#orderer.deposed();
      this.service.deposed();
    }
    if (!hasChanged) return;
    this.service.leaderChanged();
    this.#readers.leaderChanged();
    this.#onEvent({ type: 'leader', change: this.#members.leaderChange });
  }

  #stalled(reason: string | null): void {
    this.#orderer.stall(reason);
    this.#reportDegradation();
  }

  #reportDegradation(): void {
    const reason = this.#orderer.stalled;
    if (this.#isDegraded === (reason !== null)) return;
    this.#isDegraded = reason !== null;
    const { logger } = this.#settings;
    if (reason === null) logger.info({}, 'disk space is available again; accepting appends');
    else logger.warn({ reason }, 'disk is full; serving reads only');
    this.#onEvent(reason === null ? { type: 'recovered' } : { type: 'degraded', reason });
  }

  /**
   * Stops because the disk failed, or the log contradicts what Raft guarantees. Nothing is repaired or
   * deleted here: the files are evidence, and may hold the last copy of an entry.
   */
  #fail(error: unknown): void {
    if (this.#state !== 'running') return;
    this.#state = 'failed';
    const reason = asLogLogError(error);
    this.#settings.logger.error({ code: reason.code, err: error }, `stopped: ${reason.message}`);
    this.#end(new LogLogError('UNAVAILABLE', `the node has stopped: ${reason.message}`));
    this.#reportFailure(reason);
  }

  #end(error: LogLogError): void {
    this.#chores?.cancel();
    this.#capacity.pacing.stop();
    this.#scrubber.stop();
    this.#trimmer.stop();
    this.#donors.stop();
    this.#replica.stop();
    this.#assembler.stop();
    this.#orderer.stop(error);
    this.#readers.stop(error);
    this.service.stop(error);
  }

  #doChores(): void {
    this.#chores = this.#clock.after(choresIntervalMs, () => {
      this.#pool.expire();
      this.#dial();
      this.#bases.expire();
      this.#retention.look();
      this.#measure();
      this.#doChores();
    });
  }
}

const lastTermMessage =
  'this node is in the last possible term and cannot campaign; if other nodes are in an earlier one, ' +
  'stop it, delete the file hard-state in its data directory, and start it again';

/** The one that is there stays: it may lead, and has what it promised. */
function rivalMessage(reason: string): string {
  return `${reason}; stop the other process first, or check --id and --peers`;
}
