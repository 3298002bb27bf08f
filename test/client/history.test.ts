/** Readers and long-lived clients across a restore. */
import t from 'tap';
import { backUp, recover, restore, startAlone } from '../../testing/disaster-recovery.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { collect, numbered, textsOf } from './helpers.js';

/** Ten entries, of which the backup has five. */
async function backedUp() {
  const cluster = await SimulatedCluster.start();
  const { clock } = cluster;
  const client = cluster.client();
  const append = async (count: number) => {
    for (const text of numbered(count)) await clock.run(client.append(text));
  };
  await append(5);
  const backup = await backUp(cluster, await cluster.leader());
  await append(5);
  const saved = await clock.run(client.end());
  const restoreNow = async () => {
    const [node] = cluster.others(await cluster.leader());
    await restore(cluster, node, backup);
    await startAlone(cluster, node);
  };
  return { cluster, clock, client, append, saved, restoreNow };
}

t.test('following from an offset beyond the end fails instead of skipping entries', async (t) => {
  const { clock, client, saved, restoreNow } = await backedUp();
  await restoreNow();
  const read = collect(client.read({ from: saved.end, follow: true }));
  await t.rejects(clock.run(read), { code: 'OFFSET_BEYOND_END', message: /restored/ });
});

t.test('a saved lineage detects a restore, however far the log has grown since', async (t) => {
  const { clock, client, append, saved, restoreNow } = await backedUp();
  const resume = (follow: boolean) =>
    clock.run(collect(client.read({ from: saved.end, lineage: saved.lineage, follow })));
  t.same(await resume(false), []);
  await restoreNow();
  for (const count of [0, 20]) {
    await append(count);
    for (const follow of [false, true])
      await t.rejects(resume(follow), { code: 'HISTORY_CHANGED' });
  }
});

t.test('a running reader fails if entries that it has read were lost', async (t) => {
  const { cluster, clock, append, restoreNow } = await backedUp();
  const read = collect(cluster.client('reader').read({ follow: true }));
  const rejected = t.rejects(read, { code: 'HISTORY_CHANGED' });
  await clock.pass(1000);
  for (const { address } of cluster.nodes) cluster.clients.cut('reader', address);
  await restoreNow();
  await append(20);
  cluster.clients.heal();
  await clock.run(rejected);
});

t.test('a running reader continues after a recovery that lost nothing', async (t) => {
  const { cluster, clock, client } = await backedUp();
  const read = collect(client.read({ follow: true, limit: 11 }));
  await clock.pass(1000);
  await recover(cluster, cluster.node('n2'));
  await startAlone(cluster, cluster.node('n2'));
  await clock.run(client.append('after'));
  t.same(textsOf(await clock.run(read)), [...numbered(5), ...numbered(5), 'after']);
});

t.test('a client finds the restored leader although its term is lower', async (t) => {
  const { clock, client, append, restoreNow } = await backedUp();
  for (let i = 0; i < 5; i += 1) await clock.run(client.transfer());
  await append(1);
  await restoreNow();
  await append(1);
  t.equal((await clock.run(client.status())).nodes.length, 1);
});
