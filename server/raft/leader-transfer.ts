/** Leadership transfer (Ongaro's dissertation, section 3.10). */
import { isActive, isExcluded } from './admission.js';
import type { Core, Leader } from './core.js';
import { send } from './core.js';
import { findProgress } from './peer-progress.js';
import { membershipOf } from './raft-log.js';
import type { NodeId } from './types.js';

/**
 * Starts a transfer to `to`, or to the most up-to-date voter. While voters change, only one that stays can
 * take over: see finishChange in member-change.ts.
 */
export function onTransfer(core: Core, to: NodeId | undefined): void {
  const { role, term, tick, transfer, log } = core.state;
  const { id, electionTicks } = core.options;
  const target = role.type === 'leader' ? (to ?? furthest(core, role)) : to;
  if (
    role.type !== 'leader' ||
    target === undefined ||
    target === id ||
    !membershipOf(log).voters.includes(target) ||
    isExcluded(core, target)
  ) {
    core.effects.push({ type: 'transferEnded', to: target ?? id, ok: false });
    return;
  }
  if (transfer?.to === target) return;
  endTransfer(core, false);
  core.state.transfer = { to: target, term, deadlineTick: tick + electionTicks, told: false };
}

/**
 * Tells the target to campaign as soon as it has the whole log. One that lacks the last batches would lose
 * the election and still depose this leader, and the cluster would be unavailable for a timeout.
 */
export function promptTransferee(core: Core, leader: Leader): void {
  const { transfer, log, term } = core.state;
  if (transfer === null || transfer.told) return;
  if (findProgress(leader.peers, transfer.to)?.matchOffset !== log.endOffset) return;
  transfer.told = true;
  send(core, transfer.to, { type: 'timeoutNow', term });
}

/** If the target does not take over in time, this leader takes appends again. */
export function expireTransfer(core: Core): void {
  const { transfer, tick } = core.state;
  if (transfer !== null && tick >= transfer.deadlineTick) endTransfer(core, false);
}

export function endTransfer(core: Core, ok: boolean): void {
  const { transfer } = core.state;
  if (transfer === null) return;
  core.state.transfer = null;
  core.effects.push({ type: 'transferEnded', to: transfer.to, ok });
}

function furthest(core: Core, leader: Leader): NodeId | undefined {
  const { voters } = membershipOf(core.state.log);
  const able = leader.peers.filter(({ id }) => voters.includes(id) && isActive(core, id));
  return able.toSorted((a, b) => b.matchOffset - a.matchOffset)[0]?.id;
}
