/** State in SQLite, which Node.js has from 22.13 on. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, symlink, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import t from 'tap';
import type { Command, LogLogError, MachineOptions, SqliteDatabase } from '../../index.js';
import { Machine, sqliteStore } from '../../index.js';
import { findLibrary, openReadOnly } from '../../machine/sqlite/sqlite-database.js';
import { lockStore } from '../../machine/sqlite/sqlite-lock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { simulatedSqlite } from './machine-fixture.js';
import { machineStatus } from '../support/machine-log.js';

const skip = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

function apply({ command, store }: Command<SqliteDatabase>): unknown {
  store.exec('CREATE TABLE IF NOT EXISTS people (name TEXT PRIMARY KEY, notes TEXT)');
  const name = command.toString();
  store.prepare('INSERT INTO people VALUES (?, ?)').run(name, 'x'.repeat(1000));
  if (name === 'nobody') throw new Error('nobody is no person');
  return store.prepare('SELECT count(*) AS count FROM people').get();
}

t.test(
  'tables change with the log, and survive a restart and a trimmed log',
  { skip },
  async (t) => {
    const directory = await temporaryDirectory(t);
    const cluster = await SimulatedCluster.start({ node: { retainBytes: 2 ** 17 } });
    const { clock } = cluster;
    const open = (name: string) => {
      const options: MachineOptions<unknown, SqliteDatabase> = {
        name: 'people',
        apply,
        snapshotBytes: 2 ** 17,
        store: simulatedSqlite(clock, join(directory, `${name}.db`)),
      };
      return clock.run(Machine.open(cluster.client(name), options));
    };
    const names = (machine: Machine<unknown, SqliteDatabase>) =>
      machine.store.prepare('SELECT name FROM people ORDER BY name').all();

    let first = await open('first');
    t.match(await clock.run(first.submit('Ada')), { count: 1 });
    const stopped = once(first, 'stopped') as Promise<[LogLogError]>;
    await t.rejects(clock.run(first.submit('nobody')), { code: 'MACHINE_STOPPED' });
    const [{ end = 0 }] = await stopped;
    await clock.run(first.skip(end));
    t.match(await clock.run(first.submit('Grace')), { count: 2 }, 'what failed was taken back');
    await clock.run(first.close());

    first = await open('first');
    t.match(names(first), [{ name: 'Ada' }, { name: 'Grace' }]);
    for (let i = 0; i < 2000; i += 1) await clock.run(first.submit(`person ${i}`));
    await clock.pass(20_000);
    t.ok((await machineStatus(await cluster.leader())).firstOffset > 0);
    const second = await open('second');
    t.same(names(second), names(first));
    await clock.run(second.submit('Bob'));
    await clock.run(first.barrier());
    t.same(names(second), names(first));
    await clock.run(Promise.all([first.close(), second.close()]));
    await cluster.close();
  },
);

t.test('a database has one replica at a time', { skip }, async (t) => {
  const path = join(await temporaryDirectory(t), 'people.db');
  const inUse = { code: 'DIRECTORY_IN_USE', message: /give each process its own database/ };
  const first = await sqliteStore(path)('people');
  await t.rejects(sqliteStore(relative('.', path))('people'), inUse, 'in this process');
  await symlink(path, `${path}.link`);
  await t.rejects(sqliteStore(`${path}.link`)('people'), inUse, 'through a symbolic link');
  first.advance(1);
  await first.close();
  await t.rejects(sqliteStore(path)('pets'), { code: 'WRONG_CLUSTER' }, 'which releases the lock');

  const module = new URL('../../machine/sqlite/sqlite-store.js', import.meta.url).href;
  const program = `
    const { sqliteStore } = await import(process.argv[1]);
    globalThis.store = await sqliteStore(process.argv[2])('people');
    console.log('open');
    process.stdin.resume();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program, module, path]);
  t.teardown(() => child.kill());
  await once(child.stdout, 'data');
  await t.rejects(sqliteStore(path)('people'), inUse, 'in another process');
  child.kill('SIGKILL');
  await once(child, 'exit');
  const last = await sqliteStore(path)('people');
  t.equal(last.applied, 1, 'a crash releases the lock');
  await last.close();
});

t.test('opening removes the temporary files of interrupted snapshots', { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const path = join(directory, 'people.db');
  const first = await sqliteStore(path)('people');
  first.advance(1);
  await first.close();
  const files = await readdir(directory);
  for (const suffix of ['.copy', '.restored']) await writeFile(path + suffix, 'incomplete');
  await (await sqliteStore(path)('people')).close();
  t.same(await readdir(directory), files);
});

t.test('a lock file that cannot be written is an error', { skip }, async (t) => {
  const path = join(await temporaryDirectory(t), 'people.db');
  await writeFile(`${path}.lock`, '');
  const Database = await findLibrary();
  // Permissions would not stop root.
  const ReadOnly = new Proxy(Database, {
    construct: (_, [file]: string[]) => openReadOnly(Database, file ?? ''),
  });
  t.throws(() => lockStore(ReadOnly, path), /readonly database/);
});

t.test('a database in memory starts from a snapshot with its tables', { skip }, async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const { clock } = cluster;
  const options = { name: 'people', apply, store: simulatedSqlite(clock, ':memory:') };
  const first = await clock.run(Machine.open(cluster.client('first'), options));
  await clock.run(first.submit('Ada'));
  await clock.run(first.snapshot());
  const second = await clock.run(Machine.open(cluster.client('second'), options));
  t.match(await clock.run(second.submit('Grace')), { count: 2 });
  await clock.run(Promise.all([first.close(), second.close()]));
  await cluster.close();
});
