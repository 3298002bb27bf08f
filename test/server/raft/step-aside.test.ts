import t from 'tap';
import { from, leadB, optionsOfB, sent, startB, tick } from './single.js';

t.test('a leader that steps aside campaigns only if the others elect no leader', async (t) => {
  const raft = leadB();
  raft.step({ type: 'stepAside' });
  t.equal(raft.role, 'follower');
  t.same(sent(tick(raft, 6 * optionsOfB.electionTicks - 1), 'voteRequest'), []);
  t.equal(sent(tick(raft), 'voteRequest').length, 2);
});

t.test('a leader that has just lost its quorum abstains too', async (t) => {
  const raft = leadB();
  tick(raft, optionsOfB.electionTicks + 1);
  t.not(raft.role, 'leader');
  raft.step({ type: 'stepAside' });
  t.same(sent(tick(raft, 6 * optionsOfB.electionTicks - 1), 'voteRequest'), []);
});

t.test('a node that follows another leader ignores the request', async (t) => {
  const raft = startB();
  raft.step(from('a', { type: 'heartbeat', term: 2, commitOffset: 0, round: 0 }));
  t.same(raft.step({ type: 'stepAside' }), []);
  tick(raft, 2 * optionsOfB.electionTicks);
  t.equal(raft.role, 'candidate');
});
