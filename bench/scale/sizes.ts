/** Three, five and seven nodes: what appends cost, and what the leader sends to the others. */
import { join } from 'node:path';
import type { ReachableNode } from '../../index.js';
import type { Row, ScaleOptions } from './row.js';
import { ScaleCluster } from './scale-cluster.js';
import { appendRate, ratiosToFirst } from './turns.js';

export async function measureSizes(options: ScaleOptions): Promise<Row[]> {
  const { directory, counts } = options;
  const sizes: { cluster: ScaleCluster; leader: ReachableNode }[] = [];
  const clusters: ScaleCluster[] = [];
  try {
    for (const count of counts)
      clusters.push(await ScaleCluster.start(join(directory, `${count}`), count));
    for (const cluster of clusters) sizes.push({ cluster, leader: await leaderOf(cluster) });
    const clients = clusters.map(({ client }) => client);
    const ratios = await ratiosToFirst(clients, options, appendRate(16 * 1024, 64));
    const shares = await Promise.all(
      sizes.map(({ cluster, leader }) => sentShare(cluster, leader)),
    );
    const [first, ...others] = counts;
    return [
      [`16 KiB, concurrency 64: ${others.join(' / ')} nodes ÷ ${first} nodes`, ratios],
      [
        `leader-to-peer traffic on ${counts.join(' / ')} nodes, as a share of appended bytes`,
        shares.map((share) => `${(100 * share).toFixed(1)} %`).join(' / '),
      ],
    ];
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

/** What the leader has sent to its peers since `before`, divided by what was appended. */
async function sentShare(cluster: ScaleCluster, before: ReachableNode): Promise<number> {
  const after = await leaderOf(cluster);
  if (after.id !== before.id) throw new Error('the leader has changed; measure again');
  return (after.peerBytesSent - before.peerBytesSent) / (after.commitOffset - before.commitOffset);
}

async function leaderOf(cluster: ScaleCluster): Promise<ReachableNode> {
  const leader = (await cluster.status()).find(({ role }) => role === 'leader');
  if (leader === undefined) throw new Error('the cluster has no leader');
  return leader;
}
