import t from 'tap';
import {
  newReplicaDirectory,
  replicaDirectory,
  replicasIn,
  saveLabel,
} from '../../../server/identity/replica-label.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { recoverNode } from '../../support/one-log.js';
import { runningSource } from '../../../cli/commands/backup/running-source.js';
import { runBackup } from '../../../server/offline/backup-run.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { resetNode } from '../../../server/offline/set-aside.js';
import { offlineEnvironment, startAlone } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { collect, textsOf } from '../../client/helpers.js';
import { LogsCluster } from './logs-cluster.js';

async function backUp(site: LogsCluster): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  const place = { host: 'test', type: 'cluster', location: 'cluster' } as const;
  const source = await site.run(runningSource(site.cluster.client(), place));
  const environment = offlineEnvironment(site.cluster, disk);
  await site.run(runBackup(environment, source, '/backup', 'default', { async onCopied() {} }));
  return disk;
}

/** Restores the default log on n1. The other nodes rejoin it, and keep only `logs/`. */
async function restoreDefaultLog(site: LogsCluster, backup: MemoryDisk) {
  const { cluster } = site;
  await cluster.close();
  cluster.node('n1').disk = backup;
  const request = { source: '/backup', data: directory, id: 'n1', clusterName };
  await site.run(
    restoreAll(offlineEnvironment(cluster, backup), { ...request, keepsNamedLogs: true }),
  );
  await startAlone(cluster, cluster.node('n1'));
  for (const node of cluster.nodes.slice(1)) {
    if (node.disk.files().length > 0) await site.run(resetNode(node.disk, directory));
    node.joins = true;
    await site.start(node.id);
    await site.add(node);
  }
  await site.pass(10_000);
}

t.test('a log that has lost every replica does not restart empty', async (t) => {
  const site = await LogsCluster.start(4);
  await site.create('a', ['n4']);
  await site.create('b');
  await site.append('a', 'entry');
  site.crash('n4');
  site.cluster.node('n4').disk.wipe();
  await site.start('n4');
  await t.rejects(site.append('a', 'second'), { code: 'DEADLINE' });
  t.match((await site.info('a')).replicas, [{ problem: /restore the log/ }]);
  await t.resolves(site.append('b', 'unaffected'));
});

t.test('a restored catalogue deletes no replica that it does not know', async (t) => {
  const site = await LogsCluster.start(3);
  await site.create('moved', ['n2']);
  const backup = await backUp(site);
  await site.move('moved', ['n3']);
  const retention = { retainBytes: 2 ** 30 };
  const { key } = await site.run(site.admin.logs.create('later', { nodes: ['n3'], retention }));
  await site.append('moved', 'one');
  await site.append('later', 'two');
  await restoreDefaultLog(site, backup);
  t.strictSame(await site.read('moved'), ['one']);
  t.strictSame(site.storedOn((await site.info('moved')).key), ['n3']);
  t.strictSame((await site.list()).unregistered, [{ name: 'later', key, node: 'n3' }]);
  await t.rejects(site.create('later'), /loglog logs adopt later/);
  t.match(await site.change({ type: 'adopt', key }), { replicaCount: 1, retention });
  t.strictSame(await site.read('later'), ['two']);
});

t.test(
  'a restored catalogue brings back neither an earlier retention nor a deleted log',
  async (t) => {
    const site = await LogsCluster.start(3);
    const { logs } = site.admin;
    await site.run(logs.create('kept', { nodes: ['n2'], retention: { retainBytes: 65_536 } }));
    await site.create('deleted', ['n3']);
    const backup = await backUp(site);
    const retention = { retainBytes: 2 ** 30 };
    await site.run(logs.retain('kept', retention));
    await site.run(logs.delete('deleted'));
    await site.append('kept', ...Array.from({ length: 20 }, () => 'x'.repeat(20_000)));
    await restoreDefaultLog(site, backup);
    t.equal((await site.read('kept')).length, 20);
    t.strictSame((await site.info('kept')).retention, retention);
    t.equal((await site.info('deleted')).leader, undefined);
  },
);

