/** When a node may cut off a corrupt log: as late as possible, and as a new incarnation. */
import t from 'tap';
import { firstIncarnation } from '../../../server/raft/types.js';
import { fileHeaderBytes } from '../../../server/log/segment.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';

const firstSegment = `${directory}/log/${'0'.repeat(16)}.segment`;

/** Longer than it takes to ask every peer in turn. */
const longMs = 10_000;

/** A follower that is down, with a corrupt batch header in its log. */
async function corrupted(which: 'last' | 'within') {
  const cluster = await SimulatedCluster.start({ node: { electionTimeoutMs: 200 } });
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const client = cluster.client();
  const offsets: number[] = [];
  for (let i = 0; i < 6; i += 1) {
    const { offset } = await cluster.clock.run(client.append(Buffer.alloc(1000, i)));
    offsets.push(offset);
  }
  await cluster.settled();
  await cluster.clock.run(client.close());
  follower.crash();
  const entryAt = offsets.at(which === 'last' ? -1 : 2) ?? 0;
  const corruptAt = fileHeaderBytes + entryAt - 10;
  follower.disk.flipBit(firstSegment, corruptAt);
  return { cluster, follower, corruptAt, before: follower.disk.contentOf(firstSegment) };
}

t.test('a node without the end of its log cuts it off only when it hears a leader', async (t) => {
  const { cluster, follower, before } = await corrupted('last');
  const ids = cluster.nodes.map(({ id }) => id);
  cluster.peers.isolate(follower.id, ids);
  const starting = follower.start();
  await cluster.clock.pass(longMs);
  t.ok(
    follower.disk.contentOf(firstSegment).equals(before),
    'nothing is cut off while the node is isolated',
  );
  cluster.peers.heal();
  await cluster.clock.run(starting);
  await cluster.until('its admission', async () => (await follower.status()).admitted);
  t.not((await follower.status()).incarnation, firstIncarnation);
  await cluster.settled();
  await cluster.close();
});

t.test('nothing is cut off while a node that may have the batch does not answer', async (t) => {
  const { cluster, follower, before } = await corrupted('within');
  let isSilent = true;
  cluster.peers.passes = (_from, _to, { type }) => !(isSilent && type === 'repairReply');
  const starting = follower.start();
  await cluster.clock.pass(longMs);
  t.ok(follower.disk.contentOf(firstSegment).equals(before), 'nothing is cut off before the reply');
  isSilent = false;
  await cluster.clock.run(starting);
  t.equal((await follower.status()).incarnation, firstIncarnation, 'it kept its promises');
  await cluster.settled();
  await cluster.close();
});

t.test('nothing is cut off if every other node has lost the batch too', async (t) => {
  const { cluster, follower, corruptAt, before } = await corrupted('within');
  const others = cluster.nodes.filter((node) => node !== follower);
  for (const { disk } of others) disk.flipBit(firstSegment, corruptAt);
  const starting = follower.start();
  await cluster.clock.pass(longMs);
  t.ok(
    follower.disk.contentOf(firstSegment).equals(before),
    'the batch may be committed, and it is',
  );
  for (const { disk } of others) disk.flipBit(firstSegment, corruptAt);
  await cluster.clock.run(starting);
  t.equal((await follower.status()).incarnation, firstIncarnation, 'it kept its promises');
  await cluster.settled();
  await cluster.close();
});

t.test(
  'nothing is cut off if one of two others has lost the batch and one never had it',
  async (t) => {
    const cluster = await SimulatedCluster.start({
      node: { electionTimeoutMs: 200, recentBytesMax: 2 ** 20 },
    });
    const leader = await cluster.leader();
    const [follower, away] = cluster.others(leader);
    await cluster.settled();
    cluster.peers.cut(leader.id, away.id);
    cluster.peers.cut(follower.id, away.id);
    const client = cluster.client();
    const { offset } = await cluster.clock.run(client.append(Buffer.alloc(1000, 1)));
    // Enough for the leader to drop the first batch from memory.
    for (let i = 0; i < 60; i += 1) await cluster.clock.run(client.append(Buffer.alloc(20_000, i)));
    await cluster.clock.run(client.close());
    await cluster.settled([leader, follower]);
    follower.crash();
    const corruptAt = fileHeaderBytes + offset;
    for (const { disk } of [leader, follower]) disk.flipBit(firstSegment, corruptAt);
    const before = follower.disk.contentOf(firstSegment);
    cluster.peers.heal();
    const starting = follower.start();
    await cluster.clock.pass(longMs);
    t.equal((await leader.status()).role, 'leader', 'a leader is heard');
    t.ok(follower.disk.contentOf(firstSegment).equals(before), 'the batch is committed');
    leader.disk.flipBit(firstSegment, corruptAt);
    await cluster.clock.run(starting);
    t.equal((await follower.status()).incarnation, firstIncarnation, 'it kept its promises');
    await cluster.settled();
    await cluster.close();
  },
);

/** Two of five nodes are down. Only they had one batch, and both disks have lost it. */
async function twoCorrupted() {
  const cluster = await SimulatedCluster.start({ size: 5, node: { electionTimeoutMs: 200 } });
  const leader = await cluster.leader();
  const [partner, ...others] = cluster.nodes.filter((node) => node !== leader);
  if (partner === undefined) throw new Error('there are five nodes');
  const client = cluster.client();
  await cluster.clock.run(client.append('what all have'));
  const [first] = await cluster.settled();
  const endOffset = first?.endOffset ?? 0;
  const corrupted = [leader, partner];
  const isCorrupted = (id: string) => corrupted.some((node) => node.id === id);
  const ids = cluster.nodes.map(({ id }) => id);
  cluster.peers.partition(ids, (from, to) => isCorrupted(from) === isCorrupted(to));
  const appending = client.append(Buffer.alloc(3000, 1));
  await cluster.until('both to have it', async () => {
    const statuses = await Promise.all(corrupted.map((node) => node.status()));
    return statuses.every(({ durableOffset }) => durableOffset > endOffset);
  });
  for (const node of corrupted) {
    node.crash();
    node.disk.flipBit(firstSegment, fileHeaderBytes + endOffset + 1500);
  }
  cluster.peers.heal();
  await cluster.leader(others);
  await cluster.clock.run(appending);
  await cluster.clock.run(client.close());
  return { cluster, corrupted };
}

/** Whether the node joins again, as a new incarnation. */
async function comesBack(cluster: SimulatedCluster, node: SimulatedNode): Promise<boolean> {
  await cluster.until(`the admission of ${node.id}`, async () => {
    return node.reachable !== undefined && (await node.status()).admitted;
  });
  return (await node.status()).incarnation !== firstIncarnation;
}

t.test('a batch that only two of five nodes had is cut off', async (t) => {
  const { cluster, corrupted } = await twoCorrupted();
  for (const node of corrupted) void node.start();
  for (const node of corrupted) t.ok(await comesBack(cluster, node), node.id);
  await cluster.settled();
  await cluster.close();
});

t.test(
  'a batch that only two of five nodes had is cut off although one of them stays down',
  async (t) => {
    const { cluster, corrupted } = await twoCorrupted();
    const [gone, node] = corrupted;
    if (gone === undefined || node === undefined) return t.fail('two nodes are corrupted');
    void node.start();
    t.ok(await comesBack(cluster, node));
    await cluster.settled(cluster.nodes.filter((each) => each !== gone));
    await cluster.close();
  },
);
