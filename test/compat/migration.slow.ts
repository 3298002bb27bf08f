/** The move of the machines to logs of their own, on real processes that the last release has run, and the copies that span it. */
import { once } from 'node:events';
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client } from '../../index.js';
import { connect, open } from '../../index.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { Shell } from '../cli/shell.js';
import { collect, textsOf } from '../client/helpers.js';
import { add } from '../machine/machine-fixture.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { allLogs } from './archived-shop.js';
import type { Release } from './releases.js';
import { buildLastRelease, current, loglog } from './releases.js';
import { patient } from './shop.js';
import { unpackFixture } from './stored-cluster-fixtures.js';
import type { Mixed } from './stored-cluster-mixed.js';
import { checkApplication, checkMixedRestore, planMixed } from './stored-cluster-mixed.js';
import { openPeople, rowsOf } from './stored-cluster-sqlite.js';

const previous = await buildLastRelease(t);
const hasSqlite = await findLibrary().then(Boolean, () => false);
const embedded = { handleSignals: false, logger: quiet };
const names = ['--id=n1', '--cluster-name=loglog'];

async function untilMoved(client: Client, cursor: string): Promise<void> {
  const hasMoved = async () => !(await client.cursors(patient)).some(({ name }) => name === cursor);
  await until(`the move of ${cursor}`, hasMoved, patient.timeoutMs);
}

t.test('three nodes upgrade with one voter down, and their new archive is restored', async (t) => {
  const [directory, stored]: [string, Mixed] = await unpackFixture(t, '0.12.0-mixed-3-nodes');
  const cluster = await planMixed(t, directory, stored);
  await cluster.start(previous.program);
  const people = async (release: Release, name?: string) => {
    if (!hasSqlite) return {};
    await using client = await release.library.connect(cluster.addresses, patient);
    const { machine, applied } = await openPeople(release, client, directory);
    await using _ = machine;
    if (name !== undefined) await machine.submit(name, patient);
    return { rows: await rowsOf(machine), applied };
  };
  const { rows } = await people(previous, 'Ada');
  await cluster.killNodes(cluster.ids);

  await Promise.all(['n1', 'n2'].map((id) => cluster.restart(id, current.program)));
  await checkApplication(t, cluster, stored, join(directory, 'stores'));
  t.same(await people(current), hasSqlite ? { rows, applied: [] } : {}, 'the SQLite store is kept');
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

t.test('a machine of the last release stops, and submits nothing to the old log', async (t) => {
  const cluster = await ProcessCluster.plan(t, 1);
  await cluster.start(previous.program);
  await using older = await previous.library.connect(cluster.addresses, patient);
  const options = { name: 'counter', apply: add, logger: quiet };
  await using machine = await previous.library.Machine.open(older, options);
  await machine.submit('1');
  const stopped = once(machine, 'stopped');
  await cluster.stop();
  await cluster.start();
  const [reason] = (await stopped) as [Error];
  t.match(reason.message, /upgrade|later version|newer/);
  await t.rejects(machine.submit('10'));
  await t.rejects(machine.barrier());
  await t.rejects(previous.library.Machine.open(older, options), 'nor does it open again');

  await using client = await connect(cluster.addresses, patient);
  await using moved = await current.library.Machine.open(client, options);
  t.equal(await moved.submit('1'), 2);
  await untilMoved(client, 'machine/counter');
  await t.rejects(previous.library.Machine.open(older, options), 'not even after the move');
});

async function write(release: Release, options: object, text: string): Promise<number> {
  await using app = await release.library.open({ ...embedded, ...options });
  await app.client.append(text);
  await app.keys.set('latest', text);
  await sleep(20);
  const timeMs = Date.now();
  await sleep(20);
  if ('archive' in options) await untilArchived(app.client);
  return timeMs;
}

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
  const root = await temporaryDirectory(t);
  const archive = pathToFileURL(join(root, 'archive')).href;
  const options = { directory: join(root, 'data'), archive, archiveIntervalMs: 1000 };
  const beforeMs = await write(previous, options, 'first');
  await write(previous, options, 'second');
  // While the new log cannot be uploaded, the default log keeps the machines.
  const machines = join(root, 'archive', 'logs', '_machines');
  await mkdir(join(root, 'archive', 'logs'), { recursive: true });
  await writeFile(machines, '');
  const duringMs = await write(current, options, 'during');
  await rm(machines);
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
  const root = await temporaryDirectory(t);
  const [directory, backup] = [join(root, 'data'), join(root, 'backup')];
  const backUp = (release: Release, into = backup) =>
    loglog(release, 'backup', into, '--data', directory);
  await write(previous, { directory }, 'first');
  await backUp(previous);
  await backUp(current);
  await backUp(current, join(root, 'fresh'));
  await loglog(current, 'verify', directory);
  await loglog(previous, 'restore', join(root, 'fresh'), '--data', join(root, 'back'));
  await write(previous, { directory }, 'second');

  {
    await using app = await open({ ...embedded, directory });
    await app.keys.set('latest', 'after');
    await untilMoved(app.client, 'machine/loglog/jobs');
  }
  const blocked = join(root, 'blocked');
  await cp(backup, blocked, { recursive: true });
  await mkdir(join(blocked, 'logs', '_machines', 'unrelated'), { recursive: true });
  await t.rejects(backUp(current, blocked));
  t.match(await restore(blocked), { latest: 'first' }, 'a failed run leaves the old state');

  t.match(await backUp(current), /_machines; [1-9]/);
  t.match(await restore(backup), { entries: /^first,second$/, latest: 'after' });
  await t.rejects(
    loglog(previous, 'restore', backup, '--data', join(root, 'old')),
    /FORMAT_UNKNOWN/,
  );
});

t.test('the last release restores nothing from the copies of a new cluster', async (t) => {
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
