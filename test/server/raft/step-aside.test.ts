import t from 'tap';
import { leadB, optionsOfB, sent, startB, tick } from './single.js';

t.test('a leader that steps aside campaigns only if the others elect no leader', async (t) => {
  const raft = leadB();
  raft.step({ type: 'stepAside' });
  t.equal(raft.role, 'follower');
  t.same(sent(tick(raft, 6 * optionsOfB.electionTicks - 1), 'voteRequest'), []);
  t.equal(sent(tick(raft), 'voteRequest').length, 2);
});

t.test('a node that no longer leads ignores the request', async (t) => {
  const raft = startB();
  t.same(raft.step({ type: 'stepAside' }), []);
  tick(raft, 2 * optionsOfB.electionTicks);
  t.equal(raft.role, 'candidate');
});
