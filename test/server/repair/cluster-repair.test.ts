/** Nodes repair each other's logs, and rejoin as new incarnations after they lost promises. */
import t from 'tap';
import type { Test } from 'tap';
import { headerBytes } from '../../../proto/limits.js';
import type { Client } from '../../../client/client.js';
import { quiet } from '../../../common/logger.js';
import { firstIncarnation } from '../../../server/raft/types.js';
import type { DiskSnapshot } from '../../../testing/memory-disk.js';
import { readAll } from '../../simulation/cluster/read-all.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';

const firstSegment = `${directory}/log/${'0'.repeat(16)}.segment`;
/** Enough for a started node to connect to the others. */
const linkedMs = 200;

/** Of the file's header. */
const fileHeaderBytes = 4096;

async function started(node = {}): Promise<{
  cluster: SimulatedCluster;
  leader: SimulatedNode;
  follower: SimulatedNode;
  client: Client;
}> {
  const cluster = await SimulatedCluster.start({ node: { electionTimeoutMs: 200, ...node } });
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  return { cluster, leader, follower, client: cluster.client() };
}

async function append(cluster: SimulatedCluster, client: Client, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await cluster.clock.run(client.append(Buffer.alloc(1000, i)));
}

/** The committed bytes of a node, page by page. */
function bytesOf(cluster: SimulatedCluster, node: SimulatedNode): Promise<Buffer> {
  return cluster.clock.run(readAll(node));
}

/** Corrupts a batch before the newest checkpoint, which a start does not read. */
async function corrupt(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  await cluster.clock.run(node.stop());
  await cluster.clock.run(node.start());
  await cluster.settled();
  await cluster.clock.pass(linkedMs);
  node.disk.flipBit(firstSegment, fileHeaderBytes + 1500);
}

async function restarted(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  node.crash();
  await cluster.clock.run(node.start());
}

/** Returns the log that all nodes agree on. */
async function agreed(cluster: SimulatedCluster): Promise<Buffer> {
  await cluster.settled();
  const [first, ...others] = await Promise.all(cluster.nodes.map((node) => bytesOf(cluster, node)));
  if (first === undefined) throw new Error('there are nodes');
  if (!others.every((other) => other.equals(first))) throw new Error('the logs differ');
  return first;
}

/** All nodes agree on a log that begins with `before`. */
async function agreedOn(t: Test, cluster: SimulatedCluster, before: Buffer): Promise<void> {
  const after = await agreed(cluster);
  t.same(after.subarray(0, before.length), before, 'the log from before is intact');
}

/** A copy of the node's directory, made while it is down. */
async function backup(cluster: SimulatedCluster, node: SimulatedNode): Promise<DiskSnapshot> {
  node.crash();
  const copy = node.disk.snapshot();
  await cluster.clock.run(node.start());
  return copy;
}

/** Waits until the node has joined as a new incarnation. */
async function rejoined(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  await cluster.until('its new incarnation', async () => {
    if (node.reachable === undefined) return false;
    const { incarnation, admitted } = await node.status();
    return admitted && incarnation !== firstIncarnation;
  });
}

