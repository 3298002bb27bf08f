/** A single node that starts on an empty disk, while its archive holds the data that it had. */
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { restoreArchive } from '../../../server/offline/archive-restore.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { ArchivedCluster, archiving, url } from './archived-cluster.js';

/** The simulator bootstraps a cluster only once, so the empty node is a new simulation with the same objects. */
function loseDisk(previous: ArchivedCluster, seed: number): ArchivedCluster {
  const site = new ArchivedCluster({ size: 1, seed });
  for (const [name, bytes] of previous.store.objects) site.store.objects.set(name, bytes);
  return site;
}

async function afterDiskLoss() {
  const commands: string[] = [];
  const warn = (fields: { command?: string }, message: string) => {
    if (message.includes('an earlier one with the same name')) commands.push(fields.command ?? '');
  };
  const options = { ...archiving, logger: { ...quiet, warn } };
  const lost = await ArchivedCluster.start(options, { size: 1, seed: 1 });
  await lost.append(2);
  return { lost, site: loseDisk(lost, 2), options, commands };
}

t.test('it warns once, and the lineage in the warning restores the data', async (t) => {
  const { lost, site, options, commands } = await afterDiskLoss();
  t.same(commands, [], 'an empty archive causes no warning');
  await site.restart(options);
  t.same(await site.read(), []);
  t.has(await site.status(), { lagBytes: 0 }, 'the new cluster is archived too');
  await site.restart(options);
  const lineage = Number(/--lineage (\d+)/.exec(commands.join())?.[1]);
  t.same(commands.splice(0), [
    `loglog restore ${url} --all --lineage ${lineage} --data DIRECTORY --id n1 --cluster-name ${clusterName}`,
  ]);

  const restored = loseDisk(site, 3);
  const { clock, random } = restored.cluster;
  const environment = { disk: restored.cluster.node('n1').disk, clock, random };
  const target = { id: 'n1', clusterName, lineage };
  await restored.run(restoreArchive(environment, restored.store, directory, target));
  await restored.restart(options);
  t.same(await restored.read(), lost.offsets);
  await restored.restart({ ...options, archive: 'off' });
  await restored.restart(options);
  t.same(commands, [], 'the restored cluster does not warn of the empty one');
});

t.test('after a second loss, it leaves the choice of the lineage to the operator', async (t) => {
  const { site, options, commands } = await afterDiskLoss();
  await site.restart(options);
  await loseDisk(site, 3).restart(options);
  t.match(commands[1], '--all --data');
});

t.test('a cluster with another name shares the location without a warning', async (t) => {
  const { site, options, commands } = await afterDiskLoss();
  await site.restart({ ...options, clusterName: 'other' });
  t.has(await site.status(), { lagBytes: 0 });
  t.same(commands, []);
});

t.test('it starts and appends while the store hangs, and warns afterwards', async (t) => {
  const { site, options, commands } = await afterDiskLoss();
  site.store.faults = { hang: 1 };
  await site.restart(options);
  await site.run(site.cluster.client('writer').append('new', { timeoutMs: 1000 }));
  site.store.faults = {};
  await site.pass(60_000);
  t.equal(commands.length, 1);
});

t.test('a damaged manifest of another cluster does not prevent archiving', async (t) => {
  const { site, options, commands } = await afterDiskLoss();
  site.store.objects.set(`${'0'.repeat(64)}/1/backup`, Buffer.from('damaged'));
  await site.restart(options);
  t.has(await site.status(), { lagBytes: 0 });
  t.equal(commands.length, 1);
});
