/**
 * Decides which peers count toward a quorum. A node that loses its disk loses the votes and acknowledgements
 * that others relied on. It comes back as a new incarnation, which counts only after the cluster has
 * committed a membership with it, and without its help. A node that was removed can return only in this way.
 */
import type { Core, Leader, Link, RaftState } from './core.js';
import { changeMembership, send } from './core.js';
import { findMember, isCurrent, memberOf, wasMember, withIncarnation } from './membership.js';
import { findProgress } from './peer-progress.js';
import type { Progress } from './peer-progress.js';
import { membershipOf } from './raft-log.js';
import { firstIncarnation } from './types.js';
import type { Message, NodeId, PeerState } from './types.js';
import { nothingCommitted } from './witnesses.js';

export function findLink(core: Core, peer: NodeId): Link | undefined {
  for (const link of core.state.links) if (link.peer === peer) return link;
  return undefined;
}

/** Records the peer as this incarnation, and drops what is known of another one. */
export function connectPeer(core: Core, peer: NodeId, incarnation: number): Link {
  const { state } = core;
  const known = findLink(core, peer);
  if (known?.incarnation === incarnation) return known;
  const link = {
    peer,
    up: false,
    incarnation,
    process: null,
    metTick: null,
    term: 0,
    matchOffset: 0,
    committed: nothingCommitted,
    superseded: false,
  };
  state.links = [...state.links.filter((other) => other !== known), link];
  return link;
}

/**
 * Finds out whether a peer came back with an older copy of its disk. Say node c voted for a in term
 * 5, and its disk was then restored from a backup of term 4. It would vote for b in term 5 too, and
 * the term would have two leaders. But this node remembers that c was in term 5, and c's process
 * started with an earlier one. A present or former leader notices in the same way that acknowledged batches are
 * missing.
 */
export function detectLostState(link: Link, peerState: PeerState): void {
  const { process, startTerm } = peerState;
  // Every earlier message came from earlier processes: this one sends nothing before its handshake.
  const isNew = process !== link.process;
  link.superseded ||= (isNew && startTerm < link.term) || lacksMatched(link, peerState);
  link.process = process;
}

export function dropPeer(core: Core, peer: NodeId): void {
  const link = findLink(core, peer);
  if (link !== undefined) link.up = false;
}

/** Remembers the latest term and acknowledgement of the peer, which had them on disk before it sent them. */
export function observeTerm(link: Link, message: Message): void {
  if (isHypothetical(message) || message.term < link.term) return;
  // The leader of the new term may truncate what the peer has acknowledged before.
  if (message.term > link.term) link.matchOffset = 0;
  link.term = message.term;
  if (message.type === 'appendReply')
    link.matchOffset = Math.max(link.matchOffset, message.matchOffset);
}

/** A pre-vote and its grant carry a term that nobody has entered yet. */
export function isHypothetical(message: Message): boolean {
  if (message.type === 'voteRequest') return message.preVote;
  return message.type === 'voteReply' && message.preVote && message.granted;
}

/**
 * Whether votes and acknowledgements of the peer count: only if the log names this incarnation. A
 * leader that admitted it itself also waits for the commit, without the peer. Otherwise the empty
 * node would help to commit its own admission.
 *
 * If an earlier leader ordered the admission, a reply proves that it is committed: an incarnation
 * replies only after a leader told it so. To wait here as well could stop the cluster. With the old
 * leader gone, the peer and the new leader are the majority that has to commit it.
 */
export function isAdmittedPeer(core: Core, { peer, incarnation, superseded }: Link): boolean {
  const { role, log } = core.state;
  const membership = membershipOf(log);
  if (superseded || !isCurrent(membership, peer, incarnation)) return false;
  if (role.type !== 'leader' || membership.end <= log.commitOffset) return true;
  const settled = log.memberships.findLast(
    ({ offset, end }) => offset < role.startOffset || end <= log.commitOffset,
  );
  return settled !== undefined && isCurrent(settled, peer, incarnation);
}

/** Whether the peer is known, but its votes and acknowledgements do not count. */
export function isExcluded(core: Core, peer: NodeId): boolean {
  const link = findLink(core, peer);
  return link !== undefined && !isAdmittedPeer(core, link);
}

