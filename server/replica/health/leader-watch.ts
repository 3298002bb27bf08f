/**
 * Replaces a leader whose links hold back a healthy quorum. Election timeouts do not, because its messages keep arriving.
 *
 * 1. A follower finds its leader late if pings take long, which queue behind the leader's messages. It reports that to all peers.
 * 2. If the delay lasts, and such followers are a quorum, they test the links among themselves (link-test.ts).
 * 3. A follower that receives much faster from a quorum than from the leader reports the leader as replaceable.
 * 4. A leader steps aside when a quorum reports that.
 *
 * If all links are slow or all nodes are overloaded, the test fails, and no election interrupts the transfers.
 * Safety does not depend on any of this.
 */
import type { Clock } from '../../../common/clock.js';
import { LinkTest, testedBytesPerMsMax } from '../../peers/link-test.js';
import type { PeerLinks } from '../../peers/peer-links.js';
import type { LateLeader, NodeReport } from '../../peers/peer-messages.js';
import { isQuorum, isVoter } from '../../raft/quorum.js';
import type { NodeId } from '../../raft/types.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { electionTicks } from '../create-raft.js';
import type { RaftDriver } from '../raft-driver.js';

/** The unit of the two thresholds below is the election timeout, and at least this. */
const unitMsMin = 1000;

/** The leader is late while the newest ping that it has answered is this old. */
const lateUnits = 1.25;

/** This much time with a late leader starts a test. A dead leader is replaced before that. */
const lastingUnits = 2;

/** Punctual time counts this much against late time, so the gaps between slow appends do not hide them. */
const recoveryRate = 0.25;

/** A test takes bandwidth, so the interval doubles after each one. */
const testIntervalMs = { first: 4000, max: 60_000 } as const;

/**
 * A node that has stepped aside does not help to replace its successor for this long. The time grows with each repetition,
 * so leadership settles even under a load that congests whichever node leads.
 */
const holdOffMsMin = 10_000;
const holdOffGrowth = 4;

/** How long a node counts as slow after it has stepped aside. */
const slowMs = 600_000;

interface LeaderWatchParts {
  readonly settings: Pick<LogSettings, 'id' | 'electionTimeoutMs' | 'logger'>;
  readonly clock: Clock;
  readonly driver: RaftDriver;
  readonly links: PeerLinks;
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
  /** Whether this node's disk could serve a quorum without the leader. */
  readonly canWrite: () => boolean;
  readonly reportToPeers: () => void;
}

/** A period in which the leader of one term is late, possibly with gaps. */
interface Delay {
  readonly term: number;
  /** Rises while the leader is late, and otherwise falls. The period ends at 0. */
  scoreMs: number;
  /** What has arrived from the leader while it was late, since the last test. */
  received: { bytes: number; ms: number };
  /** The readings at the last tick, if the leader was late then. */
  last: { readonly bytes: number; readonly atMs: number } | undefined;
  test: LinkTest | undefined;
  testDueMs: number;
  testIntervalMs: number;
}

export class LeaderWatch {
  /** What this node tells its peers. */
  report: LateLeader | undefined;
  readonly #parts: LeaderWatchParts;
  readonly #unitMs: number;
  #delay: Delay | undefined;
  /** The last term that this node has led, until it steps aside. */
  #ledTerm: number | undefined;
  #testCount = 0;
  #steppedAsideMs = -Infinity;
  #holdOffMs = 0;

  constructor(parts: LeaderWatchParts) {
    this.#parts = parts;
    this.#unitMs = Math.max(unitMsMin, parts.settings.electionTimeoutMs);
  }

