import t from 'tap';
import { dataBatch, RawStager, RawWriter, stagedBody } from '../../support/raw-streams.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import type { PeerAppend } from '../../../server/peers/peer-messages.js';
import { Assembler } from '../../../server/replica/write/assembler.js';
import { Batches } from '../log/log-fixture.js';
import { staging } from './staging.js';

/** The nodes that have the body of a batch. */
const everywhere = ['n1', 'n2', 'n3'];

async function staged(node: SimulatedNode) {
  return (await node.status()).staged;
}

/** A cluster, an epoch opened at its leader, and an upload stream to every node. */
async function opened(referenceWaitMs: number) {
  const cluster = await SimulatedCluster.start({ node: { referenceWaitMs } });
  const leader = await cluster.leader();
  const followers = cluster.others(leader);
  const until = cluster.until.bind(cluster);
  const toLeader = new RawWriter(leader.service, until);
  const epoch = await toLeader.opened();
  const toFollowers = followers.map((node) => new RawStager(node.service, until));
  return { cluster, leader, followers, toLeader, toFollowers, epoch };
}

t.test('a follower waits for a body that arrives a little late', async (t) => {
  const { cluster, followers, toLeader, toFollowers, epoch } = await opened(100);
  toLeader.send(dataBatch(1, 'late', { stagedAt: everywhere }));
  await cluster.clock.pass(80);
  t.equal(toLeader.acknowledgements.length, 0, 'no quorum has the bytes yet');
  for (const one of toFollowers) one.send(stagedBody(epoch, 1, 'late'));
  await toLeader.acknowledged(1);
  await cluster.settled();
  for (const node of followers) t.match(await staged(node), { matchedBatches: 1, missing: 0 });
  await cluster.close();
});

t.test('batches after a late body are written in order', async (t) => {
  const { cluster, leader, followers, toLeader, toFollowers, epoch } = await opened(100);
  for (let sequence = 1; sequence <= 5; sequence += 1) {
    toLeader.send(dataBatch(sequence, `entry ${sequence}`, { stagedAt: everywhere }));
    await cluster.clock.pass(5);
  }
  for (const sequence of [5, 3, 4, 2, 1]) {
    for (const one of toFollowers) one.send(stagedBody(epoch, sequence, `entry ${sequence}`));
    if (sequence > 1) t.equal(toLeader.acknowledgements.length, 0);
  }
  await toLeader.acknowledged(5);
  const chains = (await cluster.settled()).map(({ chain }) => chain);
  t.equal(new Set(chains).size, 1);
  for (const node of followers) t.match(await staged(node), { matchedBatches: 5, missing: 0 });
  t.equal((await leader.status()).dataEnd, (await toLeader.acknowledged(5)).end);
  await cluster.close();
});

t.test('a follower that waits for a body still answers with the acknowledged end', async (t) => {
  const { cluster, followers, toLeader, toFollowers, epoch } = await opened(500);
  const [, waiting] = followers;
  toFollowers[0]?.send(stagedBody(epoch, 1, 'not everywhere'));
  toLeader.send(dataBatch(1, 'not everywhere', { stagedAt: everywhere }));
  const { end } = await toLeader.acknowledged(1);
  t.ok((await waiting.status()).endOffset < end);
  const { signal } = new AbortController();
  const asked = waiting.service.end({ linearizable: true }, signal);
  t.equal((await cluster.clock.run(asked)).dataEnd, end);
  await cluster.close();
});

t.test('a body that never arrives is requested from the leader until it answers', async (t) => {
  const { cluster, followers, toLeader } = await opened(20);
  let answersLost = 0;
  cluster.peers.passes = (_from, _to, message) => {
    if (message.type !== 'bodies' || answersLost >= 4) return true;
    answersLost += 1;
    return false;
  };
  toLeader.send(dataBatch(1, 'never uploaded', { stagedAt: everywhere }));
  await toLeader.acknowledged(1);
  await cluster.settled();
  t.equal(answersLost, 4);
  for (const node of followers) t.match(await staged(node), { matchedBatches: 0, missing: 1 });
  await cluster.close();
});

t.test('a wrong body is dropped, and the right one requested', async (t) => {
  const { cluster, followers, toLeader, toFollowers, epoch } = await opened(20);
  for (const one of toFollowers) one.send(stagedBody(epoch, 1, 'another'));
  toLeader.send(dataBatch(1, 'ordered', { stagedAt: everywhere }));
  await toLeader.acknowledged(1);
  const statuses = await cluster.settled();
  t.equal(new Set(statuses.map(({ chain }) => chain)).size, 1);
  for (const node of followers) {
    t.match(await staged(node), { mismatched: 1, matchedBatches: 0, heldBatches: 0 });
  }
  await cluster.close();
});

