/**
 * A cluster of one node whose disk is full. A leader normally steps down when it cannot write, and serves no read before
 * its no-op is committed. Both rules concern other nodes, and would only make this log unreadable.
 */
import type { Core } from './core.js';
import { advanceCommit } from './core.js';

/** Call at each tick while the log waits for disk space. */
export function continueAlone(core: Core): void {
  const { role, log, tick } = core.state;
  if (!isOnlyMember(core)) return;
  log.syncTick = tick;
  if (role.type !== 'leader' || log.durableOffset === 0) return;
  // No other node can be elected, so nothing that is synced will ever be overwritten.
  advanceCommit(core, log.durableOffset);
  role.isCommitKnown = true;
}

/**
 * The last membership alone is not enough: until it is committed, a former member may have a later term in its log, and
 * would get this node's vote.
 */
function isOnlyMember({ state: { log }, options }: Core): boolean {
  const committed = log.memberships.findLastIndex(({ end }) => end <= log.commitOffset);
  return log.memberships
    .slice(committed)
    .every(({ members }) => members.every(({ id }) => id === options.id));
}
