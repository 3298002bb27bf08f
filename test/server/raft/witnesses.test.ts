/** No election discards what a peer has reported as committed. */
import t from 'tap';
import type { PeerState } from '../../../server/raft/types.js';
import { marksOf } from './marks.js';
import type { ObservedRaft } from './observed-raft.js';
import { come, from, linkDown, optionsOfB, sent, startB, tick } from './single.js';

/** Node b, whose log ends at 10 in term 1, and a peer that has committed up to 30 in term 2. */
function withWitness(peer = 'a'): ObservedRaft {
  const raft = startB(marksOf([1]));
  come(raft, peer, { term: 2, durableOffset: 30, committed: { lastTerm: 2, endOffset: 30 } });
  return raft;
}

function campaigns(raft: ObservedRaft): boolean {
  return sent(tick(raft, 2 * optionsOfB.electionTicks), 'voteRequest').length > 0;
}

t.test('a vote needs a log that is as up to date as what the witness has committed', async (t) => {
  for (const [lastTerm, endOffset, granted] of [
    [2, 20, false],
    [1, 90, false],
    [2, 30, true],
    [3, 20, true],
  ] as const)
    for (const preVote of [true, false]) {
      const request = { term: 4, preVote, lastTerm, endOffset, transfer: false };
      const effects = withWitness().step(from('c', { type: 'voteRequest', ...request }));
      t.equal(sent(effects, 'voteReply')[0]?.granted, granted, `${endOffset} in term ${lastTerm}`);
    }
});

t.test('a member remains a witness while it is down, and another node does not', async (t) => {
  for (const peer of ['a', 'x']) {
    const raft = withWitness(peer);
    t.notOk(campaigns(raft));
    raft.step(linkDown(peer));
    t.equal(campaigns(raft), peer === 'x');
  }
});

t.test('a witness that restarts counts as long as it has the batches', async (t) => {
  const committed = { lastTerm: 1, endOffset: 10 };
  const restarts: readonly (readonly [string, Partial<PeerState>, boolean])[] = [
    ['with an old checkpoint', { durableOffset: 30, committed }, false],
    ['as an older release', { durableOffset: 30 }, false],
    ['during a repair', { durableOffset: null }, false],
    ['with an older disk', { durableOffset: 10, committed }, true],
    ['with an empty disk', { incarnation: 2 }, true],
  ];
  for (const [how, state, isFree] of restarts) {
    const raft = withWitness();
    come(raft, 'a', { term: 2, ...state });
    t.equal(campaigns(raft), isFree, how);
  }
});
