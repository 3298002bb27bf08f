/** Nodes repair each other's logs whoever founded the cluster, and whoever has left it. */
import t from 'tap';
import type { MemberChange } from '../../../server/raft/types.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { readAll } from '../../simulation/cluster/read-all.js';

const firstSegment = `${directory}/log/${'0'.repeat(16)}.segment`;
const fileHeaderBytes = 4096;
const startMsMax = 60_000;

const node = { electionTimeoutMs: 200 };

async function changeVoters(
  cluster: SimulatedCluster,
  voters: readonly SimulatedNode[],
): Promise<void> {
  const client = cluster.client('operator');
  const added = voters.filter(({ joins }) => joins);
  const changes: MemberChange[] = [
    ...added.map(({ id, peerAddress }) => ({ type: 'add', id, address: peerAddress }) as const),
    { type: 'voters', voters: voters.map(({ id }) => id) },
  ];
  for (const change of changes) await cluster.clock.run(client.changeMembers(change));
}

async function append(cluster: SimulatedCluster): Promise<void> {
  const client = cluster.client();
  for (let i = 0; i < 5; i += 1) await cluster.clock.run(client.append(Buffer.alloc(1000, i)));
}

/** Whether the node comes back with the same log as another one. */
async function isRepaired(
  cluster: SimulatedCluster,
  [corrupt, other]: readonly SimulatedNode[],
  offset: number,
): Promise<boolean> {
  if (corrupt === undefined || other === undefined) throw new Error('there are more nodes');
  const { clock } = cluster;
  corrupt.crash();
  corrupt.disk.flipBit(firstSegment, fileHeaderBytes + offset);
  await clock.run(Promise.race([corrupt.start(), cluster.sleep(startMsMax)]));
  if (corrupt.reachable === undefined) return false;
  await cluster.settled([corrupt, other]);
  return (await clock.run(readAll(corrupt))).equals(await clock.run(readAll(other)));
}

t.test('a corrupt log is repaired after all founders have left', async (t) => {
  const cluster = await SimulatedCluster.start({ spares: 3, node });
  const joining = cluster.nodes.filter(({ joins }) => joins);
  await append(cluster);
  await changeVoters(cluster, joining);
  for (const founder of cluster.founders) founder.crash();
  await cluster.settled(joining);
  // Before the first membership batch: this disk only tells who founded the cluster.
  t.ok(await isRepaired(cluster, joining, 150));
  await cluster.close();
});

t.test('a corrupt log is repaired if the cluster began with one node', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, spares: 2, node });
  await changeVoters(cluster, cluster.nodes);
  const { endOffset } = await cluster.node('n1').status();
  await append(cluster);
  await cluster.settled();
  t.ok(await isRepaired(cluster, cluster.nodes, endOffset + 150));
  await cluster.close();
});
