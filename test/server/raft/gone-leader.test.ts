/** A leader whose process has ended is replaced without waiting for an election timeout. */
import t from 'tap';
import { Network } from './network.js';
import { appendOf, from, leadB, linkDown, sent, startB, tick } from './single.js';

const genesis = { offset: 0, end: 0, term: 0, chain: 'genesis' };
const request = {
  type: 'voteRequest',
  term: 2,
  preVote: true,
  lastTerm: 9,
  endOffset: 999,
  transfer: false,
} as const;

/** Node a leads the others in term 1. */
function ledByA(options: ConstructorParameters<typeof Network>[0] = {}): Network {
  const network = new Network(options);
  network.elect('a');
  network.pass(4);
  return network;
}

function followA() {
  const raft = startB();
  raft.step(from('a', appendOf(1, genesis, [])));
  return raft;
}

t.test('followers that know their leader to be gone elect another one at once', async (t) => {
  const waited = new Set<number>();
  for (let seed = 1; seed <= 60; seed += 1) {
    const network = ledByA({ seed });
    network.crash('a');
    for (const id of ['b', 'c']) network.step(id, { type: 'gone', peer: 'a' });
    t.equal(network.core('b').role, 'follower', 'not all in the same moment');
    let ticks = 0;
    for (; network.leader === undefined; ticks += 1) {
      for (const id of ['b', 'c']) {
        network.tick(id);
        network.run();
      }
    }
    waited.add(ticks);
    t.equal(network.leader.core.term, 2, 'one election is enough');
  }
  t.same(waited, new Set([1, 2, 3]), 'at most a quarter of an election timeout');
});

t.test('one follower that believes its leader gone disturbs nobody', async (t) => {
  const network = ledByA();
  network.step('b', { type: 'gone', peer: 'a' });
  network.tick('b', 3);
  t.match(network.core('b'), { role: 'candidate', term: 1 }, 'it only asks');
  network.run();
  t.match(network.core('b'), { role: 'candidate', term: 1 }, 'c hears the leader');
  network.pass(2);
  t.match(network.core('b'), { role: 'follower', term: 1, leader: 'a' });
  t.equal(network.leader?.id, 'a');
});

t.test('a follower whose leader is gone votes for another node', async (t) => {
  const ask = (raft: ReturnType<typeof startB>) => sent(raft.step(from('c', request)), 'voteReply');
  const raft = followA();
  raft.step(linkDown('a'));
  t.match(ask(raft), [{ granted: false }], 'a lost connection says nothing of the leader');
  raft.step({ type: 'gone', peer: 'a' });
  t.match(ask(raft), [{ granted: true }]);
});

t.test('the end of any other process changes nothing', async (t) => {
  const candidate = startB();
  tick(candidate, 20);
  for (const raft of [followA(), startB(), candidate, leadB()]) {
    const before = structuredClone(raft.state);
    t.strictSame(raft.step({ type: 'gone', peer: 'c' }), []);
    t.strictSame(raft.state, before);
  }
});
