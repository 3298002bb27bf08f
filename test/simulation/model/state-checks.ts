/**
 * Checks the invariants on one node while something happens to it, and between the nodes of every
 * state that the search finds.
 */
import type { RaftState } from '../../../server/raft/core.js';
import { findMember } from '../../../server/raft/membership.js';
import type { Effect, Event, Membership, Message, NodeId } from '../../../server/raft/types.js';
import type { Chain } from './chain.js';
import { endOf, lastTermOf, marksOf, prefixAt } from './chain.js';
import { membershipIn, sureOf } from './model-node.js';
import type { NodeState } from './model-node.js';
import type { Scope } from './scope.js';
import { checkSent, demand, isSupporter, LogMatching } from '../../server/raft/invariants.js';
import type { Voter } from '../../server/raft/invariants.js';

type Before = RaftState & { readonly commitOffset: number; readonly written: Chain };

/** After the node's core took an event. */
export function checkCore(node: NodeState, before: Before, event: Event): void {
  const { core } = node;
  const { log } = core;
  const isSameIncarnation = core.incarnation === before.incarnation;
  demand(core.term >= before.term || !isSameIncarnation, 'a term never goes back');
  demand(log.commitOffset >= before.commitOffset, 'the commit offset never moves back');
  if (before.role.type === 'leader' && core.term === before.term) {
    demand(node.written.startsWith(before.written), 'a leader only appends');
  }
  if (event.type === 'message' && event.message.type === 'voteRequest' && event.message.preVote) {
    const isSame = core.term === before.term && core.vote === before.vote;
    demand(isSame, 'a pre-vote changes neither term nor vote');
    demand(core.waitingSinceTick === before.waitingSinceTick, 'a pre-vote is no sign of a leader');
  }
  if (event.type === 'message' && event.message.type === 'voteRequest') {
    const isRefused = event.message.transfer || !hears(before) || core.term === before.term;
    demand(isRefused, 'nobody who hears a leader votes');
  }
  if (node.queue.length > 0) return;
  if (isAdmitted(node)) {
    demand(core.term === node.term && core.vote === node.vote, 'term and vote are on disk');
  }
  demand(core.admitted === node.admitted || !isAdmitted(node), 'the admission is on disk');
  const isKnown =
    log.endOffset === endOf(node.written) &&
    (log.terms.at(-1)?.term ?? 0) === lastTermOf(node.written);
  demand(isKnown, 'the core knows its log');
  demand(log.commitOffset <= log.endOffset, 'a log is committed up to its end at most');
  demand(log.durableOffset <= endOf(sureOf(node)), 'what the core calls durable is on disk');
}

function hears({ role, tick, waitingSinceTick }: Before): boolean {
  if (role.type === 'leader') return true;
  return role.type === 'follower' && role.leader !== null && waitingSinceTick === tick;
}

/** Before term and vote of the node are replaced on disk. */
export function checkSave(node: NodeState, save: Extract<Effect, { type: 'saveHardState' }>): void {
  // Who is not admitted has promised nothing.
  if (!isAdmitted(node)) return;
  demand(save.admitted === node.admitted, 'who is admitted stays so');
  demand(save.term >= node.term, 'a durable term never goes back');
  const isKept = save.term > node.term || node.vote === null || node.vote === save.vote;
  demand(isKept, 'one vote a term');
}

/** Whether the node's disk says that it may vote and acknowledge. */
export function isAdmitted(node: NodeState): boolean {
  return node.admitted === node.incarnation;
}

/** When a message really leaves a node. */
export function checkMessage(node: NodeState, to: NodeId, message: Message, scope: Scope): void {
  const { id, term, vote } = node;
  checkSent(
    {
      id,
      term,
      vote,
      isAdmitted: isAdmitted(node),
      holds: (offset) => prefixAt(sureOf(node), offset) !== null,
      admitted: (peer) => {
        const committed = prefixAt(node.written, node.core.log.commitOffset) ?? '';
        return findMember(membershipIn(committed, scope), peer)?.incarnation;
      },
    },
    to,
    message,
  );
}

