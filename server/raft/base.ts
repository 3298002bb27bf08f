/**
 * Logs that do not begin at 0. A node trims what is committed, and keeps a base in its place: the state of
 * the log at that offset, like a Raft snapshot. A follower that needs what its leader has trimmed gets the
 * leader's base, and its log begins there.
 */
import type { Core } from './core.js';
import { isAdmitted, reportCorrupt } from './core.js';
import { acceptLeader, acknowledgeTo } from './follower.js';
import { coverageOf, lastTerm, replaceLog } from './raft-log.js';
import type { LogSummary, Message, NodeId } from './types.js';

type Base = Extract<Message, { type: 'base' }>;

/**
 * A base is committed, so a log that has its last batch keeps everything that follows: others may
 * count on it. Any other log is replaced as a whole. To keep a part of it after the base would make a
 * log that never existed.
 */
export function onBase(core: Core, from: NodeId, base: Base): void {
  if (!acceptLeader(core, from)) return;
  const coverage = coverageOf(core.state.log, base);
  if (coverage === 'contradiction') {
    return reportCorrupt(core, base.offset, "the leader's base contradicts this log");
  }
  if (coverage === 'lacking') {
    core.effects.push({ type: 'fetchBase', from, offset: base.offset });
  } else acknowledgeBase(core, base.offset);
}

/** The base may come late: from a former leader, or after this log has advanced past it. */
export function onBaseFetched(core: Core, base: LogSummary): void {
  const { state } = core;
  const { endOffset: offset, endChain: chain } = base;
  if (!isAdmitted(state)) return;
  const coverage = coverageOf(state.log, { offset, lastTerm: lastTerm(base), chain });
  if (coverage === 'contradiction') {
    return reportCorrupt(core, offset, 'a fetched base contradicts this log');
  }
  if (coverage === 'lacking') {
    replaceLog(state.log, base);
    const { generation } = state.log;
    core.effects.push({ type: 'installBase', base, generation });
  }
  acknowledgeBase(core, offset);
}

/** Every leader has what is committed, so the log matches its leader's at least up to there. */
function acknowledgeBase(core: Core, offset: number): void {
  const { state } = core;
  state.matchedOffset = Math.max(state.matchedOffset, offset);
  if (state.role.type === 'follower' && state.role.leader !== null) {
    acknowledgeTo(core, state.role.leader);
  }
}
