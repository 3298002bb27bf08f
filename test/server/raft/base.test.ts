import t from 'tap';
import type { Test } from 'tap';
import { lastOf, marksOf } from './marks.js';
import { Network } from './network.js';
import { leastMatched } from '../../../server/raft/admission.js';
import { from, startB, strangerB } from './single.js';

/** Three nodes that have committed the same batches. */
function settled(): Network {
  const network = new Network();
  network.elect('a');
  for (const length of [10, 20, 30, 40]) network.propose('a', [length]);
  network.pass(5);
  return network;
}

function checkSame(t: Test, network: Network): void {
  for (const id of ['b', 'c']) t.strictSame(network.node(id).log, network.node('a').log);
}

t.test('a follower that lacks what was trimmed begins at the base of its leader', async (t) => {
  const network = settled();
  const missed = network.node('a').log.length;
  network.crash('c');
  network.propose('a', [50, 60, 70]);
  network.pass(5);
  const { end } = lastOf(network.node('a').log.slice(0, missed + 2));
  network.trim('a', end);
  network.restart('c');
  network.pass(10);
  t.match(network.effects('c', 'installBase'), [{ base: { endOffset: end }, generation: 1 }]);
  t.equal(network.core('c').state.log.firstOffset, end);
  checkSame(t, network);
  network.propose('a', [80]);
  network.pass(5);
  checkSame(t, network);
});

t.test('a follower that falls behind what its leader trims gets a base as well', async (t) => {
  const network = settled();
  network.passes = ({ to, message }) => to !== 'c' || message.type !== 'append';
  network.propose('a', [50, 60, 70]);
  network.pass(3);
  network.trim('a', lastOf(network.node('a').log).end);
  network.passes = () => true;
  network.pass(10);
  t.equal(network.effects('c', 'installBase').length, 1);
  checkSame(t, network);
});

t.test('a log that has the last batch of a base keeps everything after it', async (t) => {
  const log = marksOf([1, 1, 2, 2]);
  const raft = startB(log, { term: 2 });
  const { end: offset, chain } = lastOf(log.slice(0, 3));
  const base = { type: 'base', term: 2, offset, lastTerm: 2, chain } as const;
  const effects = raft.step(from('a', base));
  const reply = { type: 'appendReply', term: 2, matchOffset: offset };
  t.strictSame(effects.at(-1), { type: 'send', to: 'a', message: reply });
  t.equal(raft.endOffset, lastOf(log).end);
});

t.test('a log without the last batch of a base is replaced as a whole', async (t) => {
  const raft = startB(marksOf([1, 2, 2, 2]), { term: 3 });
  const committed = marksOf([1, 1]);
  const { end: offset, chain } = lastOf(committed);
  const base = { type: 'base', term: 3, offset, lastTerm: 1, chain } as const;
  const fetchBase = { type: 'fetchBase', from: 'a', offset };
  t.strictSame(raft.step(from('a', base)).at(-1), fetchBase);
  const terms = [{ term: 1, startOffset: 0 }];
  const summary = { endOffset: offset, endChain: chain, terms, memberships: [] };
  const matched = { type: 'appendReply', term: 3, matchOffset: offset };
  t.strictSame(raft.step({ type: 'baseFetched', base: summary }), [
    { type: 'installBase', base: summary, generation: 1 },
    { type: 'send', to: 'a', message: matched },
  ]);
  t.match(raft, { endOffset: offset, commitOffset: offset, durableOffset: offset });
  t.strictSame(raft.step({ type: 'baseFetched', base: summary }).length, 1, 'a second one is late');
});

t.test('a new leader may look for the common prefix where a follower has trimmed', async (t) => {
  const network = settled();
  const { log } = network.node('b');
  network.trim('b', lastOf(log).end);
  network.trim('c', lastOf(log.slice(0, 2)).end);
  network.crash('a');
  network.elect('c');
  // It knows nothing of the others yet, and finds b's log to begin after its own.
  network.restart('a');
  network.propose('c', [50]);
  network.pass(10);
  t.equal(network.effects('b', 'installBase').length, 0);
  t.equal(network.effects('b', 'corrupt').length, 0);
  checkSame(t, network);
});

