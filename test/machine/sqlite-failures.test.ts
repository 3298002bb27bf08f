/** Local and deterministic failures of SQLite, with whichever library is available. */
import { once } from 'node:events';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Command, LogLogError, SqliteDatabase } from '../../index.js';
import { Machine, Node, sqliteStore } from '../../index.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { backUp, restore, startAlone } from '../../testing/disaster-recovery.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { simulatedSqlite } from './machine-fixture.js';
import { appendRecord } from '../support/machine-log.js';

const skip = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

/** Commands are SQL. With the prefix `try`, errors are caught and recorded. */
function apply({ command, store }: Command<SqliteDatabase>): void {
  const sql = command.toString();
  if (!sql.startsWith('try ')) return void store.exec(sql);
  try {
    store.prepare(sql.slice('try '.length)).run();
  } catch {
    store.exec("INSERT INTO t VALUES ('caught')");
  }
}

const column = ({ store }: Machine<void, SqliteDatabase>, what = 'v') =>
  store
    .prepare(`SELECT ${what} AS value FROM t ORDER BY rowid`)
    .all()
    .map((row) => (row as { value: unknown }).value);

async function started(t: Test) {
  const machines: Machine<void, SqliteDatabase>[] = [];
  const directory: string = await temporaryDirectory(t, async () => {
    await Promise.all(machines.map((machine) => machine.close()));
    await node.stop();
  });
  const node = await Node.start({
    id: 'n1',
    clusterName: 'test',
    directory: join(directory, 'n1'),
    thread: false,
  });
  const open = async (name: string) => {
    const store = sqliteStore(join(directory, name));
    const machine = await Machine.open(node, {
      name: 'sql',
      apply,
      store,
      logger: quiet,
      compareIntervalMs: 20,
    });
    machines.push(machine);
    return machine;
  };
  const machine = await open('first');
  await machine.submit('CREATE TABLE t (v UNIQUE)');
  return { machine, open, path: join(directory, 'first') };
}

t.test(
  'a command is retried while another connection holds the write lock',
  { skip },
  async (t) => {
    const { machine, path } = await started(t);
    const other = new (await findLibrary())(path);
    other.exec('BEGIN IMMEDIATE');
    const submitted = machine.submit('INSERT INTO t VALUES (1)');
    t.match(await once(machine, 'warning'), [{ code: 'RESOURCE_EXHAUSTED', message: /locked/ }]);
    await t.rejects(machine.skip(machine.applied), { code: 'INVALID_ARGUMENT' });
    other.close();
    await submitted;
    t.same(column(machine), [1]);
  },
);

t.test(
  'a command is retried while the database is full, even if apply catches that',
  { skip },
  async (t) => {
    const { machine } = await started(t);
    machine.store.exec('PRAGMA max_page_count = 10');
    const submitted = machine.submit('try INSERT INTO t VALUES (zeroblob(1000000))');
    t.match(await once(machine, 'warning'), [{ code: 'RESOURCE_EXHAUSTED', message: /full/ }]);
    machine.store.exec('PRAGMA max_page_count = 100000');
    await submitted;
    t.same(column(machine, 'length(v)'), [1_000_000]);
  },
);

t.test('constraint violations name their cause and can be skipped', { skip }, async (t) => {
  const { machine } = await started(t);
  await machine.submit('CREATE TABLE child (v REFERENCES t(v) DEFERRABLE INITIALLY DEFERRED)');
  for (const sql of ['INSERT OR ROLLBACK INTO t VALUES (1), (1)', 'INSERT INTO child VALUES (9)']) {
    const error = (await machine.submit(sql).catch((reason) => reason)) as LogLogError;
    t.match(error, { code: 'MACHINE_STOPPED', message: /constraint failed/ });
    await machine.skip(error.end ?? 0);
  }
  await machine.submit('INSERT INTO t VALUES (2)');
  t.same(column(machine), [2]);
});

t.test('a snapshot keeps the rows and their digest; random() does not', { skip }, async (t) => {
  const { machine, open } = await started(t);
  await machine.submit(
    "INSERT INTO t VALUES (0), (NULL), (0.1), (x'00ff'), ('é'), (1 << 62); DELETE FROM t WHERE v = 0",
  );
  await machine.snapshot();
  const second = await open('second');
  t.same(column(second, 'rowid || quote(v)'), column(machine, 'rowid || quote(v)'));
  const diverged = once(machine, 'diverged');
  await new Promise((resolve) => setTimeout(resolve, 200)); // lets a comparison of equal states pass
  const equalUntil = machine.applied;
  await machine.submit('INSERT INTO t VALUES (random())');
  const [{ offset }] = await diverged;
  t.ok(offset > equalUntil);
});

t.test('the database is rebuilt after a restore', { skip }, async (t) => {
  const cluster = await SimulatedCluster.start();
  const { clock } = cluster;
  const store = simulatedSqlite(clock, join(await temporaryDirectory(t), 'state.db'));
  const open = () => clock.run(Machine.open(cluster.client(), { name: 'sql', apply, store }));
  const [before, node] = [await open(), await cluster.leader()];
  await clock.run(before.submit('CREATE TABLE t (v); INSERT INTO t VALUES (1)'));
  const backup = await backUp(cluster, node);
  await clock.run(before.submit('INSERT INTO t VALUES (2)').then(() => before.close()));
  await clock.pass(1000); // without its acknowledgement, the client would send the command again
  await restore(cluster, node, backup);
  await startAlone(cluster, node);
  await clock.run(appendRecord(cluster.client(), Buffer.alloc(10_000)));
  const after = await open();
  t.same(column(after), [1]);
  await clock.run(after.close());
});

t.test("a command waits for the application's own transaction", { skip }, async (t) => {
  const { machine } = await started(t);
  machine.store.exec('BEGIN');
  const submitted = machine.submit('INSERT INTO t VALUES (1)');
  await once(machine, 'warning');
  machine.store.exec('COMMIT');
  await submitted;
  t.same(column(machine), [1]);
});