/** Whether the peer can be reached, and its replies count. */
export function isActive(core: Core, peer: NodeId): boolean {
  const link = findLink(core, peer);
  return link !== undefined && link.up && isAdmittedPeer(core, link);
}

/** The lowest match offset among the peers that answer this leader; Infinity if there are none. */
export function leastMatched({ role, links }: RaftState): number {
  if (role.type !== 'leader') return Infinity;
  const isUp = (id: NodeId) => links.some(({ peer, up }) => peer === id && up);
  const answering = role.peers.filter(({ id, hasReplied }) => hasReplied && isUp(id));
  return Math.min(...answering.map(({ matchOffset }) => matchOffset));
}

/** Whether the peer's log ends before what it has acknowledged to this node. */
function lacksMatched({ term, matchOffset }: Link, peerState: PeerState): boolean {
  // In a later term another leader may have cut its log back, and nothing is lost.
  if (peerState.term > term) return false;
  const { durableOffset } = peerState;
  return durableOffset !== null && durableOffset < matchOffset;
}

/** Repeats `notifyPeer` with every heartbeat, since any message may be lost. */
export function notifyPeers(core: Core): void {
  const { links, tick } = core.state;
  if (tick % core.options.heartbeatTicks !== 0) return;
  for (const link of links) if (link.up) notifyPeer(core, link);
}

export function notifyPeer(core: Core, link: Link): void {
  const { role, log } = core.state;
  if (link.superseded) return sendSuperseded(core, link);
  if (role.type !== 'leader' || log.endOffset === role.startOffset) return;
  const peer = findProgress(role.peers, link.peer);
  if (peer !== undefined && isCurrent(membershipOf(log), peer.id, link.incarnation)) {
    sendAdmitted(core, peer);
  } else admitOrSupersede(core, role, link);
}

/**
 * Tells the peer that its admission is committed, until it replies. Before it knows that, it
 * answers nothing else, and an earlier leader may have failed before it could tell.
 */
export function sendAdmitted(core: Core, peer: Progress): void {
  const { term, log } = core.state;
  const { incarnation } = memberOf(membershipOf(log), peer.id);
  // A founding member needs no notice, nor does a peer that has replied.
  if (peer.hasReplied || incarnation === firstIncarnation) return;
  const committed = log.memberships.findLast(({ end }) => end <= log.commitOffset);
  if (committed === undefined || !isCurrent(committed, peer.id, incarnation)) return;
  send(core, peer.id, { type: 'admitted', term, incarnation });
}

/**
 * Whether an incarnation may replace the one that the log names. An admission cannot be taken back, and a
 * node that is told of its successor gives up its vote. Two rules keep a mistake, say a replacement that is
 * started while the old process still runs, from ending the cluster.
 *
 * The newcomer must have answered at the peer's address for an election timeout, and the present incarnation
 * not once: that would begin a new link.
 *
 * A majority must be there without the peer. A leader that hears none steps down (check-quorum), and an
 * incarnation that was admitted and has never answered is not heard. But a new leader counts every peer as
 * active for its first election timeout, so it waits until its no-op is committed. If three nodes admitted
 * two newcomers that then did not stay, no quorum would be left to admit the real ones.
 */
function mayReplace(core: Core, leader: Leader, { metTick }: Link): boolean {
  const { tick, log } = core.state;
  if (metTick === null || tick - metTick < core.options.electionTicks) return false;
  return log.commitOffset > leader.startOffset;
}

/**
 * Orders the admission of a member's new incarnation. One that was replaced or removed is told so
 * once that is committed. An operator has to add any other node (member-change.ts).
 */
function admitOrSupersede(core: Core, leader: Leader, link: Link): void {
  const { log, transfer } = core.state;
  const { peer, incarnation } = link;
  const current = membershipOf(log);
  if (wasMember(log.memberships, peer, incarnation)) {
    if (current.end <= log.commitOffset) sendSuperseded(core, link);
  } else if (findMember(current, peer) !== undefined) {
    if (transfer !== null || !mayReplace(core, leader, link)) return;
    changeMembership(core, withIncarnation(current, peer, incarnation));
  }
}

function sendSuperseded(core: Core, link: Link): void {
  const { incarnation, peer } = link;
  send(core, peer, { type: 'superseded', term: core.state.term, incarnation });
}
