/** Faults in replacing a slow leader, and in deciding whether a node may be stopped. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const replaced = 'a slow leader is replaced';
const safe = 'health approves a safe stop';

export const leaderMutations: readonly Mutation[] = [
  breaks(replaced, 'slow-leader-stays', 'keeps leading although a quorum is faster', [
    '=== true',
    '=== null',
    'LeaderWatch',
  ]),
  breaks(replaced, 'links-untested', 'replaces a leader although all links are slow', [
    '|| test.hasPassed(id)',
    '|| true',
    'LeaderWatch',
  ]),
  breaks(replaced, 'follower-blamed', 'is unready because its leader replies late', [
    '? undefined : this.#isBehind',
    '? this.#isBehind : this.#isBehind',
    'SelfCheck',
  ]),
  breaks(replaced, 'slow-node-balanced', 'returns a named log to a slow node', [
    '?.slowLinks === true',
    '?.slowLinks === null',
    'LogHost',
  ]),
  breaks(safe, 'full-voter-counts', 'counts a voter whose disk is full', [
    "add('full', 'space', stalled)",
    'void 0',
    'conditionsOf',
  ]),
  breaks(safe, 'broken-link-unreported', 'does not report a voter that it cannot reach', [
    '>= silentSecondsMin',
    '>= Infinity',
    'PeerSilence',
  ]),
];