t.test('a body that arrives after its batch is not kept', async (t) => {
  const { cluster, followers, toLeader, toFollowers, epoch } = await opened(20);
  toLeader.send(dataBatch(1, 'only to the leader'));
  await toLeader.acknowledged(1);
  await cluster.settled();
  for (const one of toFollowers) one.send(stagedBody(epoch, 1, 'only to the leader'));
  await cluster.clock.pass(50);
  for (const node of followers) {
    t.match(await staged(node), { inlinedBatches: 1, stagedBatches: 0, heldBatches: 0 });
  }
  await cluster.close();
});

t.test('a request for a truncated body does not harm a deposed leader', async (t) => {
  const { cluster, leader, toLeader } = await opened(400);
  const { clock, peers } = cluster;
  const [asking, next] = cluster.others(leader);
  peers.cut(leader.id, next.id);
  toLeader.send(dataBatch(1, 'first of two'.repeat(9), { stagedAt: everywhere }));
  toLeader.send(dataBatch(2, 'second of two', { stagedAt: everywhere }));
  await clock.pass(100);
  peers.cut(leader.id, asking.id);
  // Only a vote gets through: `asking` never hears its new leader, and goes on asking the old one.
  peers.passes = (from, to, message) =>
    from !== next.id || to !== asking.id || message.type === 'voteRequest';
  await cluster.leader([next]);
  peers.cut(next.id, asking.id);
  peers.join(next.id, leader.id);
  await cluster.settled([leader, next]);
  const append = next.service.append(
    { entries: [Buffer.alloc(1000)] },
    new AbortController().signal,
  );
  await clock.run(append);
  await cluster.settled([leader, next]);
  let requests = 0;
  peers.passes = (_from, to, message) => {
    if (message.type === 'bodyRequest' && to === leader.id) requests += 1;
    return true;
  };
  peers.join(leader.id, asking.id);
  await clock.pass(1000);
  t.ok(requests > 0, 'it is still asked');
  peers.heal();
  await cluster.settled();
  t.equal(leader.failure, null);
  await cluster.close();
});

t.test('a body that the leader does not send is requested from the client', async (t) => {
  const { cluster, followers, toLeader, toFollowers, epoch } = await opened(20);
  cluster.peers.passes = (_from, _to, message) => message.type !== 'bodies';
  toLeader.send(dataBatch(1, 'lost in flight', { stagedAt: everywhere }));
  await cluster.until('both followers to ask', () =>
    toFollowers.every((one) => one.missing.has(1)),
  );
  t.equal(toLeader.acknowledgements.length, 0, 'no quorum has the bytes yet');
  for (const one of toFollowers) one.send(stagedBody(epoch, 1, 'lost in flight'));
  await toLeader.acknowledged(1);
  await cluster.settled();
  for (const node of followers) t.match(await staged(node), { matchedBatches: 1, missing: 1 });
  await cluster.close();
});

function assembler() {
  const { pool, clock } = staging();
  const delivered: number[] = [];
  const made = new Assembler(pool, clock, 20, {
    onAppend: (_from, _incarnation, _head, batches) => delivered.push(batches.length),
    onMissing: () => undefined,
    send: () => undefined,
    recentBatch: () => undefined,
  });
  return { made, delivered };
}

function appendOf(body: Buffer, headerBytes: Buffer): PeerAppend {
  return {
    type: 'append',
    term: 1,
    prevOffset: 0,
    prevTerm: 0,
    commitOffset: 0,
    items: [{ headerBytes, body }],
  };
}

t.test('a body that does not match its header is rejected, even from a peer', async (t) => {
  const { headerBytes, body } = new Batches().next(40);
  const { made, delivered } = assembler();
  const other = Buffer.from(body);
  other.writeUInt8(other.readUInt8(body.length - 1) ^ 1, body.length - 1);
  for (const wrong of [other, body.subarray(1), Buffer.concat([body, Buffer.alloc(1)])]) {
    t.throws(() => made.append('n2', 1, appendOf(wrong, headerBytes)), {
      code: 'INVALID_ARGUMENT',
    });
  }
  t.same(delivered, [], 'nothing of it goes on');
  made.append('n2', 1, appendOf(body, headerBytes));
  t.same(delivered, [1], 'the right one does');
});
