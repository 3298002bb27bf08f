/** Quorum arithmetic. During joint consensus, a quorum is a majority of both the old and the new voters. */
import { assert } from './types.js';
import type { Membership, NodeId } from './types.js';

/** Whether the node votes, including one that leaves when the voter change completes. */
export function isVoter({ voters, previousVoters }: Membership, id: NodeId): boolean {
  return voters.includes(id) || previousVoters.includes(id);
}

/** Whether the nodes that satisfy `agrees` form a quorum. Learners never count. */
export function isQuorum(membership: Membership, agrees: (id: NodeId) => boolean): boolean {
  return listsOf(membership).every((voters) => 2 * voters.filter(agrees).length > voters.length);
}

/** Whether the node is a quorum on its own. */
export function isAlone(membership: Membership, id: NodeId): boolean {
  return isQuorum(membership, (voter) => voter === id);
}

/** Whether two nodes are a quorum, like two of three voters. */
export function isPairQuorum(membership: Membership, one: NodeId, other: NodeId): boolean {
  return isQuorum(membership, (voter) => voter === one || voter === other);
}

/** The largest value that a quorum has reached. */
export function quorumValue(membership: Membership, valueOf: (id: NodeId) => number): number {
  return Math.min(...listsOf(membership).map((voters) => majorityValue(voters, valueOf)));
}

function listsOf({ voters, previousVoters }: Membership): readonly (readonly NodeId[])[] {
  return previousVoters.length === 0 ? [voters] : [voters, previousVoters];
}

function majorityValue(voters: readonly NodeId[], valueOf: (id: NodeId) => number): number {
  const descending = voters.map(valueOf).sort((a, b) => b - a);
  const value = descending[Math.floor(descending.length / 2)];
  assert(value !== undefined, 'a cluster has voters');
  return value;
}