t.test('a catalogue from the middle of a creation does not create the log again', async (t) => {
  const site = await LogsCluster.start(4);
  await site.run(site.admin.changeMembers({ type: 'finalize' }));
  await site.change({ type: 'create', name: 'a', nodes: ['n4'] });
  site.crash('n4');
  const backup = await backUp(site);
  await site.start('n4');
  await site.create('a', ['n4']);
  await site.append('a', 'entry');
  await site.move('a', ['n3']);
  const n3 = site.cluster.node('n3');
  const complete = n3.disk.snapshot();
  site.crash('n3');
  n3.disk.wipe();
  await restoreDefaultLog(site, backup);
  await t.rejects(site.create('a'), { code: 'DEADLINE' }, 'while the replica is missing');
  site.crash('n3');
  n3.disk.restore(complete);
  await restoreDefaultLog(site, await backUp(site));
  t.strictSame(await site.read('a'), ['entry']);
});

t.test('a copy that another catalogue has registered is not served', async (t) => {
  const site = await LogsCluster.start(3);
  const old = await site.create('a');
  await site.append('a', 'before');
  await site.pass(500);
  site.crash('n1');
  const { clock, random } = site.cluster;
  const { disk } = site.cluster.node('n1');
  const { record } =
    (await replicasIn(disk, directory)).find(({ key }) => key === old.key)?.label ?? {};
  const { key, directory: copy } = newReplicaDirectory(directory, random);
  await disk.rename(replicaDirectory(directory, old.key).directory, copy);
  await site.run(recoverNode({ disk, clock, random }, copy, 'n1', clusterName));
  const { lineage = 0 } = (await loadIdentity(disk, copy)) ?? {};
  if (!record?.identity) throw new Error('the replica has no label');
  const adopted = { ...record, key, epoch: 1, identity: { ...record.identity, lineage } };
  await saveLabel(disk, copy, { name: 'a', record: adopted });
  await site.append('a', 'after');
  await site.start('n1');
  await site.pass(10_000);
  const entries = await site.use('a', (log) => collect(log.read({ node: 'n1' })));
  t.strictSame(textsOf(entries), ['before', 'after']);
  t.strictSame((await site.list()).unregistered, [{ name: 'a', key, node: 'n1' }]);
});

t.test('a recovered log replaces its old lineage, whose files are kept', async (t) => {
  const site = await LogsCluster.start(5);
  const old = await site.create('a', ['n3', 'n4', 'n5']);
  await site.append('a', 'kept');
  await site.pass(500);
  site.crash('n3');
  await site.append('a', 'given up');
  site.crash('n4', 'n5');
  const { clock, random } = site.cluster;
  const { disk } = site.cluster.node('n3');
  const { key, directory: renamed } = newReplicaDirectory(directory, random);
  await disk.rename(replicaDirectory(directory, old.key).directory, renamed);
  await saveLabel(disk, renamed, { name: 'a' });
  await site.run(recoverNode({ disk, clock, random }, renamed, 'n3', clusterName));
  await site.start('n3');
  await t.rejects(site.append('a', 'too early'), { code: 'DEADLINE' });
  await t.rejects(site.change({ type: 'adopt', key }), /log a exists/);
  await site.change({ type: 'adopt', key, replaces: old.key });
  await site.start('n4', 'n5');
  await site.pass(8000);
  await site.append('a', 'new');
  t.strictSame(await site.read('a'), ['kept', 'new']);
  t.strictSame(site.storedOn(key), ['n1', 'n2', 'n3']);
  t.strictSame(site.storedOn(old.key), ['n4', 'n5']);
});

for (const file of ['label', 'identity', 'hard-state']) {
  t.test(`the first replica of a log recovers from a corrupt ${file}`, async (t) => {
    const site = await LogsCluster.start(3);
    const { key } = await site.create('a');
    await site.append('a', 'one');
    site.crash('n1');
    site.cluster.node('n1').disk.zeroSectors(`${directory}/logs/${key}/${file}`, 0, 8192);
    await site.start('n1');
    await site.pass(8000);
    site.crash('n2');
    await site.append('a', 'two');
    t.strictSame(await site.read('a'), ['one', 'two']);
  });
}

t.test('corruption that cannot be repaired stops only that replica', async (t) => {
  const site = await LogsCluster.start(1);
  const { key } = await site.create('a');
  await site.create('b');
  await site.append('a', 'damaged entry', 'x'.repeat(20_000), 'last');
  site.crash('n1');
  const { disk } = site.cluster.node('n1');
  for (const { path } of disk.files().filter((file) => file.path.includes(key))) {
    const position = disk.contentOf(path).indexOf('damaged entry');
    if (position >= 0) disk.flipBit(path, position);
  }
  await site.start('n1');
  await site.append('b', 'entry');
  t.match((await site.info('a')).replicas, [{ running: false, problem: /digest does not match/ }]);
  t.equal(site.cluster.node('n1').failure, null);
});
