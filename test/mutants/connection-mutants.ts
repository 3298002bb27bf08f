/** Faults in how a client opens and replaces its connections. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const recovers = 'a running client works like a new one';

export const connectionMutations: readonly Mutation[] = [
  breaks(recovers, 'stalled-dial-awaited', 'begins no dial beside a stalled one', [
    'mayRepeat && this.#stalledMs >= attemptMs',
    'false',
    'DialRace',
  ]),
  breaks(recovers, 'silent-session-kept', 'never dials beside a silent session', [
    "this.#isSilent(watched) ? 'silent' : 'ready'",
    "'ready'",
    'NodeConnection',
  ]),
  breaks(recovers, 'wrong-node-kept', 'keeps a session that leads to another node', [
    'advertisers.length > 0 && !isOwnAddress',
    'false',
    'doubtIn',
  ]),
  breaks(
    'progress is not silence',
    'slow-session-replaced',
    'replaces a session that moves bytes',
    ['owesReply && bytes === this.#checkedBytes', 'owesReply', 'WatchedSession'],
  ),
];
