/**
 * What has to be true after every event, whatever has happened: checked from outside, by what
 * nodes say of themselves, what they send to each other, and what lies on their disks.
 */
import type { Chain } from '../../../proto/batch.js';
import { genesisChain } from '../../../proto/batch.js';
import type { LogLogService } from '../../../proto/service.js';
import type { NodeStatus } from '../../../proto/node-status.js';
import type { PeerMessage } from '../../../server/peers/peer-messages.js';
import { foundedBy } from '../../../server/raft/membership.js';
import type { MembershipAt, NodeId } from '../../../server/raft/types.js';
import type { SimulatedCluster, SimulatedNode } from '../../../testing/simulated-cluster.js';
import {
  BrokenInvariant,
  isMajority,
  LogMatching,
  TermLeaders,
} from '../../server/raft/invariants.js';
import { CommittedLog } from './committed-log.js';
import { DiskLog } from './disk-log.js';
import type { Stored } from './stored-log.js';

const forever = new AbortController().signal;

/** A run with this many has shown enough. */
const violationsMax = 20;

/** What is known of one node. */
interface Watched {
  readonly node: SimulatedNode;
  readonly index: number;
  log: DiskLog;
  /** Of the process that was seen last. */
  service: LogLogService | undefined;
  status: NodeStatus | undefined;
  trust: Trust;
  /** Of the last status in which the node was admitted, also after its process has ended. */
  incarnation: number | undefined;
}

/**
 * What its disk may have lost: nothing; single bytes, which the node has to notice; or anything,
 * without a trace.
 */
type Trust = 'whole' | 'corrupt' | 'forgetful';

/** Told once the node could answer a read at `offset` with something. */
interface Watch {
  readonly index: number;
  readonly offset: number;
  readonly onReadable: () => void;
}

function localOffsetOf({ archive, firstOffset }: NodeStatus): number {
  return archive?.localOffset ?? firstOffset;
}

export class Monitor {
  readonly violations: string[] = [];
  elections = 0;
  leaderIndex = 0;
  onStatus: ((status: NodeStatus) => void) | undefined;
  readonly #stagingBytesMax: number;
  readonly #watched: readonly Watched[];
  readonly #emptyLog: () => DiskLog;
  readonly #leaders = new TermLeaders();
  #leaderTerm = 0;
  /** The highest offset at which the local log of any node has begun. */
  #removedOffset = 0;
  readonly #matching = new LogMatching();
  readonly #committed: CommittedLog;
  /** What any node had committed when a ReadIndex request was sent, by sender and id. */
  readonly #readFloors = new Map<string, number>();
  readonly #watches = new Set<Watch>();
  readonly #onBatch = (batch: Stored) => this.#holds(() => this.#matching.add(batch));