  /** Whether no quorum hears the leader promptly, so that a late reply is not this node's fault. */
  get isLateForAll(): boolean {
    if (this.report === undefined) return false;
    return !isQuorum(this.#parts.driver.membership, (id) => this.#reportOf(id) === undefined);
  }

  /** Whether this node has recently stepped aside. */
  get isSlow(): boolean {
    return this.#parts.clock.monotonicMs() - this.#steppedAsideMs < slowMs;
  }

  onSample(from: NodeId, id: number): void {
    this.#delay?.test?.onSample(from, id);
  }

  tick(): void {
    const { driver } = this.#parts;
    if (this.#delay?.term !== driver.role.term) this.#delay = undefined;
    if (driver.role.role === 'leader') this.#ledTerm = driver.role.term;
    else this.#observeLeader();
    // The followers of a leader that has lost its quorum still receive its queued messages, and would elect it again.
    if (this.#ledTerm === driver.role.term) this.#stepAsideIfReplaceable();
    this.#updateReport();
  }

  #observeLeader(): void {
    const { settings, clock, driver, links } = this.#parts;
    const { leader, term } = driver.role;
    const nowMs = clock.monotonicMs();
    // Counting ticks discounts a pause of this process.
    const tickMs = settings.electionTimeoutMs / electionTicks;
    if (leader === null || !links.isInTransit(leader, nowMs - lateUnits * this.#unitMs))
      return this.#recover(tickMs);
    const delay = (this.#delay ??= newDelay(term));
    const bytes = links.receivedBytes(leader);
    delay.received.bytes += Math.max(0, bytes - (delay.last?.bytes ?? bytes));
    delay.received.ms += nowMs - (delay.last?.atMs ?? nowMs);
    delay.last = { bytes, atMs: nowMs };
    const lastingMs = lastingUnits * this.#unitMs;
    delay.scoreMs = Math.min(lastingMs, delay.scoreMs + tickMs);
    if (delay.scoreMs === lastingMs && nowMs >= delay.testDueMs) this.#startTest(delay, nowMs);
  }

  #recover(tickMs: number): void {
    if (this.#delay === undefined) return;
    this.#delay.last = undefined;
    this.#delay.scoreMs -= recoveryRate * tickMs;
    if (this.#delay.scoreMs <= 0) this.#delay = undefined;
  }

  #startTest(delay: Delay, nowMs: number): void {
    const { settings, clock, driver, links, reports } = this.#parts;
    const { membership } = driver;
    const agrees = (id: NodeId): boolean =>
      this.#reportOf(id) !== undefined && isVoter(membership, id);
    if (!agrees(settings.id) || !isQuorum(membership, agrees)) return;
    const bytesPerMs = delay.received.bytes / Math.max(1, delay.received.ms);
    delay.received = { bytes: 0, ms: 0 };
    delay.testDueMs = nowMs + delay.testIntervalMs;
    delay.test = undefined;
    if (bytesPerMs > testedBytesPerMsMax) return;
    delay.testIntervalMs = Math.min(2 * delay.testIntervalMs, testIntervalMs.max);
    delay.test = new LinkTest({
      id: (this.#testCount += 1),
      peers: [...reports.keys()].filter(agrees),
      bytesPerMs,
      nowMs: () => clock.monotonicMs(),
      send: (to, message) => links.send(to, message),
    });
  }

  #updateReport(): void {
    const before = this.report;
    const delay = this.#delay;
    this.report = delay && { term: delay.term, replaceable: this.#isReplaceable(delay) };
    if (this.report?.term !== before?.term || this.report?.replaceable !== before?.replaceable)
      this.#parts.reportToPeers();
  }

  #isReplaceable({ test }: Delay): boolean {
    const { settings, clock, driver, canWrite } = this.#parts;
    if (test === undefined || !canWrite()) return false;
    if (clock.monotonicMs() - this.#steppedAsideMs < this.#holdOffMs) return false;
    return isQuorum(driver.membership, (id) => id === settings.id || test.hasPassed(id));
  }

  #stepAsideIfReplaceable(): void {
    const { settings, clock, driver, links } = this.#parts;
    if (driver.isSaving) return;
    if (!isQuorum(driver.membership, (id) => this.#reportOf(id)?.replaceable === true)) return;
    settings.logger.warn({}, 'the links of this node delay a faster quorum; giving up leadership');
    this.#holdOffMs = this.isSlow
      ? Math.min(holdOffGrowth * this.#holdOffMs, slowMs)
      : holdOffMsMin;
    this.#steppedAsideMs = clock.monotonicMs();
    this.#ledTerm = undefined;
    driver.step({ type: 'stepAside' });
    // The followers would not campaign while the queued messages arrive.
    links.restart();
  }

  /** What the node says about the current leader. */
  #reportOf(id: NodeId): LateLeader | undefined {
    const { settings, driver, reports } = this.#parts;
    const report = id === settings.id ? this.report : reports.get(id)?.lateLeader;
    return report?.term === driver.role.term ? report : undefined;
  }
}

function newDelay(term: number): Delay {
  return {
    term,
    scoreMs: 0,
    received: { bytes: 0, ms: 0 },
    last: undefined,
    test: undefined,
    testDueMs: -Infinity,
    testIntervalMs: testIntervalMs.first,
  };
}
