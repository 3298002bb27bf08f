/**
 * What 0.12.0 itself does around the migration: it can return until its data has moved, and refuses everything afterward.
 * Stored data cannot show that, so this file builds the release. The first test needs it only to move a stored archive.
 */
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { connect, open } from '../../index.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { allLogs } from './archived-shop.js';
import { buildRelease, current, loglog } from './releases.js';
import { patient } from './shop.js';
import { unpackFixture } from './stored-cluster-fixtures.js';
import type { Mixed } from './stored-cluster-mixed.js';
import { checkApplication, checkMixedRestore, planMixed } from './stored-cluster-mixed.js';
import { counter, embedded, untilMoved, write } from './stored-migration.js';

const previous = await buildRelease(t, '0.12.0');
const names = ['--id=n1', '--cluster-name=loglog'];

t.test('three nodes upgrade with one voter down, and their new archive is restored', async (t) => {
  const [directory, stored]: [string, Mixed] = await unpackFixture(t, '0.12.0-mixed-3-nodes');
  const cluster = await planMixed(t, directory, stored);
  // The stored logs name an archive that is gone. They move to the unpacked one only while every member runs.
  await cluster.start(previous.program);
  {
    await using client = await previous.library.connect(cluster.addresses, patient);
    for (const log of await allLogs(client)) await untilArchived(log);
  }
  await cluster.killNodes(cluster.ids);
  await Promise.all(['n1', 'n2'].map((id) => cluster.restart(id, current.program)));
  await checkApplication(t, cluster, stored, join(directory, 'stores'));
  await cluster.restart('n3', current.program);
  await using client = await connect(cluster.addresses, patient);
  await untilMoved(client, 'machine/streams');
  await untilMoved(client.log('ledger'), 'machine/balances');
  await cluster.settled(client.log('_machines'));
  await loglog(current, 'backup', join(directory, 'backup'), '--cluster', cluster.addresses.join());
  for (const log of await allLogs(client)) await untilArchived(log);
  await cluster.killNodes(cluster.ids);
  await loglog(current, 'verify', cluster.nodes[2]?.directory ?? '');

  for (const source of ['backup', 'archive'] as const) {
    const upgraded = { ...structuredClone(stored), isBilled: true };
    await t.test(`the continued ${source}`, (t) =>
      checkMixedRestore(t, directory, upgraded, source),
    );
  }
});

t.test('a machine of 0.12.0 stops, and submits nothing to the old log', async (t) => {
  const cluster = await ProcessCluster.plan(t, 1);
  await cluster.start(previous.program);
  await using older = await previous.library.connect(cluster.addresses, patient);
  await using machine = await previous.library.Machine.open(older, counter);
  // Without an entry before them, the old records are reclaimed, and the machine may find a trimmed log instead.
  await older.append('entry');
  await machine.submit('1');
  const stopped = once(machine, 'stopped');
  await cluster.stop();
  await cluster.start();
  const [reason] = (await stopped) as [Error];
  t.match(reason.message, /upgrade|later version|newer/);
  await t.rejects(machine.submit('10'));
  await t.rejects(machine.barrier());
  await t.rejects(previous.library.Machine.open(older, counter), 'nor does it open again');

  await using client = await connect(cluster.addresses, patient);
  await using moved = await current.library.Machine.open(client, counter);
  t.equal(await moved.submit('1'), 2);
  await untilMoved(client, 'machine/counter');
  await t.rejects(previous.library.Machine.open(older, counter), 'not even after the move');
  await t.rejects(older.cursor('machine/counter').save(0), /upgrade this program/);
});

t.test('0.12.0 reads a directory and its backups until the machines have moved', async (t) => {
  const root = join((await unpackFixture(t, '0.12.0-migration'))[0], 'backed-up');
  const [directory, backup] = [join(root, 'data'), join(root, 'backup')];
  const backUp = (into: string) => loglog(current, 'backup', into, '--data', directory);
  await backUp(backup);
  await backUp(join(root, 'fresh'));
  await loglog(current, 'verify', directory);
  await loglog(previous, 'restore', join(root, 'fresh'), '--data', join(root, 'back'));
  for (const name of ['back', 'data']) {
    await using app = await previous.library.open({ ...embedded, directory: join(root, name) });
    t.equal((await app.keys.get('latest'))?.value, 'first', name);
    await app.keys.set('latest', 'second');
  }

  {
    await using app = await open({ ...embedded, directory });
    t.equal((await app.keys.get('latest'))?.value, 'second');
    await untilMoved(app.client, 'machine/loglog/jobs');
  }
  await backUp(backup);
  await t.rejects(
    loglog(previous, 'restore', backup, '--data', join(root, 'old')),
    /FORMAT_UNKNOWN/,
  );
});

t.test('0.12.0 restores nothing from the copies of a new cluster', async (t) => {
  const root = await temporaryDirectory(t);
  const [directory, archive] = [join(root, 'data'), pathToFileURL(join(root, 'archive')).href];
  const backUp = (name: string) => loglog(current, 'backup', join(root, name), '--data', directory);
  await write(current, { directory, archive, archiveIntervalMs: 1000 }, 'new');
  await backUp('stopped');
  {
    await using _ = await open({ ...embedded, directory });
    await backUp('running');
  }
  for (const source of [archive, join(root, 'stopped'), join(root, 'running')]) {
    const data = await temporaryDirectory(t);
    await t.rejects(
      loglog(previous, 'restore', source, '--data', data, ...names),
      /FORMAT_UNKNOWN/,
    );
    t.same(await readdir(data), []);
  }
});