  constructor(cluster: SimulatedCluster, stagingBytesMax: number, bootstrapVersion?: number) {
    this.#stagingBytesMax = stagingBytesMax;
    const founders = cluster.founders.map(({ id }) => id);
    const founding = { ...foundedBy(founders, new Map(), bootstrapVersion), offset: 0, end: 0 };
    this.#committed = new CommittedLog(founding, (problem) => this.report(problem));
    this.#emptyLog = () => new DiskLog(founding, () => genesisChain(cluster.founding.clusterId));
    this.#watched = cluster.nodes.map((node, index) => ({
      node,
      index,
      log: this.#emptyLog(),
      service: undefined,
      status: undefined,
      trust: 'whole',
      incarnation: undefined,
    }));
  }

  get committedEnd(): number {
    return this.#committed.end;
  }

  /** As far as it is committed. */
  get membership(): MembershipAt {
    return this.#committed.membership;
  }

  /** What may be committed yet: on the disks of members. */
  get laterMemberships(): readonly MembershipAt[] {
    const { members, end } = this.membership;
    const later = this.#watched.filter(
      ({ node, log }) => log.membership.end > end && members.some(({ id }) => id === node.id),
    );
    return later.map(({ log }) => log.membership);
  }

  report(violation: string): void {
    if (this.violations.length < violationsMax) this.violations.push(violation);
  }

  /** After an event: looks at the nodes that ran. If none did, a fault may have touched any of them. */
  observe(): void {
    const ran = this.#watched.filter(({ node }) => node.takeHasRun());
    for (const watched of ran.length > 0 ? ran : this.#watched) void this.#observe(watched);
  }

  /** As a message leaves a node, which is when its word is given. */
  onMessage(from: NodeId, to: NodeId, message: PeerMessage): void {
    const { type } = message;
    if (type === 'readIndexRequest')
      this.#readFloors.set(`${from} ${message.id}`, this.committedEnd);
    if (type === 'readIndexReply' && message.offset !== undefined)
      this.checkRead(to, message.offset, this.#readFloors.get(`${to} ${message.id}`) ?? 0);
    if (type === 'append' || type === 'heartbeat') {
      this.#noteLeader(message.term, from);
    }
    if (message.type !== 'appendReply' || message.matchOffset === 0) return;
    const watched = this.#watched.find(({ node }) => node.id === from);
    if (watched === undefined) return;
    const { matchOffset } = message;
    void this.#observe(watched).then(() => {
      if (watched.trust !== 'whole' || watched.log.end >= matchOffset) return;
      this.report(`${from} acknowledges ${matchOffset}, and has ${watched.log.end}`);
    });
  }

  /** A linearizable read includes `floor`, which is what any node had committed when the read began. */
  checkRead(reader: string, end: number, floor: number): void {
    if (end < floor) this.report(`${reader} reads up to ${end} after ${floor} was revealed`);
  }

  /** What it had on its disk is no longer to be expected there. */
  distrust(node: SimulatedNode, trust: Exclude<Trust, 'whole'>): void {
    const watched = this.#watched.find((each) => each.node === node);
    if (watched !== undefined && watched.trust !== 'forgetful') watched.trust = trust;
  }

  /** Its disk is a new one, which has never held anything. */
  renew(node: SimulatedNode): void {
    const watched = this.#watched.find((each) => each.node === node);
    if (watched === undefined) return;
    watched.log = this.#emptyLog();
    watched.trust = 'whole';
  }

  /** Whether it serves all that was committed up to `end`, and its disk holds it. Trusts it then. */
  isWhole(node: SimulatedNode, end: number): boolean {
    const watched = this.#watched.find((each) => each.node === node);
    const status = watched?.status;
    if (watched === undefined || status === undefined || node.reachable !== watched.service) {
      return false;
    }
    const { commitOffset, durableOffset, admitted } = status;
    if (node.failure !== null || !admitted) return false;
    if (Math.min(commitOffset, durableOffset) < end) return false;
    watched.log.cut(localOffsetOf(status), () => undefined);
    if (watched.log.follow(node.disk, durableOffset, this.#onBatch) !== undefined) return false;
    watched.trust = 'whole';
    return true;
  }

  /** Whether it runs and has everything that is committed. */
  isCaughtUp(node: SimulatedNode): boolean {
    const watched = this.#watched.find((each) => each.node === node);
    const status = watched?.status;
    if (status === undefined || node.reachable !== watched?.service) return false;
    const { commitOffset, durableOffset, admitted } = status;
    return admitted && Math.min(commitOffset, durableOffset) >= this.#committed.end;
  }

  /** How far its disk has been seen to hold the log. */
  diskEnd(node: SimulatedNode): number {
    return this.#watched.find((each) => each.node === node)?.log.end ?? 0;
  }

  /** Calls once, when the node could answer a read at `offset` with something; see `forget`. */
  whenReadable(index: number, offset: number, onReadable: () => void): Watch {
    const watch = { index, offset, onReadable };
    this.#watches.add(watch);
    return watch;
  }

  forget(watch: Watch): void {
    this.#watches.delete(watch);
  }

  /** Takes down what is true at this moment, and looks at it a little later. */
  async #observe(watched: Watched): Promise<void> {
    const { node } = watched;
    const service = node.reachable;
    if (service === undefined || node.failure !== null) return;
    // A node that shuts down says nothing.
    const status = await service.status({}, forever).catch(() => undefined);
    if (status !== undefined) this.#compare(watched, service, status);
  }

  #compare(watched: Watched, service: LogLogService, status: NodeStatus): void {
    const { node } = watched;
    if (service !== watched.service) {
      watched.service = service;
      watched.status = undefined;
    }
    const before = watched.status;
    const isSame =
      before !== undefined &&
      before.term === status.term &&
      before.role === status.role &&
      before.commitOffset === status.commitOffset &&
      before.durableOffset === status.durableOffset;
    watched.status = status;
    this.onStatus?.(status);
    this.#checkStaging(node, status);
    if (!isSame) this.#check(watched, status, before);
    if (status.admitted) watched.incarnation = status.incarnation;
    this.#removedOffset = Math.max(this.#removedOffset, localOffsetOf(status));
  }

  #check(watched: Watched, status: NodeStatus, before: NodeStatus | undefined): void {
    const { node } = watched;
    if (before === undefined) this.#checkStart(watched, status);
    if (before !== undefined && status.commitOffset < before.commitOffset) {
      this.report(`${node.id}: the commit offset went back to ${status.commitOffset}`);
    }
    this.#followDisk(watched, status);
    if (status.role === 'leader') this.#checkLeader(watched, status, before);
    if (status.commitOffset !== before?.commitOffset) this.#checkCommit(watched, status);
    this.#wake(watched.index, Math.min(status.commitOffset, status.durableOffset));
  }

  /**
   * A restarted node still has all that it ever said was durable. Corruption in a part that its peers have trimmed or
   * evicted cannot be repaired, so the node may truncate its log there, but not as an admitted incarnation.
   */
  #checkStart({ node, log, trust, incarnation }: Watched, status: NodeStatus): void {
    if (trust === 'forgetful' || status.durableOffset >= log.end) return;
    const isIrreparable = trust === 'corrupt' && status.durableOffset < this.#removedOffset;
    if (isIrreparable && status.incarnation !== incarnation) return;
    this.report(`${node.id} restarts with ${status.durableOffset}, and had ${log.end}`);
  }

  #followDisk({ node, log, trust }: Watched, status: NodeStatus): void {
    const { durableOffset } = status;
    const firstOffset = localOffsetOf(status);
    // Where each copy has a bad place, nobody knows yet what is committed.
    if (firstOffset > this.#committed.end) return;
    // While a base replaces the log, the durable offset is still that of the old one.
    if (firstOffset > durableOffset) return;
    if (firstOffset > 0) log.begin(this.#committed, firstOffset);
    log.cut(durableOffset, (batch) => {
      if (trust === 'whole' && this.#committed.holds(batch)) {
        this.report(`${node.id} cuts off what is committed at ${batch.offset}`);
      }
    });
    const problem = log.follow(node.disk, durableOffset, this.#onBatch);
    if (problem !== undefined && trust === 'whole') {
      this.report(`${node.id} says that ${durableOffset} is durable; ${problem}`);
    }
  }

  #checkLeader(watched: Watched, status: NodeStatus, before: NodeStatus | undefined): void {
    const { id } = watched.node;
    const isNew = before?.role !== 'leader' || before.term !== status.term;
    if (isNew) this.#noteLeader(status.term, id);
    if (isNew) this.#checkCompleteness(watched, status);
  }

  #noteLeader(term: number, id: NodeId): void {
    if (this.#holds(() => this.#leaders.add(term, id)) !== true) return;
    this.elections += 1;
    if (term < this.#leaderTerm) return;
    this.#leaderTerm = term;
    this.leaderIndex = this.#watched.findIndex(({ node }) => node.id === id);
  }

  /** What `check` returns; undefined if it finds an invariant broken, which is reported. */
  #holds<T>(check: () => T): T | undefined {
    try {
      return check();
    } catch (error) {
      if (!(error instanceof BrokenInvariant)) throw error;
      this.report(error.message);
      return undefined;
    }
  }

  /** A leader has everything that was committed in earlier terms. */
  #checkCompleteness({ node, log }: Watched, { term, endOffset }: NodeStatus): void {
    const last = this.#committed.lastBeforeTerm(term);
    if (last === undefined) return;
    if (endOffset < last.end) {
      this.report(`${node.id} leads in term ${term} with ${endOffset} of ${last.end} committed`);
    }
    const mine = log.upTo(last.end);
    if (mine !== undefined && !this.#committed.holds(mine)) {
      this.report(`${node.id} leads in term ${term} and differs before ${mine.end}`);
    }
  }

  #checkCommit(watched: Watched, { commitOffset, chain }: NodeStatus): void {
    if (commitOffset === 0) return;
    if (commitOffset > this.#committed.end) this.#extendCommitted(commitOffset, chain);
    // Where each copy has a bad place, no disk can be followed to here before that is repaired.
    if (commitOffset > this.#committed.end) return;
    const known = this.#committed.upTo(commitOffset);
    if (known?.end !== commitOffset || known.chain !== chain) {
      this.report(`${watched.node.id} has another log than others, committed to ${commitOffset}`);
    }
  }

  /** Somebody is the first to say so: then it is on the disks of a quorum by now. */
  #extendCommitted(commitOffset: number, chain: Chain): void {
    const holders = this.#watched.filter(({ log }) => {
      const batch = log.upTo(commitOffset);
      return batch?.end === commitOffset && batch.chain === chain;
    });
    const [holder] = holders;
    const membership = holder?.log.upTo(commitOffset)?.membership ?? this.membership;
    // Once it is committed that the voters change, a leader may let the new ones decide alone.
    const isNew = membership.end > this.#committed.end;
    const deciding = isNew ? membership : { ...membership, previousVoters: [] };
    const mayHold = this.#watched.filter(({ trust }) => trust !== 'whole').concat(holders);
    if (!isMajority(deciding, (id) => mayHold.some(({ node }) => node.id === id))) {
      const ids = holders.map(({ node }) => node.id).join(', ');
      this.report(`${commitOffset} is committed, and on the disks of (${ids}) only`);
    }
    if (holder !== undefined) this.#committed.extend(holder.log, commitOffset);
    for (const { status, ...watched } of this.#watched) {
      const isLater = status?.role === 'leader' && status.term > (this.#committed.last?.term ?? 0);
      if (isLater) this.#checkCompleteness({ status, ...watched }, status);
    }
  }

  #checkStaging(node: SimulatedNode, { staged }: NodeStatus): void {
    if (staged.heldBytes <= this.#stagingBytesMax) return;
    this.report(`${node.id} stages ${staged.heldBytes} bytes of ${this.#stagingBytesMax}`);
  }

  #wake(index: number, readable: number): void {
    for (const watch of this.#watches) {
      if (watch.index !== index || watch.offset >= readable) continue;
      this.#watches.delete(watch);
      watch.onReadable();
    }
  }
}
