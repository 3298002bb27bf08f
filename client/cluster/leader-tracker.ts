/** The newest leader that a client has heard of, and the explanation when it has none to use. */
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { LeaderChange, NodeStatus } from '../../proto/node-status.js';
import { electionMsMax } from '../timing.js';

/** Allows for nodes that start a little later, and for one split vote. */
const firstElectionMsMax = 2 * electionMsMax;

export interface KnownLeader {
  readonly id?: string;
  readonly term: number;
}

/** The result of the last status request to a member. */
export interface MemberReport {
  readonly id: string;
  readonly address: string | undefined;
  readonly status: NodeStatus | undefined;
  readonly failure: string | undefined;
}

export class LeaderTracker {
  /** Replaced with every change, so callers can compare it by identity. */
  leader: KnownLeader = { term: 0 };
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** False while a missing leader may be only the first election of a cluster that has just started. */
  #expectsLeader = false;
  #firstStatusMs: number | undefined;

  constructor(logger: Logger, clock: Clock) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Returns whether the change is news. */
  note({ leader, term }: LeaderChange): boolean {
    const known = this.leader;
    if (term < known.term || (term === known.term && known.id !== undefined)) return false;
    this.leader = leader === undefined ? { term } : { id: leader.id, term };
    if (leader !== undefined) {
      this.#expectsLeader = true;
      this.#logger.info({ leader: leader.id, term }, 'the cluster has a leader');
    } else if (this.#expectsLeader) this.#warnOfNoLeader();
    return true;
  }

  #warnOfNoLeader(): void {
    this.#logger.warn({ term: this.leader.term }, 'the cluster has no leader');
  }

  /**
   * A later term must not hide a node that leads, unless the known leader claims to lead too. Such a term comes from a node
   * that was cut off during its campaign, or from before all nodes were reverted to copies.
   */
  noteStatus({ role, leader: change }: NodeStatus, leaderStatus: NodeStatus | undefined): void {
    const isOther = this.leader.id !== change.leader?.id;
    if (role === 'leader' && isOther && leaderStatus?.role !== 'leader') this.forget();
    if (change.leader !== undefined || leaderStatus?.role !== 'leader') this.note(change);
    if (this.#expectsLeader) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#firstStatusMs ??= nowMs) < firstElectionMsMax) return;
    this.#expectsLeader = true;
    this.#warnOfNoLeader();
  }

  forget(): void {
    this.leader = { term: 0 };
  }

  /** Describes a leader that other members follow, but that does not answer this client. */
  describeUnreached(reports: readonly MemberReport[]): string | undefined {
    const leader = reports.find(({ id }) => id === this.leader.id);
    if (leader === undefined || leader.status !== undefined) return undefined;
    if (!reports.some(({ status }) => status?.leader.leader?.id === leader.id)) return undefined;
    const { id, address = 'an unknown address', failure } = leader;
    const other = reports.find((each) => each.address === address && each.status !== undefined);
    const reason = failure ?? (other ? `node ${other.id} answers there` : 'no reply');
    return (
      `this client cannot reach the leader ${id} at ${address} (${reason}); ` +
      'every node must advertise an address of its own that clients can reach'
    );
  }

  /** NO_LEADER with the reasons that the nodes give; undefined if one of them says it leads. */
  explain(subject: string, reports: readonly MemberReport[]): LogLogError | undefined {
    if (reports.some(({ status, failure }) => failure === undefined && status?.role === 'leader'))
      return undefined;
    const unreached = this.describeUnreached(reports);
    if (unreached !== undefined) return new LogLogError('NO_LEADER', unreached);
    const reasons = reports.flatMap(({ id, status, failure }) => {
      const reason = failure ?? status?.stalled;
      return reason === undefined ? [] : `${id}: ${reason}`;
    });
    // Only a node can say that there is no leader. Otherwise the fault may be in this client's connections.
    const parts = reports.some(({ status }) => status && status.leader.leader === undefined)
      ? [`${subject} has no leader`, ...reasons]
      : [...reasons, `${subject} has no leader that this client can reach`];
    return new LogLogError('NO_LEADER', parts.join('; '));
  }
}
