/** Faults in the core: how nodes agree. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const raftMutations: readonly Mutation[] = [
  breaks('promises are on disk first', 'vote-not-saved', 'saves a term without the vote in it', [
    ".push({ type: 'saveHardState', term, vote, admitted })",
    ".push({ type: 'saveHardState', term, vote: null, admitted })",
  ]),
  breaks('promises are on disk first', 'term-not-saved', 'saves neither term nor vote', [
    "core.effects.push({ type: 'saveHardState', term, vote, admitted });",
    '',
  ]),
  breaks('a leader is elected by a majority', 'vote-twice', 'votes for everybody who asks', [
    'return vote === candidate ||',
    'return true ||',
    'canVoteFor',
  ]),
  breaks(
    'a leader is elected by a majority',
    'no-own-vote',
    'campaigns without a vote for itself on disk',
    ['term: state.term + 1, vote: id, admitted', 'term: state.term + 1, vote: null, admitted'],
  ),
  breaks('a leader lacks nothing', 'any-log-wins', 'votes for a log that lacks something', [
    ' && isEligible(core, request)',
    '',
    'onVoteRequest',
  ]),
  breaks(
    'a leader lacks nothing',
    'longest-log-wins',
    'compares the length of logs and not their last terms',
    ['end.lastTerm !== other.lastTerm', 'false', 'isUpToDate'],
  ),
  breaks(
    'a leader is elected by a majority',
    'vote-in-old-term',
    'grants a request of an older term',
    [
      'reply(core, from, preVote, state.term, false)',
      'reply(core, from, preVote, request.term, request.term < state.term)',
    ],
  ),
  breaks(
    'a leader is elected by a majority',
    'votes-kept',
    'counts the votes of an earlier campaign',
    [
      'granted: [id] }',
      "granted: state.role.type === 'candidate' ? [...state.role.granted] : [id] }",
      'campaign',
    ],
  ),
  breaks(
    'a leader is elected by a majority',
    'small-quorum',
    'takes one node of three for a majority',
    ['.length > voters.length', '.length >= voters.length - 1', 'isQuorum'],
  ),
  breaks('pre-votes change nothing', 'pre-vote-raises-term', 'takes over the term of a pre-vote', [
    'if (preVote) return reply(',
    'if (preVote && !isNewer) return reply(',
    'onVoteRequest',
  ]),
  breaks(
    'pre-votes change nothing',
    'pre-vote-is-heard',
    'takes a pre-vote for the sign of a leader',
    [
      'const granted = (isNewer',
      'if (preVote) state.waitingSinceTick = state.tick + 1; const granted = (isNewer',
      'onVoteRequest',
    ],
  ),
  breaks('leaders are sticky', 'not-sticky', 'votes although it hears a leader', [
    'hearsLeader(core) && !request.transfer',
    'false',
    'onVoteRequest',
  ]),
  breaks(
    'dead leaders are replaced early',
    'gone-without-pre-vote',
    'raises its term as soon as it believes its leader gone',
    ['becomeFollower(core, term, null);', "campaign(core, 'vote');", 'onGone'],
  ),
  breaks(
    'dead leaders are replaced early',
    'gone-but-heard',
    'rejects the pre-votes of others while it waits to replace a dead leader',
    [
      'becomeFollower(core, term, null);',
      'core.state.waitingSinceTick = core.state.tick;',
      'onGone',
    ],
  ),
  breaks(
    'dead leaders are replaced early',
    'silent-is-gone',
    'believes a leader gone that cannot be reached',
    ["one.code === 'ECONNREFUSED'", 'true', 'isRefusal'],
  ),
  breaks('numbers have bounds', 'any-term', 'takes over whatever term it is told', [
    'message.term > state.term + termsAheadMax',
    'false',
  ]),
  breaks('numbers have bounds', 'any-round', 'believes in rounds that it has not begun', [
    'round > role.reads.round',
    'false',
    'onHeartbeatReply',
  ]),
  breaks('check-quorum', 'no-check-quorum', 'leads on although it hears nobody', [
    ' || !hearsQuorum(core, leader)',
    '',
    'tickLeader',
  ]),
  breaks('a hanging sync ends a lead', 'lead-on-stalled-disk', 'leads on although its disk hangs', [
    'isDiskStalled(core) || ',
    '',
    'tickLeader',
  ]),
  breaks('terms come first', 'obey-old-leader', 'takes messages of older terms', [
    'if (message.term < state.term)',
    'if (false)',
    'onAdmittedMessage',
  ]),
  breaks('terms come first', 'lead-on-in-old-term', 'leads on when it hears of a later term', [
    'message.term > state.term && !isHypothetical(message)',
    "message.term > state.term && !isHypothetical(message) && state.role.type !== 'leader'",
  ]),
  breaks('commit is a majority', 'commit-by-one', 'commits what one node has', [
    'Math.floor(descending.length / 2)',
    '0',
    'majorityValue',
  ]),
  breaks('commit is a majority', 'commit-goes-back', 'takes any commit offset that is another', [
    'offset <= log.commitOffset',
    'offset === log.commitOffset',
    'advanceCommit',
  ]),
  breaks(
    'commit counts the own term',
    'commit-older-term',
    'commits by counting a batch of an older term',
    ['offset > leader.startOffset', 'offset > 0', 'commitByQuorum'],
  ),
  breaks(
    'only what is synced counts',
    'count-own-unsynced',
    'counts its own batches before they are synced',
    ['voter === id ? log.durableOffset', 'voter === id ? log.endOffset', 'commitByQuorum'],
  ),
  breaks('only what is synced counts', 'count-what-is-sent', 'counts batches when it sends them', [
    'peer.nextOffset = end;',
    'peer.nextOffset = end; peer.matchOffset = end;',
    'sendAppend',
  ]),
  breaks('only what is synced counts', 'acknowledge-unsynced', 'acknowledges before the sync', [
    'Math.min(log.durableOffset, matchedOffset)',
    'matchedOffset',
    'acknowledgeTo',
  ]),
  breaks('logs match', 'acknowledge-unmatched', 'acknowledges all of its log, whoever wrote it', [
    'Math.min(log.durableOffset, matchedOffset)',
    'log.durableOffset',
    'acknowledgeTo',
  ]),
  breaks(
    'followers commit what matched',
    'commit-as-told',
    'takes a commit offset that comes alone as it is',
    [
      'followCommit(core, heartbeat.commitOffset);',
      'advanceCommit(core, heartbeat.commitOffset);',
      'onHeartbeat',
    ],
  ),
  breaks(
    'followers commit what matched',
    'commit-own-end',
    'follows the commit offset up to its own end',
    [
      'Math.min(leaderCommit, core.state.matchedOffset)',
      'Math.min(leaderCommit, core.state.log.endOffset)',
      'followCommit',
    ],
  ),
  breaks('followers commit what matched', 'matched-is-end', 'takes all of its log for matched', [
    ', marks.at(-1)?.end ?? prevOffset)',
    ', log.endOffset)',
  ]),
  breaks(
    'followers commit what matched',
    'matched-outlives-term',
    'keeps the matched offset in a new term',
    ['state.matchedOffset = 0;', ';', 'enterRole'],
  ),
  breaks('logs match', 'no-previous-check', 'appends behind whatever is there', [
    'prevOffset > 0 && termBefore(log.terms, prevOffset) !== prevTerm',
    'false',
  ]),
  breaks('logs match', 'chain-ignored', 'goes on although the chain of the logs differs', [
    'prevChain !== undefined && !sameChain(log, prevOffset, prevChain)',
    'false',
  ]),
  breaks('conflicts are cut', 'late-append-truncates', 'cuts a matching suffix off', [
    "? 'same' : 'contradiction'",
    "? (mark.end < log.endOffset ? 'conflict' : 'same') : 'contradiction'",
  ]),
  breaks('conflicts are cut', 'conflict-kept', 'keeps what contradicts the leader', [
    "? 'contradiction' : 'conflict'",
    "? 'contradiction' : 'same'",
  ]),
  breaks('a sync speaks of one log', 'stale-sync', 'believes a sync of what was cut off since', [
    'generation !== log.generation || offset <=',
    'offset <=',
  ]),
  breaks('a sync speaks of one log', 'durable-after-cut', 'calls durable what it has cut off', [
    'log.durableOffset = Math.min(log.durableOffset, offset);',
    '',
    'truncateLog',
  ]),
  breaks('a sync speaks of one log', 'terms-after-cut', 'keeps the terms of what it has cut off', [
    'truncateTerms(log.terms, offset); log.memberships.length =',
    'log.memberships.length =',
  ]),
  breaks('peers are fed', 'no-back-tracking', 'tries again where a peer has rejected', [
    'probeFrom(peer, common.offset);',
    'probeFrom(peer, peer.nextOffset);',
    'onRejection',
  ]),
  breaks('peers are fed', 'unbounded-pipeline', 'sends however much is not acknowledged', [
    'peer.inflight.length >= core.options.inflightMessagesMax',
    'false',
  ]),
  breaks(
    'leadership is handed over whole',
    'handover-too-early',
    'hands over to a node that lacks something',
    ['findProgress(leader.peers, transfer.to)?.matchOffset !== log.endOffset', 'false'],
  ),
  breaks(
    'questions go round',
    'read-without-round',
    'answers a question without asking the others',
    ['confirmedRound >= round', 'confirmedRound >= 0', 'isConfirmed'],
  ),
  breaks(
    'questions go round',
    'read-before-commit',
    'answers before it has committed in its term',
    ['core.state.log.commitOffset <= leader.startOffset', 'false', 'serveReads'],
  ),
  breaks('questions go round', 'read-joins-round', 'answers by a round begun before the question', [
    'waiting.push(read)',
    '(running.length > 0 ? running : waiting).push(read)',
    'addRead',
  ]),
  breaks(
    'chance comes as a seed',
    'chance-from-elsewhere',
    'draws its timeouts from a source of its own',
    ['const next = (seed + 0x6d2b79f5) | 0;', 'const next = (Math.random() * 2 ** 32) | 0;'],
  ),
  changesNothing('majority-by-halves', 'divides by two instead of multiplying', [
    '2 * voters.filter(agrees).length > voters.length',
    'voters.filter(agrees).length > voters.length / 2',
  ]),
  changesNothing('median-from-below', 'counts from the other end to the middle', [
    `.sort((a, b) => b - a);
    const value = descending[Math.floor(descending.length / 2)];`,
    `.sort((a, b) => a - b);
    const value = descending[Math.ceil(descending.length / 2) - 1];`,
  ]),
  changesNothing('voters-in-reverse', 'asks for votes in another order', [
    'for (const peer of membership.members)',
    'for (const peer of membership.members.toReversed())',
    'campaign',
  ]),
];