/** A node as the others see it in a check: a small part of its state. */
export interface Face {
  readonly id: NodeId;
  readonly incarnation: number;
  readonly isAdmitted: boolean;
  readonly role: RaftState['role']['type'];
  readonly term: number;
  readonly log: Chain;
  readonly sure: Chain;
  readonly commitOffset: number;
  readonly matchedOffset: number;
  readonly membership: Membership;
  /** What a leader believes its peers to have on disk, and as which incarnation. */
  readonly peers: Readonly<Record<NodeId, Known>>;
  /** Whom it believes to have forgotten a promise, as which incarnation. */
  readonly forgetful: Readonly<Record<NodeId, number>>;
}

interface Known {
  readonly matchOffset: number;
  readonly incarnation: number | null;
}

export function faceOf(node: NodeState, scope: Scope): Face {
  const { role, term, matchedOffset, links, log } = node.core;
  const peers = role.type === 'leader' ? role.peers : [];
  const known = peers.map(({ id, matchOffset }) => {
    const incarnation = links.find(({ peer }) => peer === id)?.incarnation ?? null;
    return [id, { matchOffset, incarnation }];
  });
  // What waits for a save has not happened yet.
  const isDone = node.queue.length === 0;
  return {
    id: node.id,
    incarnation: node.incarnation,
    isAdmitted: isAdmitted(node),
    role: role.type,
    term,
    log: node.written,
    sure: sureOf(node),
    membership: membershipIn(node.written, scope),
    commitOffset: isDone ? log.commitOffset : 0,
    matchedOffset: isDone && role.type !== 'leader' ? matchedOffset : 0,
    peers: Object.fromEntries(known),
    forgetful: Object.fromEntries(
      links.filter(({ superseded }) => superseded).map((link) => [link.peer, link.incarnation]),
    ),
  };
}

/** Between two nodes, in both directions. */
export function checkPair(one: Face, other: Face): void {
  checkMatching(one.log, other.log);
  checkMatching(one.sure, other.log);
  checkMatching(one.log, other.sure);
  checkLed(one, other);
  checkLed(other, one);
  for (const [face, peer] of [
    [one, other],
    [other, one],
  ] as const) {
    const isTrusted = face.forgetful[peer.id] !== peer.incarnation;
    demand(isTrusted, 'nobody is called forgetful who remembers');
  }
}

function checkMatching(one: Chain, other: Chain): void {
  const matching = new LogMatching();
  for (const mark of [...marksOf(one), ...marksOf(other)]) matching.add(mark);
}

function checkLed(leader: Face, peer: Face): void {
  if (leader.role !== 'leader' || peer.term > leader.term) return;
  const known = leader.peers[peer.id];
  // What another incarnation had may be lost: only its successor's admission is counted without it.
  if (known !== undefined && known.incarnation === peer.incarnation) {
    const { matchOffset } = known;
    const isHeld =
      matchOffset <= endOf(peer.sure) &&
      prefixAt(peer.sure, matchOffset) === prefixAt(leader.log, matchOffset);
    demand(isHeld, 'what a leader counts is on the disk of its peer');
  }
  if (peer.term < leader.term) return;
  demand(peer.role !== 'leader', 'election safety: one leader a term');
  const matched = prefixAt(peer.log, peer.matchedOffset);
  demand(matched !== null && leader.log.startsWith(matched), "a matched prefix is the leader's");
}

/** Whether one of two nodes can lead with the vote of the other. */
export function canElect(one: Face, other: Face): boolean {
  const [a, b] = [voterOf(one), voterOf(other)];
  return isSupporter(a, b) || isSupporter(b, a);
}

export function voterOf(face: Face): Voter {
  const { id, incarnation, isAdmitted: admitted, log, membership } = face;
  return {
    id,
    incarnation,
    isAdmitted: admitted,
    lastTerm: lastTermOf(log),
    endOffset: endOf(log),
    membership,
  };
}

/** The longest log that the leader of a term called committed. */
export interface Commit {
  readonly term: number;
  readonly log: Chain;
}

/** Against all that was ever called committed, each longer than the one before. */
export function checkCommitted(face: Face, commits: readonly Commit[]): void {
  const own = prefixAt(face.log, face.commitOffset);
  const longest = commits.at(-1)?.log ?? '';
  demand(own !== null && longest.startsWith(own), 'what is committed never changes');
  if (face.role !== 'leader') return;
  // What a later leader committed need not be in this log.
  const earlier = commits.findLast(({ term }) => term < face.term)?.log ?? '';
  demand(face.log.startsWith(earlier), 'leader completeness');
}
