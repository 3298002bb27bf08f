/**
 * Elections, with pre-vote and check-quorum (Ongaro's dissertation, sections 9.6 and 6.2): a node raises its
 * term only if a quorum would vote for it, and does not vote while it hears from a leader.
 */
import { isAdmitted, isDiskStalled, isNamedByLog, send } from './core.js';
import type { Candidate, Core } from './core.js';
import { becomeLeader } from './leader.js';
import { durableEnd, isUpToDate, membershipOf } from './raft-log.js';
import { isAlone, isQuorum, isVoter } from './quorum.js';
import {
  becomeFollower,
  enterRole,
  leaderOf,
  restartElectionTimeout,
  saveHardState,
  shortenElectionTimeout,
} from './role.js';
import { termMax } from './types.js';
import type { Message, NodeId } from './types.js';
import { findWitness } from './witnesses.js';

type VoteRequest = Extract<Message, { type: 'voteRequest' }>;
type VoteReply = Extract<Message, { type: 'voteReply' }>;

/** Election timeouts for which a node abstains after stepping aside. They allow for two split votes. */
const abstentionTimeouts = 6;

/** Campaigns after an election timeout without a leader. A node that may not campaign only forgets the leader. */
export function campaignIfDue(core: Core): void {
  const { state, options } = core;
  const waitedTicks = state.tick - state.waitingSinceTick;
  const isDue = waitedTicks >= state.electionTimeoutTicks;
  if (!isDue && !isAlone(membershipOf(state.log), options.id)) return;
  if (state.tick >= state.abstainsUntilTick && mayCampaign(core)) campaign(core, 'preVote');
  else if (state.role.type === 'follower' && state.role.leader !== null) {
    becomeFollower(core, state.term, null);
  }
}

/**
 * Does not wait for a leader whose process has ended. From now on this node grants pre-votes to
 * others, and soon asks for theirs. If it is wrong, they still hear the leader and reject.
 */
export function onGone(core: Core, peer: NodeId): void {
  const { role, term } = core.state;
  if (role.type !== 'follower' || role.leader !== peer) return;
  becomeFollower(core, term, null);
  shortenElectionTimeout(core.state, core.options);
}

/**
 * Unlike a transfer, this does not wait until a follower has the whole log. This node has the longest one, so it would win
 * any election that it started.
 */
export function onStepAside(core: Core): void {
  const { state, options } = core;
  // A leader may have lost its quorum a moment earlier, and must abstain all the same.
  if (state.role.type === 'follower' && state.role.leader !== null) return;
  becomeFollower(core, state.term, null);
  state.abstainsUntilTick = state.tick + abstentionTimeouts * options.electionTicks;
}

/** The leader hands over. Its request replaces the pre-vote, which others would reject. */
export function onTimeoutNow(core: Core, from: NodeId): void {
  const { role } = core.state;
  if (role.type !== 'follower' || role.leader !== from || !mayCampaign(core)) return;
  campaign(core, 'vote', true);
}

/**
 * A node answers even if its own log does not list it, or the candidate, as a voter. Say a joins b and c as a
 * voter, and the leader dies before a has the batch that says so. Then b needs the vote of a: together they
 * are the only majority.
 */
export function onVoteRequest(core: Core, from: NodeId, request: VoteRequest): void {
  const { state, options } = core;
  const { preVote } = request;
  const isNewer = request.term > state.term;
  // A node behind a broken link times out again and again. If its requests raised the terms of
  // nodes that still hear the leader, that one link would depose a working leader every time. Only
  // the leader itself may ask for it, by a transfer.
  if (request.term < state.term || (hasLiveLeader(core) && !request.transfer)) {
    return reply(core, from, preVote, state.term, false);
  }
  const granted = (isNewer || canVoteFor(core, from)) && isEligible(core, request);
  // A pre-vote only asks what the answer would be. It changes neither term, vote nor timeout, so a node that
  // cannot win disrupts no other node, however often it asks.
  if (preVote) return reply(core, from, true, granted ? request.term : state.term, granted);
  // Term and vote go to disk in one write, before the reply leaves. If a crash could keep the reply
  // and lose the vote, this node would vote for a second candidate, and the term have two leaders.
  if (isNewer) becomeFollower(core, request.term, null, granted ? from : null);
  else if (granted && state.vote === null) {
    saveHardState(core, { term: state.term, vote: from, admitted: state.admitted });
    restartElectionTimeout(state, options);
  }
  reply(core, from, false, state.term, granted);
}

