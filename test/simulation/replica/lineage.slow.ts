import t from 'tap';
import { recoverNode } from '../../support/one-log.js';
import { HardState } from '../../../server/identity/hard-state.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { collect, numbered, textsOf } from '../../client/helpers.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { clusterName, directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { systemClock } from '../../../common/system.js';

/** A cluster that has stopped, with 50 entries. */
async function stopped(): Promise<{ cluster: SimulatedCluster; node: SimulatedNode }> {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client();
  for (const text of numbered(50)) await cluster.clock.run(client.append(text));
  await cluster.settled();
  await cluster.clock.run(client.close());
  for (const node of cluster.nodes) node.crash();
  return { cluster, node: cluster.node('n1') };
}

function recover(disk: MemoryDisk, id = 'n1', lostCluster = clusterName, seed = 1) {
  const environment = { disk, clock: systemClock, random: seededRandom(seed) };
  return recoverNode(environment, directory, id, lostCluster);
}

t.test('a recovered node leads alone, with all its entries, and takes new ones', async (t) => {
  const { cluster, node } = await stopped();
  const { clock } = cluster;
  const before = await verifyDirectory(node.disk, directory);
  const recovered = await recover(node.disk);
  t.equal(recovered.endOffset, before.endOffset);
  t.equal(recovered.clusterId, before.clusterId);
  await clock.run(node.start({ peers: { n1: 'n1:1' } }));
  await cluster.until('the node to lead', async () => (await node.status()).role === 'leader');
  const client = cluster.client();
  await clock.run(client.append('after'));
  const texts = textsOf(await clock.run(collect(client.read())));
  t.strictSame(texts, [...numbered(50), 'after']);
  await cluster.close();
});

t.test('another node or cluster is rejected, and nothing is changed', async (t) => {
  const { node } = await stopped();
  const { writes } = node.disk;
  await t.rejects(recover(node.disk, 'n2'), { code: 'WRONG_NODE' });
  await t.rejects(recover(node.disk, 'n1', 'other'), { code: 'WRONG_CLUSTER' });
  t.equal(node.disk.writes, writes);
});

t.test(
  'a power cut leaves the old node, or one that does not start until it is recovered',
  async (t) => {
    const { node } = await stopped();
    const { lineage, endOffset } = await verifyDirectory(node.disk, directory);
    let admitted = 0;
    const crashes = await atEveryCrash(
      async () => node.disk.crash(),
      async (disk) => void (await recover(disk)),
      async (disk) => {
        const identity = await loadIdentity(disk, directory);
        const report = await verifyDirectory(disk, directory);
        t.ok(report.endOffset >= endOffset && report.ok);
        const hardState = await HardState.peek(disk, directory);
        const votes = hardState.admitted === identity?.incarnation;
        const isOld = identity?.lineage === lineage;
        // Of the old lineage, the log must not say that the node is alone.
        if (isOld) t.ok(votes && report.endOffset === endOffset);
        else if (votes) {
          admitted += 1;
          t.ok(report.endOffset > endOffset);
        }
        if (!votes) {
          const cluster = new SimulatedCluster({ size: 1 });
          cluster.node('n1').disk = disk;
          await t.rejects(
            cluster.clock.run(cluster.node('n1').start()),
            /run 'loglog recover' again/,
          );
        }
        if (!votes) t.ok((await recover(disk, 'n1', clusterName, 2)).endOffset >= endOffset);
      },
    );
    t.ok(crashes > 10 && admitted > 0);
  },
);
