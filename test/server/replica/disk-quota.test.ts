/** A cluster whose disks are full can still elect a leader and trim its log. */
import type { Test } from 'tap';
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { DiskQuota } from '../../../server/replica/space/disk-quota.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const diskRoomBytes = 2 ** 20;
const entry = Buffer.alloc(20_000);

async function append({ clock }: SimulatedCluster, client: Client, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await clock.run(client.append(entry, { timeoutMs: 4000 }));
}

async function fillAndTrim(t: Test, cluster: SimulatedCluster): Promise<void> {
  const { clock } = cluster;
  await t.rejects(append(cluster, cluster.client('filler'), 100), {
    message: /RESOURCE_EXHAUSTED.*loglog trim/,
  });
  const leader = await cluster.leader();
  t.match((await leader.status()).stalled, /full/);
  leader.crash();
  await clock.run(leader.start());
  const client = cluster.client();
  const { end } = await clock.run(client.end());
  t.ok((await clock.run(client.trim(end))).firstOffset > 0);
  await append(cluster, client, 10);
  for (const { stalled } of await cluster.settled()) t.equal(stalled, undefined);
  await cluster.close();
}

for (const size of [1, 3]) {
  t.test(`the log fills the disks of ${size} nodes`, async (t) => {
    await fillAndTrim(t, await SimulatedCluster.start({ size, diskRoomBytes }));
  });
}

t.test('the log fills the disks of the followers only', async (t) => {
  const cluster = await SimulatedCluster.start();
  for (const { disk } of cluster.others(await cluster.leader())) disk.roomBytes = diskRoomBytes;
  await cluster.clock.pass(2000);
  await fillAndTrim(t, cluster);
});

t.test('another program takes all free space', async (t) => {
  const cluster = await SimulatedCluster.start();
  await append(cluster, cluster.client('first'), 40);
  await cluster.clock.pass(2000);
  for (const { disk } of cluster.nodes) disk.roomBytes = disk.usedBytes;
  await cluster.clock.pass(2000);
  await fillAndTrim(t, cluster);
});

t.test('retainFreeBytes below the reserved space still frees space', async (t) => {
  const cluster = await SimulatedCluster.start({ diskRoomBytes, node: { retainFreeBytes: 1000 } });
  await t.resolves(append(cluster, cluster.client(), 100));
  await cluster.close();
});

t.test('trimming is not advised if the disk is smaller than a segment', async (t) => {
  const node = { segmentBytesMax: 64 * 2 ** 20 };
  const cluster = await SimulatedCluster.start({ size: 1, diskRoomBytes: 12 * 2 ** 20, node });
  await t.rejects(append(cluster, cluster.client(), 1), {
    message: /add disk space: .* single segment/,
  });
  await cluster.close();
});

t.test(
  'a follower with a full disk installs a base and reports that it has recovered',
  async (t) => {
    const cluster = await SimulatedCluster.start();
    const [full] = cluster.others(await cluster.leader());
    const client = cluster.client();
    await append(cluster, client, 20);
    await cluster.clock.pass(2000);
    full.disk.roomBytes = full.disk.usedBytes;
    await append(cluster, client, 5);
    cluster.peers.isolate(
      full.id,
      cluster.nodes.map(({ id }) => id),
    );
    await append(cluster, client, 10);
    t.match((await full.status()).stalled, 'ENOSPC');
    await cluster.clock.run(client.end().then(({ end }) => client.trim(end)));
    await cluster.clock.pass(5000);
    cluster.peers.heal();
    await cluster.settled();
    await cluster.clock.pass(2000);
    t.equal((await full.status()).stalled, undefined);
    await cluster.close();
  },
);

t.test('among many logs, a fast writer is not refused while the disk has space', async (t) => {
  const options = { size: 1, diskRoomBytes: 16 * 2 ** 20, diskDelayMs: () => 1 };
  const cluster = await SimulatedCluster.start(options);
  t.teardown(() => cluster.close());
  const client = cluster.client();
  for (let i = 0; i < 23; i += 1)
    await cluster.clock.run(client.logs.create(`log-${i}`, { replicaCount: 1 }));
  await cluster.clock.pass(2000);
  const checks = t.capture(DiskQuota.prototype, 'check', Reflect.get(DiskQuota.prototype, 'check'));
  await append(cluster, client, 100);
  const results = checks().map((call) => ('returned' in call ? call.returned : call));
  t.strictSame(new Set(results), new Set([undefined]));
});