/** Counts a vote or pre-vote of the current campaign. */
export function onVoteReply(core: Core, from: NodeId, voteReply: VoteReply): void {
  const { role, term } = core.state;
  if (role.type !== 'candidate' || !voteReply.granted) return;
  const stage = voteReply.preVote ? 'preVote' : 'vote';
  const askedTerm = voteReply.preVote ? term + 1 : term;
  // A grant can arrive after the campaign that asked for it. The voter may have voted for another
  // candidate since, so in a later campaign it must not count.
  if (role.stage !== stage || voteReply.term !== askedTerm) return;
  if (!role.granted.includes(from)) role.granted.push(from);
  advanceCampaign(core, role);
}

function campaign(core: Core, stage: Candidate['stage'], transfer = false): void {
  const { state, options } = core;
  const { id } = options;
  const membership = membershipOf(state.log);
  const candidate: Candidate = { type: 'candidate', stage, granted: [id] };
  const { admitted } = state;
  if (stage === 'vote') enterRole(core, candidate, { term: state.term + 1, vote: id, admitted });
  else enterRole(core, candidate);
  const preVote = stage === 'preVote';
  const term = preVote ? state.term + 1 : state.term;
  const end = durableEnd(state.log);
  for (const peer of membership.members) {
    if (peer.id === id || !isVoter(membership, peer.id)) continue;
    send(core, peer.id, { type: 'voteRequest', term, preVote, ...end, transfer });
  }
  advanceCampaign(core, candidate);
}

function advanceCampaign(core: Core, candidate: Candidate): void {
  const membership = membershipOf(core.state.log);
  const isElected = isQuorum(membership, (id) => candidate.granted.includes(id));
  if (!isElected) return;
  if (candidate.stage === 'preVote') campaign(core, 'vote');
  else becomeLeader(core);
}

/**
 * A node with a hanging disk could not save its vote for itself, and would step down again as soon
 * as it led. It waits for others to campaign.
 */
function mayCampaign(core: Core): boolean {
  const { term, log } = core.state;
  if (findWitness(core.state, durableEnd(log)) !== undefined) return false;
  const isAble = isAdmitted(core.state) && !isDiskStalled(core) && term < termMax;
  return isAble && isNamedByLog(core) && isVoter(membershipOf(log), core.options.id);
}

/**
 * Whether a leader was active less than the shortest election timeout ago; a candidate has none.
 */
function hasLiveLeader(core: Core): boolean {
  const { role, tick, waitingSinceTick } = core.state;
  if (role.type !== 'follower') return role.type === 'leader';
  return role.leader !== null && tick - waitingSinceTick < core.options.electionTicks;
}

/**
 * Whether this term's vote can go to `candidate`. The first reply may have been lost, so the same candidate
 * gets the same answer again. Once the term has a known leader, a vote cannot elect another.
 */
function canVoteFor(core: Core, candidate: NodeId): boolean {
  const { vote, role } = core.state;
  return vote === candidate || (vote === null && leaderOf(role, core.options.id) === null);
}

/**
 * Only a candidate whose log is at least as up to date as this node's gets its vote, so every leader has all
 * that is committed (Raft paper, section 5.4.1). Both sides count only what is synced, because a crash can take
 * the rest away.
 */
function isEligible({ state }: Core, request: VoteRequest): boolean {
  return isUpToDate(request, durableEnd(state.log)) && findWitness(state, request) === undefined;
}

function reply(core: Core, to: NodeId, preVote: boolean, term: number, granted: boolean): void {
  send(core, to, { type: 'voteReply', term, preVote, granted });
}
