/** The archive of a cluster that evicts superseded entries without a retention setting. */
import t from 'tap';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { verifyNamedLog } from '../../../server/offline/verify-logs.js';
import { enableTiering } from '../../../streams/tiering/enable.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { Site } from '../../server/archive/reclaiming-site.js';

const archive = 's3://bucket/streams';
const node = { archive, archiveIntervalMs: 1000 };

async function restored(site: Site, timeMs?: number): Promise<Site> {
  const disk = new MemoryDisk();
  const options = { id: 'n1', clusterName, ...(timeMs !== undefined && { until: { timeMs } }) };
  const request = { ...options, source: archive, data: directory };
  await site.run(restoreAll(offlineEnvironment(site.cluster, disk), request));
  return Site.from(disk, site);
}

for (const isTiered of [false, true]) {
  t.test(`every point in time is restored, ${isTiered ? 'with' : 'without'} tiering`, async (t) => {
    const site = await Site.start({ node });
    if (isTiered) await site.run(enableTiering(site.admin));
    const points: { timeMs: number; contents: Record<string, string> }[] = [];
    for (let round = 0; round < 4; round += 1) {
      await site.run(site.create(`s${round}`, `round ${round} `.repeat(1000)));
      if (round > 1) await site.run(site.delete(`s${round - 2}`));
      await site.run(site.churn(15));
      await site.pass(5000);
      points.push({ timeMs: site.cluster.clock.wallMs(), contents: await site.contents() });
      await site.pass(5000);
    }
    await site.pass(40_000);
    t.ok((await site.end()) > 6e6);
    t.ok((await site.localBytes()) < 200_000, 'the disk follows the live data');
    const environment = offlineEnvironment(site.cluster, new MemoryDisk());
    t.equal((await site.run(verifyNamedLog(environment, archive, '_machines'))).error, undefined);
    for (const { timeMs, contents } of points)
      t.same(await (await restored(site, timeMs)).contents(), contents);
  });
}

t.test('an outage of the archive holds reclaiming back until it ends', async (t) => {
  const site = await Site.start({ node, size: 3 });
  const bucket = site.cluster.objectStore(`${archive}/logs/_machines`);
  await site.run(site.create('before', 'one'));
  await site.pass(3000);
  bucket.faults = { outage: 1 };
  await site.run(site.create('during', 'two'));
  await site.run(site.churn(30));
  await site.pass(40_000);
  t.equal(await site.localBytes(), await site.end());
  bucket.faults = {};
  await site.pass(60_000);
  t.ok((await site.localBytes()) < 200_000);
  t.same(await (await restored(site)).contents(), { before: 'one', during: 'two' });
});
