/**
 * Commit offers. If the leader and one follower are a quorum, a batch is committed as soon as both have synced it. The
 * leader announces its own sync in a heartbeat, the offer, so the follower knows of the commit one round trip earlier
 * than a commit notice could tell it.
 *
 * A follower can therefore reveal a batch before the leader knows that it is committed. ReadIndex accounts for that
 * (read-index.ts), and the leader's commit offset alone is no upper bound of what clients have seen.
 */
import type { Core, Follower, Leader, RaftState } from './core.js';
import { advanceCommit } from './core.js';
import type { Progress } from './peer-progress.js';
import { isPairQuorum } from './quorum.js';
import { membershipOf } from './raft-log.js';
import { sendHeartbeat } from './read-index.js';

/** Sends an offer or a commit notice, if either is news to the peer. Periodic heartbeats make up for a lost one. */
export function announceCommit(core: Core, leader: Leader, peer: Progress): void {
  const { commitOffset } = core.state.log;
  const durableOffset = Math.min(core.state.log.durableOffset, leader.commitLimit ?? Infinity);
  const announcedOffset = Math.max(peer.sentCommitOffset, peer.offeredOffset);
  if (durableOffset > Math.max(announcedOffset, commitOffset) && mayOffer(core, leader, peer)) {
    peer.offeredOffset = durableOffset;
    sendHeartbeat(core, leader, peer, durableOffset);
  } else if (announcedOffset < commitOffset) sendHeartbeat(core, leader, peer);
}

function mayOffer(core: Core, leader: Leader, peer: Progress): boolean {
  const { log } = core.state;
  const membership = membershipOf(log);
  // After the no-op, all uncommitted batches are of this term, so their replicas may be counted (Raft paper, figure 8).
  const isTermSettled = log.commitOffset > leader.startOffset;
  // The leader is the first to commit a membership. A voter's progress, which records its offers, is then removed only
  // after all of them are committed.
  const isMembershipSettled =
    membership.end <= log.commitOffset && membership.previousVoters.length === 0;
  const isSettled = isTermSettled && isMembershipSettled;
  // If the peer fails after an offer, reads wait for the third voter's sync. A full or hung disk would never provide that.
  const lags = ({ id, matchOffset }: Progress): boolean =>
    id !== peer.id &&
    membership.voters.includes(id) &&
    matchOffset < leader.committed.earlierOffset;
  if (leader.peers.some(lags)) return false;
  return isSettled && isPairQuorum(membership, core.options.id, peer.id);
}

/** No client can have seen the log after this offset, unless a later leader exists. Undefined if this node cannot tell. */
export function visibleEnd({ role, log }: RaftState): number | undefined {
  if (role.type !== 'leader') return undefined;
  if (log.commitOffset <= role.startOffset && !role.isCommitKnown) return undefined;
  return Math.max(log.commitOffset, ...role.peers.map(({ offeredOffset }) => offeredOffset));
}

/** Commits the part of the offer that this follower could acknowledge. */
export function commitOffered(core: Core, follower: Follower): void {
  const { log, matchedOffset } = core.state;
  advanceCommit(core, Math.min(follower.offeredOffset, log.durableOffset, matchedOffset));
}