t.test('an append is taken from the first offset on, without what was trimmed', async (t) => {
  const log = marksOf([1, 2, 2]);
  const raft = startB(log, { term: 2, commitOffset: lastOf(log).end });
  const { end: offset, chain } = lastOf(log.slice(0, 2));
  raft.step({ type: 'trimmed', offset, chain });
  const marks = marksOf([1, 2, 2, 2]);
  // The node has forgotten that there was a term 1.
  const prev = { prevOffset: lastOf(log.slice(0, 1)).end, prevTerm: 1 } as const;
  const append = { ...prev, commitOffset: 0, marks: marks.slice(1) } as const;
  const effects = raft.step(from('a', { type: 'append', term: 2, ...append }));
  t.strictSame(
    effects.filter(({ type }) => type === 'write'),
    [{ type: 'write', marks: marks.slice(3), generation: 0 }],
  );
});

t.test('a base that contradicts what is committed stops the node', async (t) => {
  const log = marksOf([1, 1, 1]);
  const { end: offset, chain } = lastOf(log.slice(0, 2));
  const committed = { term: 2, commitOffset: lastOf(log).end };
  const bases = [
    { offset, lastTerm: 1, chain: 'another log' },
    { offset, lastTerm: 2, chain },
  ];
  for (const base of bases) {
    const raft = startB([], { term: 2 });
    for (const mark of log) {
      const append = { prevOffset: mark.offset, prevTerm: mark.offset === 0 ? 0 : 1 } as const;
      const marks = { marks: [mark], commitOffset: committed.commitOffset };
      raft.step(from('a', { type: 'append', term: 2, ...append, ...marks }));
    }
    const effects = raft.step(from('a', { type: 'base', term: 2, ...base }));
    t.match(effects.at(-1), { type: 'corrupt', offset, reason: /leader's base contradicts/ });
    const terms = [{ term: base.lastTerm, startOffset: 0 }];
    const summary = { endOffset: offset, endChain: base.chain, terms, memberships: [] };
    const late = raft.step({ type: 'baseFetched', base: summary });
    t.match(late, [{ type: 'corrupt', offset, reason: /fetched base contradicts/ }]);
  }
});

t.test('a base of a second leader of the term is not taken', async (t) => {
  const raft = startB(marksOf([1]), { term: 2 });
  raft.step(from('a', { type: 'heartbeat', term: 2, commitOffset: 0, round: 0 }));
  const base = { type: 'base', term: 2, offset: 500, lastTerm: 1, chain: 'far' } as const;
  t.match(raft.step(from('c', base)), [{ type: 'corrupt', reason: /two leaders/ }]);
});

t.test('a base is installed without a leader, but not before the node is admitted', async (t) => {
  const terms = [{ term: 1, startOffset: 0 }];
  const base = { endOffset: 500, endChain: 'far', terms, memberships: [] };
  const alone = startB(marksOf([1]), { term: 2 });
  const installed = { type: 'installBase', base, generation: 1 };
  t.strictSame(alone.step({ type: 'baseFetched', base }), [installed]);
  t.strictSame(strangerB().step({ type: 'baseFetched', base }), []);
});

t.test(
  'a log that was replaced does not begin earlier because the old one was trimmed',
  async (t) => {
    const log = marksOf([1, 1, 1]);
    const raft = startB(log.slice(0, 2), { term: 1, commitOffset: log[1]?.end ?? 0 });
    const { end: offset, chain } = lastOf(log);
    const terms = [{ term: 1, startOffset: 0 }];
    raft.step({
      type: 'baseFetched',
      base: { endOffset: offset, endChain: chain, terms, memberships: [] },
    });
    const [, second] = log;
    raft.step({ type: 'trimmed', offset: second?.offset ?? 0, chain: log[0]?.chain ?? '' });
    t.match(raft.state.log, { firstOffset: offset, firstChain: chain });
  },
);

t.test('a leader knows how far the slowest node is that answers it', async (t) => {
  const network = settled();
  t.equal(leastMatched(network.core('a').state), network.core('a').endOffset);
  t.equal(leastMatched(network.core('b').state), Infinity, 'a follower knows of none');
  network.passes = ({ to, message }) => to !== 'c' || message.type !== 'append';
  const before = network.core('c').endOffset;
  network.propose('a', [50]);
  network.run();
  t.equal(leastMatched(network.core('a').state), before);
  network.crash('c');
  t.equal(leastMatched(network.core('a').state), network.core('a').endOffset);
});
