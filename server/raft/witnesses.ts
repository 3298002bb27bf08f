/**
 * Protects committed batches from a node whose disk was reverted unnoticed. Say a and b commit a batch while c is down,
 * and a returns with an older disk. Then a and c are a quorum without the batch, and do not need the vote of b.
 *
 * Each handshake therefore tells what its sender knows to be committed. The sender is a witness against any log that is
 * less up to date, and no node campaigns with such a log or votes for it. Handshakes are enough, because a quorum without
 * the batch includes the reverted node, whose connections are all new.
 *
 * While no disk is reverted, this blocks no election: Raft elects only logs that have everything committed, under any
 * membership. A recovery or restore starts a new lineage, whose nodes accept no handshake from the old one.
 */
import type { Link, RaftState } from './core.js';
import { findMember } from './membership.js';
import { isUpToDate, membershipOf } from './raft-log.js';
import type { LogEnd, PeerState } from './types.js';

export const nothingCommitted: LogEnd = { lastTerm: 0, endOffset: 0 };

/** A peer that has restarted may know of fewer commits than before. It remains a witness as long as it has the batches. */
export function recordCommitted(link: Link, peerState: PeerState): void {
  const { committed = nothingCommitted, durableOffset } = peerState;
  const hasLostThem = durableOffset !== null && durableOffset < link.committed.endOffset;
  if (hasLostThem || isUpToDate(committed, link.committed)) link.committed = committed;
}

/** A peer that has committed more than a log with this end has. A member that is down counts, because it may return. */
export function findWitness({ links, log }: RaftState, end: LogEnd): Link | undefined {
  return links.find(
    ({ peer, up, committed }) =>
      !isUpToDate(end, committed) && (up || findMember(membershipOf(log), peer) !== undefined),
  );
}
