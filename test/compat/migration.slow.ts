/**
 * The move of the machines to logs of their own, on the stored data of 0.12.0, and the copies that span it.
 * migration-old-program.slow.ts has the checks that run 0.12.0 itself.
 */
import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { connect, open } from '../../index.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { Shell } from '../cli/shell.js';
import { collect, textsOf } from '../client/helpers.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { allLogs } from './archived-shop.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import { unpackFixture } from './stored-cluster-fixtures.js';
import { planStoredNodes } from './stored-cluster-nodes.js';
import { openPeople, rowsOf } from './stored-cluster-sqlite.js';
import type { StoredMigration } from './stored-migration.js';
import { counter, embedded, untilMoved, write } from './stored-migration.js';

const lacksSqlite = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);
const names = ['--id=n1', '--cluster-name=loglog'];

/** Returns one deployment of the fixture. */
async function unpacked(
  t: Test,
  name: string,
): Promise<[directory: string, stored: StoredMigration]> {
  const [root, stored] = await unpackFixture(t, '0.12.0-migration');
  return [join(root, name), stored];
}

t.test('a SQLite store is kept while one voter is down', { skip: lacksSqlite }, async (t) => {
  const [directory, { rows }] = await unpacked(t, 'people');
  const cluster = await planStoredNodes(t, directory, 3);
  await Promise.all(['n1', 'n2'].map((id) => cluster.restart(id)));
  await using client = await connect(cluster.addresses, patient);
  const { machine, applied } = await openPeople(current, client, directory);
  await using _ = machine;
  t.equal(JSON.stringify(await rowsOf(machine)), rows);
  t.same(applied, [], 'no command is replayed');
  await cluster.restart('n3');
  await untilMoved(client, 'machine/people');
});

t.test('a machine keeps its state, and leaves the default log', async (t) => {
  const [directory] = await unpacked(t, 'counter');
  const cluster = await planStoredNodes(t, directory, 1);
  await cluster.start();
  await using client = await connect(cluster.addresses, patient);
  await using moved = await current.library.Machine.open(client, counter);
  t.equal(await moved.submit('1'), 2);
  await untilMoved(client, 'machine/counter');
  t.same(textsOf(await collect(client.read())), ['entry']);
});

/** Returns the warnings of the restore, and the entries and the key that it has restored. */
async function restore(source: string, ...flags: string[]) {
  const directory = await temporaryDirectory(t);
  const { status, stderr } = await new Shell().run([
    'restore',
    source,
    '--data',
    directory,
    ...flags,
  ]);
  if (status !== 0) throw new Error(stderr);
  await using app = await open({ ...embedded, directory });
  const latest = (await app.keys.get('latest'))?.value;
  return { stderr, entries: textsOf(await collect(app.client.read())).join(), latest };
}

t.test('an archive is restored to before, during and after the migration', async (t) => {
  const [root, { betweenMs: beforeMs }] = await unpacked(t, 'archived');
  const archive = pathToFileURL(join(root, 'archive')).href;
  const options = { directory: join(root, 'data'), archive, archiveIntervalMs: 1000 };
  // While the new log cannot be uploaded, the default log keeps the machines.
  const machines = join(root, 'archive', 'logs', '_machines');
  await mkdir(join(root, 'archive', 'logs'), { recursive: true });
  await writeFile(machines, '');
  const duringMs = await write(current, options, 'during', async (client) => {
    // No cut is possible either, so the status shows lag although the default log is uploaded.
    const { end } = await client.end();
    await until('the upload of the default log', async () => {
      const names = await readdir(join(root, 'archive'), { recursive: true });
      return names.some((name) => Number(/tail.\d+-(\d+)$/.exec(name)?.[1]) >= end);
    });
  });
  await rm(machines);
  // A slow node saves a cut before it creates the new log, and a restore would return to that.
  for (const name of await readdir(join(root, 'archive'), { recursive: true }))
    if (/(^|\/)cut$/.test(name)) await rm(join(root, 'archive', name), { recursive: true });
  t.match(await restore(archive), {
    stderr: 'no complete copy of log _machines',
    entries: /^first,second,during$/,
    latest: 'second',
  });

  {
    await using app = await open({ ...embedded, ...options });
    await untilMoved(app.client, 'machine/loglog/jobs');
    await app.keys.set('latest', 'after');
    for (const log of await allLogs(app.client)) await untilArchived(log);
  }
  await loglog(current, 'verify', archive);
  const restoreAt = (timeMs: number) => restore(archive, '--until', new Date(timeMs).toISOString());
  t.match(await restoreAt(beforeMs), { entries: /^first$/, latest: 'first' });
  t.match(await restoreAt(duringMs), { entries: /^first,second,during$/, latest: 'during' });
  t.match(await restoreAt(Date.now()), { latest: 'after' });
  const early = ['--log', '_machines', '--until', new Date(beforeMs).toISOString(), ...names];
  await t.rejects(
    loglog(current, 'restore', archive, '--data', options.directory, ...early),
    /ends before the state machines moved/,
  );
  await rm(machines, { recursive: true });
  await t.rejects(restore(archive), /log _machines is in the catalogue, but missing/);
});

t.test('a backup job gains the reserved log, before it gives up the old machines', async (t) => {
  const [root] = await unpacked(t, 'backed-up');
  const [directory, backup] = [join(root, 'data'), join(root, 'backup')];
  const backUp = (into = backup) => loglog(current, 'backup', into, '--data', directory);
  await backUp();
  await loglog(current, 'verify', directory);
  // The earlier release continues, and writes `second`.
  await rm(directory, { recursive: true });
  await rename(join(root, 'later'), directory);

  {
    await using app = await open({ ...embedded, directory });
    await app.keys.set('latest', 'after');
    await untilMoved(app.client, 'machine/loglog/jobs');
  }
  const blocked = join(root, 'blocked');
  await cp(backup, blocked, { recursive: true });
  await mkdir(join(blocked, 'logs', '_machines', 'unrelated'), { recursive: true });
  await t.rejects(backUp(blocked));
  t.match(await restore(blocked), { latest: 'first', stderr: 'did not finish' }, 'the last cut');
  t.match(
    await restore(blocked, '--until', 'end'),
    { latest: 'second' },
    'a failed run stops at the upgrade',
  );

  t.match(await backUp(), /_machines; [1-9]/);
  t.match(await restore(backup), { entries: /^first,second$/, latest: 'after' });
});
