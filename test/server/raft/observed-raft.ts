/** The core that nodes run, with names for what the tests ask of its state. */
import type { RaftState } from '../../../server/raft/core.js';
import { isAdmitted } from '../../../server/raft/core.js';
import type { Progress } from '../../../server/raft/peer-progress.js';
import { findProgress } from '../../../server/raft/peer-progress.js';
import { findMember } from '../../../server/raft/membership.js';
import { membershipOf } from '../../../server/raft/raft-log.js';
import { initialState, Raft } from '../../../server/raft/raft.js';
import type {
  MembershipAt,
  NodeId,
  RaftOptions,
  RaftStart,
  TermStart,
} from '../../../server/raft/types.js';

export class ObservedRaft extends Raft {
  static start(options: RaftOptions, start: RaftStart): ObservedRaft {
    return new ObservedRaft(options, initialState(options, start));
  }

  get role(): RaftState['role']['type'] {
    return this.state.role.type;
  }

  get term(): number {
    return this.state.term;
  }

  /** Whom a follower follows. */
  get leader(): NodeId | null {
    const { role } = this.state;
    return role.type === 'follower' ? role.leader : null;
  }

  get commitOffset(): number {
    return this.state.log.commitOffset;
  }

  get endOffset(): number {
    return this.state.log.endOffset;
  }

  get durableOffset(): number {
    return this.state.log.durableOffset;
  }

  get generation(): number {
    return this.state.log.generation;
  }

  get terms(): readonly TermStart[] {
    return this.state.log.terms;
  }

  get incarnation(): number {
    return this.state.incarnation;
  }

  get admitted(): boolean {
    return isAdmitted(this.state);
  }

  get transferring(): boolean {
    return this.state.role.type === 'leader' && this.state.transfer !== null;
  }

  get membership(): MembershipAt {
    return membershipOf(this.state.log);
  }

  /** The incarnation of `node` that counts for this node's log; 0 if that is no member. */
  admittedIncarnation(node: NodeId): number {
    return findMember(this.membership, node)?.incarnation ?? 0;
  }

  /** What a leader knows of a peer; undefined on any other node. */
  progress(peer: NodeId): Readonly<Progress> | undefined {
    const { role } = this.state;
    return role.type === 'leader' ? findProgress(role.peers, peer) : undefined;
  }
}
