/** Faults in how the members of a cluster change. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const memberMutations: readonly Mutation[] = [
  breaks(
    'voters change in two steps',
    'voters-at-once',
    'lets the new voters decide without the old ones from the first batch on',
    ['previousVoters: target.voters', 'previousVoters: []', 'withVoters'],
  ),
  breaks(
    'voters change in two steps',
    'completed-early',
    'appends the second batch before the first one is committed',
    ['if (current.end > log.commitOffset) return;', '', 'finishChange'],
  ),
  breaks(
    'voters change in two steps',
    'second-change',
    'begins a change while another one is not complete',
    ['!isSettled || log.commitOffset', 'log.commitOffset', 'begin'],
  ),
  breaks(
    'voters change in two steps',
    'change-before-no-op',
    'begins a change before a batch of its own term is committed',
    ['log.commitOffset <= role.startOffset || ', '', 'begin'],
  ),
  breaks(
    'voters change in two steps',
    'answered-half-way',
    'says that the voters have changed while the old ones still decide with them',
    [
      "if (state.type === 'done')",
      "if (state.type === 'done' || state.type === 'pending')",
      'MemberRequests',
    ],
  ),
  breaks(
    'questions go round',
    'members-from-memory',
    'says what the members are without asking a quorum',
    [
      'await this.#driver.readIndex(); if (this.#driver.leadingTerm === term) return;',
      'return;',
      'MemberRequests',
    ],
  ),
  breaks('voters change in two steps', 'new-voters-decide', 'asks no majority of the old voters', [
    '[voters, previousVoters]',
    '[voters]',
    'listsOf',
  ]),
  breaks('voters change in two steps', 'old-voters-decide', 'asks no majority of the new voters', [
    '[voters, previousVoters]',
    '[previousVoters]',
    'listsOf',
  ]),
  breaks(
    'the log says who votes',
    'membership-once-committed',
    'goes by the last membership that it knows to be committed',
    [
      'function membershipOf({ memberships }) { const last = memberships.at(-1);',
      'function membershipOf({ memberships, commitOffset }) { const last = memberships.findLast(({ end }) => end <= commitOffset);',
    ],
  ),
  breaks(
    'the log says who votes',
    'strangers-unanswered',
    'gives no vote to a node that is not in its own log',
    [
      'const { preVote } = request;',
      'const { preVote } = request; if (!isVoter(membershipOf(state.log), from)) return;',
      'onVoteRequest',
    ],
  ),
  breaks('learners only receive', 'learners-count', 'counts learners like voters', [
    'function listsOf({ voters, previousVoters }) { return previousVoters.length === 0 ? [voters]',
    'function listsOf({ members, voters, previousVoters }) { return previousVoters.length === 0 ? [members.map(({ id }) => id)]',
  ]),
  breaks('learners only receive', 'learners-ahead', 'sends learners what is not committed', [
    'isVoter(membershipOf(log), peer.id) ? log.endOffset : log.commitOffset',
    'log.endOffset',
    'sendableEnd',
  ]),
  breaks('learners only receive', 'empty-voter', 'lets a node vote that lacks the log', [
    'if (missingBytes > 0)',
    'if (false)',
    'unreadiness',
  ]),
  breaks(
    'nodes leave for good',
    'leaver-completes',
    'completes a change that its own node does not stay after',
    ['current.voters.includes(core.options.id)', 'true', 'finishChange'],
  ),
  breaks('nodes leave for good', 'returns-as-before', 'takes back a node that left as it was', [
    'wasMember(core.state.log.memberships, id, link.incarnation)',
    'false',
    'withMember',
  ]),
  changesNothing('members-by-age', 'lists members in the order in which they joined', [
    'added.toSorted((a, b) => (a.id < b.id ? -1 : 1))',
    'added',
    'withLearner',
  ]),
  breaks(
    'learners only receive',
    'voter-after-burst',
    'promotes a learner that lacks a recent burst',
    [
      'Math.max(leader.committed.earlierOffset, membershipOf(core.state.log).end)',
      'leader.committed.earlierOffset',
    ],
  ),
];