t.test('a read of a corrupt batch repairs it and returns the right bytes', async (t) => {
  const { cluster, follower, client } = await started();
  await append(cluster, client, 5);
  const before = await agreed(cluster);
  await corrupt(cluster, follower);
  t.same(await bytesOf(cluster, follower), before);
  t.match((await follower.status()).repairs, { ranges: 1 });
  t.equal(follower.failure, null, 'the node keeps running');
  await restarted(cluster, follower);
  t.same(await bytesOf(cluster, follower), before, 'the repair is on its disk');
  t.match((await follower.status()).repairs, { ranges: 0 });
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a batch that cannot be repaired now fails its read, and is repaired later', async (t) => {
  const { cluster, follower, client } = await started();
  await append(cluster, client, 5);
  const before = await agreed(cluster);
  await corrupt(cluster, follower);
  cluster.peers.isolate(
    follower.id,
    cluster.nodes.map(({ id }) => id),
  );
  await t.rejects(bytesOf(cluster, follower), { code: 'UNAVAILABLE' });
  t.equal(follower.failure, null, 'the node keeps running');
  cluster.peers.heal();
  await cluster.settled();
  await cluster.clock.pass(linkedMs);
  t.same(await bytesOf(cluster, follower), before);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('the scrubber finds, repairs and logs corruption that nobody reads', async (t) => {
  const lines: [object, string][] = [];
  const logger = { ...quiet, warn: (fields: object, text = '') => void lines.push([fields, text]) };
  const { cluster, follower, client } = await started({ scrubIntervalMs: 10_000, logger });
  await append(cluster, client, 5);
  const before = await agreed(cluster);
  follower.disk.flipBit(firstSegment, fileHeaderBytes + 1500);
  await cluster.clock.pass(15_000);
  const { ranges, bytes } = (await follower.status()).repairs;
  t.equal(ranges, 1);
  t.same(lines.at(-1), [{ baseOffset: 0, ranges, bytes }, 'repaired the log from other nodes']);
  await restarted(cluster, follower);
  t.same(await agreed(cluster), before);
  t.equal((await follower.status()).incarnation, firstIncarnation);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a node repairs a corrupt log before it joins', async (t) => {
  const { cluster, follower, client } = await started();
  await append(cluster, client, 5);
  const before = await agreed(cluster);
  follower.crash();
  for (const at of [1500, 3200]) follower.disk.flipBit(firstSegment, fileHeaderBytes + at);
  await cluster.clock.run(follower.start());
  await agreedOn(t, cluster, before);
  t.equal((await follower.status()).incarnation, firstIncarnation);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('three nodes with corruption at different places repair each other', async (t) => {
  const { cluster, client } = await started();
  await append(cluster, client, 6);
  const before = await agreed(cluster);
  for (const node of cluster.nodes) node.crash();
  for (const [i, { disk }] of cluster.nodes.entries()) {
    disk.flipBit(firstSegment, fileHeaderBytes + 1500 + 1200 * i);
  }
  await cluster.clock.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await agreedOn(t, cluster, before);
  for (const node of cluster.nodes) {
    t.equal((await node.status()).incarnation, firstIncarnation, `${node.id} kept its promises`);
  }
  await cluster.clock.run(client.close());
  await cluster.close();
});

/** Both copies of a file that is kept twice. */
function corruptBothCopies({ disk }: SimulatedNode, fileName: 'hard-state' | 'identity'): void {
  for (const at of [40, 4096 + 40]) disk.flipBit(`${directory}/${fileName}`, at);
}

/** Corrupts the last header, which nothing follows and which is no torn write. */
function loseEnd({ disk }: SimulatedNode): void {
  disk.flipBit(firstSegment, disk.contentOf(firstSegment).lastIndexOf('LLog') + headerBytes - 4);
}

const losses: Record<string, (node: SimulatedNode) => void> = {
  'its directory': ({ disk }) => disk.wipe(),
  'the end of its log': loseEnd,
  'its term and vote': (node) => corruptBothCopies(node, 'hard-state'),
  'its identity': (node) => corruptBothCopies(node, 'identity'),
};

for (const [what, lose] of Object.entries(losses)) {
  t.test(`a node that has lost ${what} rejoins as a new incarnation`, async (t) => {
    const { cluster, follower, leader, client } = await started();
    await append(cluster, client, 5);
    const before = await agreed(cluster);
    follower.crash();
    lose(follower);
    await append(cluster, client, 2);
    await cluster.clock.run(follower.start());
    await cluster.until('its admission', async () => (await follower.status()).admitted);
    await agreedOn(t, cluster, before);
    const { incarnation } = await follower.status();
    t.not(incarnation, firstIncarnation);
    // Its vote counts again: without the leader, the other two elect one of them.
    leader.crash();
    await cluster.leader(cluster.others(leader));
    await append(cluster, client, 1);
    await cluster.clock.run(leader.start());
    await restarted(cluster, follower);
    await agreed(cluster);
    t.equal((await follower.status()).incarnation, incarnation, 'once');
    await cluster.clock.run(client.close());
    await cluster.close();
  });
}

t.test('a node with an older copy of its directory rejoins as a new incarnation', async (t) => {
  const { cluster, follower, client } = await started();
  await append(cluster, client, 2);
  await cluster.settled();
  const older = await backup(cluster, follower);
  await append(cluster, client, 4);
  const before = await agreed(cluster);
  follower.crash();
  follower.disk.restore(older);
  await cluster.clock.run(follower.start());
  await rejoined(cluster, follower);
  await agreedOn(t, cluster, before);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a node with an older and corrupt copy of its directory rejoins too', async (t) => {
  const { cluster, leader, follower, client } = await started();
  await append(cluster, client, 2);
  await cluster.settled();
  const older = await backup(cluster, follower);
  // The term rises, and the follower tells it to the nodes that keep running.
  leader.crash();
  await cluster.leader(cluster.others(leader));
  await cluster.clock.run(leader.start());
  await append(cluster, client, 2);
  const before = await agreed(cluster);
  follower.crash();
  follower.disk.restore(older);
  loseEnd(follower);
  void follower.start();
  await rejoined(cluster, follower);
  await agreedOn(t, cluster, before);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a majority that has lost its directories elects no leader', async (t) => {
  const { cluster, leader, client } = await started();
  await append(cluster, client, 5);
  await cluster.settled();
  const wiped = cluster.others(leader);
  for (const node of wiped) {
    node.crash();
    node.disk.wipe();
  }
  await cluster.clock.run(Promise.all(wiped.map((node) => node.start())));
  await cluster.clock.pass(20_000);
  const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
  t.ok(statuses.every(({ role }) => role !== 'leader'));
  t.same(
    wiped.map((node) => statuses[cluster.nodes.indexOf(node)]?.admitted),
    [false, false],
  );
  await cluster.clock.run(client.close());
  await cluster.close();
});
