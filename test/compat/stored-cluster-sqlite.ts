/** The SQLite store of an application's machine, once after a clean close and once as a crash leaves it. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Client, Command, Machine, SqliteDatabase } from '../../index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Release } from './releases.js';
import { current } from './releases.js';
import { patient } from './shop.js';
import { keepNodes, planStoredNodes } from './stored-cluster-nodes.js';

/** The rows of the table, as JSON. */
type Rows = string;

/** The log is too short for a snapshot, so a store that is rebuilt shows in `applied`. */
export async function openPeople({ library }: Release, client: Client, directory: string) {
  const applied: string[] = [];
  const machine = await library.Machine.open(client, {
    name: 'people',
    store: library.sqliteStore(join(directory, 'people.db')),
    apply({ command, offset, store }: Command<SqliteDatabase>): void {
      const name = command.toString();
      applied.push(name);
      store.exec(
        'CREATE TABLE IF NOT EXISTS people (name TEXT PRIMARY KEY, at INTEGER, bytes BLOB)',
      );
      store.prepare('INSERT INTO people VALUES (?, ?, ?)').run(name, offset, command);
    },
  });
  return { machine, applied };
}

export async function rowsOf(machine: Machine<void, SqliteDatabase>): Promise<unknown[]> {
  await machine.barrier();
  return machine.store.prepare('SELECT name, at, hex(bytes) AS hex FROM people ORDER BY at').all();
}

export async function storeSqlite(t: Test, release: Release, directory: string): Promise<Rows> {
  const cluster = await ProcessCluster.plan(t, 1);
  await cluster.start(release.program);
  const live = await temporaryDirectory(t);
  await using client = await release.library.connect(cluster.addresses, patient);
  const { machine } = await openPeople(release, client, live);
  for (let count = 0; count < 30; count++) {
    await client.append(`entry ${count}`);
    await machine.submit(`Zoë ${count}`);
  }
  const rows = JSON.stringify(await rowsOf(machine));
  // The idle machine writes nothing during the copy, and its commands are still in the WAL.
  await cp(live, join(directory, 'crashed'), { recursive: true });
  await machine.close();
  await cp(live, join(directory, 'closed'), { recursive: true });
  await keepNodes(cluster, directory);
  return rows;
}

export async function checkSqlite(
  t: Test,
  directory: string,
  rows: Rows,
  store: 'closed' | 'crashed',
): Promise<void> {
  const cluster = await planStoredNodes(t, directory, 1);
  await cluster.start();
  await using client = await current.library.connect(cluster.addresses, patient);
  const { machine, applied } = await openPeople(current, client, join(directory, store));
  await using _ = machine;
  t.equal(JSON.stringify(await rowsOf(machine)), rows);
  t.same(applied, [], 'no command is replayed');
  await machine.submit('Ada');
  t.same(applied, ['Ada']);
  const after = await rowsOf(machine);
  t.equal(JSON.stringify(after.slice(0, -1)), rows);
  t.match(after.at(-1), { name: 'Ada' }, 'the store accepts writes');
}
