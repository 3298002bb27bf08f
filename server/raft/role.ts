/** All changes of role and hard state, and their effects. */
import type { Core, Follower, HardState, RaftState, Role } from './core.js';
import { endTransfer } from './leader-transfer.js';
import { abandonReads } from './read-index.js';
import type { NodeId, RaftOptions } from './types.js';

/** Enters a role, possibly in a new term. The hard state is saved before the change is reported. */
export function enterRole(core: Core, role: Role, hardState: HardState = core.state): void {
  const { state, options, effects } = core;
  const { term } = hardState;
  const before = state.role;
  const leader = leaderOf(role, options.id);
  const isNewTerm = term !== state.term;
  const isNews = isNewTerm || role.type !== before.type || leader !== leaderOf(before, options.id);
  // What matched the old leader's log may be what the new leader overwrites.
  if (isNewTerm) state.matchedOffset = 0;
  saveHardState(core, hardState);
  state.role = role;
  restartElectionTimeout(state, options);
  if (isNews) effects.push({ type: 'role', role: role.type, term, leader });
  abandonReads(core, before);
  if (state.transfer !== null && leader !== null && term > state.transfer.term) {
    endTransfer(core, leader !== options.id);
  }
}

/** Follows `leader`, or no leader yet, in this term or a later one. */
export function becomeFollower(
  core: Core,
  term: number,
  leader: NodeId | null,
  vote = term === core.state.term ? core.state.vote : null,
): void {
  enterRole(core, followerOf(leader), { term, vote, admitted: core.state.admitted });
}

export function followerOf(leader: NodeId | null): Follower {
  return { type: 'follower', leader, forwarded: [], offeredOffset: 0 };
}

/** Later effects wait until the hard state is durable, so no vote or term is sent before that. */
export function saveHardState(core: Core, { term, vote, admitted }: HardState): void {
  const { state } = core;
  if (term === state.term && vote === state.vote && admitted === state.admitted) return;
  state.term = term;
  state.vote = vote;
  state.admitted = admitted;
  core.effects.push({ type: 'saveHardState', term, vote, admitted });
}

export function leaderOf(role: Role, ownId: NodeId): NodeId | null {
  if (role.type === 'leader') return ownId;
  return role.type === 'follower' ? role.leader : null;
}

export function restartElectionTimeout(state: RaftState, options: RaftOptions): void {
  const { value, seed } = draw(state.randomSeed, options.electionTicks);
  state.randomSeed = seed;
  state.electionTimeoutTicks = options.electionTicks + value;
  state.waitingSinceTick = state.tick;
}

/**
 * For a follower whose leader is gone: at most a quarter of an election timeout. All followers notice
 * at about the same time. If they campaigned at once, they would split the votes.
 */
export function shortenElectionTimeout(state: RaftState, options: RaftOptions): void {
  const { value, seed } = draw(state.randomSeed, Math.ceil(options.electionTicks / 4));
  state.randomSeed = seed;
  state.electionTimeoutTicks = 1 + value;
}

/**
 * Draws from `seed`: a number in [0, bound) and the seed for the next draw. One step of
 * mulberry32, which is plenty for spreading election timeouts.
 */
function draw(seed: number, bound: number): { readonly value: number; readonly seed: number } {
  const next = (seed + 0x6d2b79f5) | 0;
  let mixed = Math.imul(next ^ (next >>> 15), next | 1);
  mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
  return { value: ((mixed ^ (mixed >>> 14)) >>> 0) % bound, seed: next };
}
