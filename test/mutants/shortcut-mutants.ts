/** Faults in the shortcuts that save a follower a round trip, and in their guards. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const confirmed = 'questions go round';
const hops = 'no round trip is wasted';
const avoids = 'calls avoid an impaired node';

export const shortcutMutations: readonly Mutation[] = [
  breaks(hops, 'request-confirms-nothing', "begins a round for every follower's read", [
    'if (isConfirmedByRequest(core, from))',
    'if (false)',
    'onCurrentReadIndexRequest',
  ]),
  breaks(confirmed, 'old-request-confirms', 'counts a request of an earlier term', [
    'onReadIndexRequest(core, from, message.id)',
    'onCurrentReadIndexRequest(core, from, message.id)',
    'onStaleMessage',
  ]),
  breaks(confirmed, 'request-before-commit', 'answers a follower before its no-op is committed', [
    'log.commitOffset > role.startOffset',
    'true',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'unadmitted-request-confirms', 'counts the request of a replaced node', [
    'isActive(core, from) &&',
    '',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'any-pair-confirms', 'counts a learner, or two of five voters, as a quorum', [
    'isPairQuorum(membershipOf(log), core.options.id, from)',
    'true',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'read-ids-restart', 'reuses the request ids of its former process', [
    'process % firstIdMax',
    '0',
    'PendingReads',
  ]),
  breaks(hops, 'barrier-asks-leader', 'never asks its own node for the end', [
    'isUsable ? view.findService(node)',
    'false ? view.findService(node)',
    'EndRequests',
  ]),
  breaks(avoids, 'barrier-awaits-own-node', 'waits for a silent own node', [
    'if (!this.#hasTimer)',
    'if (false)',
    'EndRequests',
  ]),
  breaks(avoids, 'barrier-repeats-own-node', 'asks a silent own node again for every read', [
    '&& this.#pending === undefined',
    '',
    'EndRequests',
  ]),
];
