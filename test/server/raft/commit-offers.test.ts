/** A follower that completes the quorum commits before its leader, and reads include what it may have revealed. */
import t from 'tap';
import type { Effect, Membership } from '../../../server/raft/types.js';
import { foundingOf, lastOf, marksOf } from './marks.js';
import { Network } from './network.js';
import type { ObservedRaft } from './observed-raft.js';
import { appendOf, come, from, leadB, sent, startB } from './single.js';

function reply(raft: ObservedRaft, node: string, round: number, durableOffset?: number): Effect[] {
  const known = durableOffset !== undefined && { durableOffset };
  return raft.step(from(node, { type: 'heartbeatReply', term: 2, round, ...known }));
}

function acknowledge(raft: ObservedRaft, node: string, matchOffset: number): Effect[] {
  return raft.step(from(node, { type: 'appendReply', term: 2, matchOffset }));
}

/** A leader whose no-op ends at 15. */
function leader(matchOffset = 15): ObservedRaft {
  const raft = leadB(marksOf([1]));
  for (const node of ['a', 'c']) {
    acknowledge(raft, node, matchOffset);
    reply(raft, node, 0, matchOffset);
  }
  return raft;
}

function propose(raft: ObservedRaft, membership?: Membership): Effect[] {
  const offset = raft.endOffset;
  const mark = { offset, end: offset + 10, term: 2, chain: `after ${offset}` };
  return raft.step({ type: 'propose', marks: [{ ...mark, ...(membership && { membership }) }] });
}

function sync(raft: ObservedRaft, offset = raft.endOffset): Effect[] {
  return raft.step({ type: 'synced', generation: raft.generation, offset });
}

function write(raft: ObservedRaft, membership?: Membership): Effect[] {
  return [...propose(raft, membership), ...sync(raft)];
}

function offers(effects: readonly Effect[]): string[] {
  return sent(effects, 'heartbeat').flatMap(({ to, offeredOffset }) =>
    offeredOffset === undefined ? [] : [`${to} ${offeredOffset}`],
  );
}

function answers(effects: readonly Effect[]): (number | undefined)[] {
  return effects.flatMap((effect) => (effect.type === 'readReady' ? [effect.offset] : []));
}

function offer(raft: ObservedRaft, offeredOffset: number): Effect[] {
  return raft.step(
    from('a', { type: 'heartbeat', term: 2, commitOffset: 0, round: 0, offeredOffset }),
  );
}

t.test('the leader offers what it has synced, in place of the commit notice', async (t) => {
  const raft = leader();
  t.strictSame(offers([...propose(raft), ...propose(raft)]), []);
  t.strictSame(offers(sync(raft, 25)), ['a 25', 'c 25']);
  t.strictSame(acknowledge(raft, 'a', 25), [{ type: 'commit', offset: 25 }]);
});

t.test('nothing is offered before the no-op is committed, or while members change', async (t) => {
  t.strictSame(offers(write(leader(10))), []);
  const founding = foundingOf(['a', 'b', 'c']);
  t.strictSame(offers(write(leader(), founding)), []);
  const raft = leader();
  write(raft, { ...founding, voters: ['b'], previousVoters: founding.voters });
  acknowledge(raft, 'a', 25);
  t.equal(raft.commitOffset, 25);
  t.strictSame(offers(write(raft)), []);
});

t.test('a follower is the first to commit among three voters, but not among five', async (t) => {
  for (const [voters, expected] of [
    [['a', 'b', 'c'], 15],
    [['a', 'b', 'c', 'd', 'e'], 5],
  ] as const) {
    const network = new Network({ voters });
    network.elect('a');
    network.pass(4);
    network.passes = ({ to }) => to === 'b';
    network.propose('a', [10]);
    network.run();
    t.equal(network.node('a').core.commitOffset, 5);
    t.equal(network.node('b').core.commitOffset, expected);
  }
});

t.test('a follower commits what is offered, synced and matched', async (t) => {
  const raft = startB();
  raft.step(from('a', appendOf(2, lastOf([]), marksOf([2, 2, 2]))));
  t.strictSame(offer(raft, 20), [], 'no commit, and no reply');
  sync(raft, 10);
  t.equal(raft.commitOffset, 10);
  sync(raft, 30);
  t.equal(raft.commitOffset, 20);
  offer(raft, 30);
  t.equal(raft.commitOffset, 30);
  const diverged = startB(marksOf([1, 1]));
  offer(diverged, 20);
  t.equal(diverged.commitOffset, 0);
});

t.test("an offer ends with its term, and with the leader's incarnation", async (t) => {
  const marks = marksOf([2]);
  for (const end of [
    (raft: ObservedRaft) => raft.step(from('c', appendOf(3, lastOf(marks), []))),
    (raft: ObservedRaft) => come(raft, 'a', { incarnation: 2 }),
  ]) {
    const raft = startB();
    raft.step(from('a', appendOf(2, lastOf([]), marks)));
    offer(raft, 10);
    end(raft);
    sync(raft);
    t.equal(raft.commitOffset, 0);
  }
});

t.test('a read waits for what a follower may have revealed, and for no later offer', async (t) => {
  const states: Record<string, (raft: ObservedRaft) => Effect[]> = {
    'is silent': () => [],
    'has synced the offer': (raft) => reply(raft, 'c', 1, 25),
    'answers an earlier round': (raft) => reply(raft, 'c', 0, 15),
    'does not report its disk': (raft) => reply(raft, 'c', 1),
    'has lost its disk': (raft) => come(raft, 'c', { incarnation: 2 }),
  };
  for (const [name, act] of Object.entries(states)) {
    const raft = leader();
    write(raft);
    raft.step({ type: 'readIndex', id: 1 });
    t.strictSame(answers([...act(raft), ...reply(raft, 'a', 1, 15)]), [], `c ${name}`);
    write(raft);
    t.strictSame(answers(acknowledge(raft, 'a', 25)), [25]);
  }
});

t.test("a follower's read waits too, even if the offer went to a node that is lost", async (t) => {
  const raft = leader();
  t.strictSame(offers(write(raft)), ['a 25', 'c 25']);
  come(raft, 'c', { incarnation: 2 });
  const asked = raft.step(from('a', { type: 'readIndexRequest', term: 2, id: 1 }));
  t.strictSame(sent([...asked, ...reply(raft, 'a', 1, 15)], 'readIndexReply'), []);
  t.match(sent(acknowledge(raft, 'a', 25), 'readIndexReply'), [{ offset: 25 }]);
});

t.test('a follower reports its disk, because a restart may lower its commit offset', async (t) => {
  const heartbeat = from('a', { type: 'heartbeat', term: 2, commitOffset: 0, round: 1 });
  t.match(sent(startB(marksOf([2, 2])).step(heartbeat), 'heartbeatReply'), [{ durableOffset: 20 }]);
});

t.test('reads continue while the disks of both followers hang', async (t) => {
  const network = new Network();
  network.elect('a');
  network.pass(4);
  for (const id of ['b', 'c']) network.node(id).disk.held = true;
  network.propose('a', [10]);
  network.run();
  t.equal(network.node('a').core.progress('b')?.offeredOffset, 15);
  network.step('a', { type: 'readIndex', id: 1 });
  network.run();
  t.strictSame(answers(network.effects('a', 'readReady')), [5]);
});
