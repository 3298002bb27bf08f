/** What a new node concludes from the objects in its archive. lost-disks.slow.ts has real processes. */
import t from 'tap';
import { checkNoEarlierCluster } from '../../../server/replica/archiving/earlier-clusters.js';
import { clusterName } from '../../../testing/simulated-cluster.js';
import { ArchivedCluster, archiving } from './archived-cluster.js';

async function archived(seed: number): Promise<ArchivedCluster> {
  const site = await ArchivedCluster.start(archiving, { size: 1, seed });
  await site.append(2);
  return site;
}

function check(site: ArchivedCluster, name = clusterName): Promise<void> {
  return site.run(
    checkNoEarlierCluster(site.store, { id: 'n1', clusterName: name, directory: '/d' }),
  );
}

t.test('only a cluster of the same name is refused', async (t) => {
  const site = await archived(1);
  await t.rejects(check(site), { code: 'CONFIG_INVALID', message: /restore \S+ --lineage \d+ / });
  await t.resolves(check(site, 'other'));
});

t.test('of two earlier clusters, the operator chooses the lineage', async (t) => {
  const [site, other] = [await archived(1), await archived(2)];
  for (const [name, bytes] of other.store.objects) site.store.objects.set(name, bytes);
  await t.rejects(check(site), { message: /restore \S+ --data / });
});

t.test('a damaged manifest may be that of this cluster', async (t) => {
  const site = await archived(1);
  site.store.objects.set(`${'0'.repeat(64)}/1/backup`, Buffer.from('damaged'));
  await t.rejects(check(site), { message: /loglog restore/ });
  await t.rejects(check(site, 'other'), {
    code: 'CONFIG_INVALID',
    message: /cannot tell.*new prefix/,
  });
});
