/** Bit flips in the real files of a SQLite store, with whichever library is available. */
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { firstOffsetOf } from '../../machine/snapshots/snapshot-restore.js';
import { quiet } from '../../common/logger.js';
import type { Command, LogLogError, SqliteDatabase } from '../../index.js';
import { Machine, Node, sqliteStore } from '../../index.js';
import { StoreDamaged } from '../../machine/failures.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { SqliteStore } from '../../machine/sqlite/sqlite-store.js';
import { below, seededRandom } from '../../testing/seeded-random.js';
import { temporaryDirectory } from '../support/temporary.js';
import { trimPastCursors } from '../support/trim-past-cursors.js';
import { appendRecord, machineLog } from '../support/machine-log.js';

const skip = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

const owner = 'test';
const pageBytes = 4096;
/** Every column is indexed, and the table is larger than a page. */
const fill = `CREATE TABLE t (v TEXT UNIQUE);
  WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 999)
  INSERT INTO t SELECT 'pay ada ' || i FROM n`;
const unindexed = fill.replace(' UNIQUE', '');

const rowsOf = (database: SqliteDatabase): string =>
  JSON.stringify(database.prepare('SELECT v FROM t ORDER BY rowid').all());

function run(store: SqliteStore, sql: string): void {
  store.transact(() => store.state.exec(sql));
  store.advance(store.applied + 10);
}

function damageOf(store: SqliteStore): LogLogError | undefined {
  let damage: LogLogError | undefined;
  store.onDamage((reason) => (damage = reason));
  return damage;
}

function errorOf(call: () => unknown): unknown {
  try {
    return void call();
  } catch (error) {
    return error;
  }
}

function flip(path: string, at: number, bit = 3): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
  writeFileSync(path, bytes);
}

/** Turns `pay ada 100` into `pay ada 900` in the table, whose cell has the row ID 1 before the record. */
function flipAmount(path: string): void {
  const cell = Buffer.from('\x01\x02\x23pay ada 100');
  flip(path, readFileSync(path).lastIndexOf(cell) + cell.length - 3);
}

/** The first page of table `t`, after the schema and the store's two tables. */
const flipPageType = (path: string): void => flip(path, 3 * pageBytes, 6);

const filesOf = (path: string): (Buffer | undefined)[] =>
  ['', '-wal', '.checksum'].map((s) => (existsSync(path + s) ? readFileSync(path + s) : undefined));

async function closedStore(t: Test, sql = fill) {
  const path = join(await temporaryDirectory(t), 'state.db');
  const store = await SqliteStore.open(path, owner);
  run(store, sql);
  const [rows, snapshot] = [rowsOf(store.state), [...store.copy()]];
  await store.close();
  return { path, rows, snapshot, open: () => SqliteStore.open(path, owner) };
}

t.test(
  'every flip in a closed database is found, and the files stay as they are',
  { skip },
  async (t) => {
    const { path, open } = await closedStore(t);
    const intact = readFileSync(path);
    const metadata = intact.indexOf('   {"version"');
    const missed: string[] = [];
    for (let seed = 0; seed < 400; seed++) {
      const random = seededRandom(seed);
      // The header and the store's own rows decide how the file is inspected, so they get half of the flips.
      const places = [below(100, random), metadata - 40 + below(56, random)];
      flip(path, places[seed % 4] ?? below(intact.length, random), below(8, random));
      const [database, , checksum] = filesOf(path);
      const store = await open();
      if (damageOf(store) === undefined) missed.push(`seed ${seed} is not found`);
      await store.close();
      const after = filesOf(path);
      if (!after[0]?.equals(database as Buffer) || !after[2]?.equals(checksum as Buffer))
        missed.push(`seed ${seed} changes the files`);
      writeFileSync(path, intact);
    }
    t.same(missed, []);
    truncateSync(path, 0);
    const truncated = await open();
    t.type(damageOf(truncated), StoreDamaged);
    await truncated.close();
  },
);

t.test('a damaged store refuses every call until it is restored', { skip }, async (t) => {
  const { path, rows, snapshot, open } = await closedStore(t);
  flipAmount(path);
  const store = await open();
  const calls = [
    () => rowsOf(store.state),
    () => store.transact(() => 0),
    () => store.advance(99),
    () => store.copy(),
    () => store.digest?.().next(),
  ];
  for (const call of calls) t.type(errorOf(call), StoreDamaged);

  const before = filesOf(path);
  const damaged = Buffer.concat(snapshot).fill(0xff, 3 * pageBytes, 3 * pageBytes + 8);
  await t.rejects(store.restore(Readable.from([damaged]), 10), { code: 'DATA_CORRUPT' });
  t.same(filesOf(path), before, 'a damaged snapshot replaces nothing');
  t.notOk(existsSync(`${path}.restored`));

  await store.restore(Readable.from(snapshot), 10);
  await store.close();
  const reopened = await open();
  t.same([damageOf(reopened), reopened.applied, rowsOf(reopened.state)], [undefined, 10, rows]);
  await reopened.close();
});

t.test('no flip in an open database reaches a snapshot', { skip }, async (t) => {
  const { path, rows, open } = await closedStore(t, unindexed);
  const intact = readFileSync(path);
  const Database = await findLibrary();
  const wrong: number[] = [];
  let found = 0;
  for (let seed = 0; seed < 100; seed++) {
    const random = seededRandom(seed);
    const own = `${path}-${seed}`;
    writeFileSync(own, intact);
    const store = await SqliteStore.open(own, owner);
    store.state.exec('PRAGMA shrink_memory');
    flip(own, 3 * pageBytes + below(intact.length - 3 * pageBytes, random), below(8, random));
    try {
      writeFileSync(`${own}.snapshot`, Buffer.concat([...store.copy()]));
      const snapshot = new Database(`${own}.snapshot`);
      if (rowsOf(snapshot) !== rows) wrong.push(seed);
      snapshot.close();
    } catch (error) {
      if (error === damageOf(store)) found += 1;
      else wrong.push(seed);
    }
    await store.close();
  }
  t.same(wrong, []);
  t.equal(found, 100);
  const store = await open();
  t.equal(damageOf(store), undefined);
  await store.close();
});

t.test(
  'damage that a statement meets is reported, even if apply catches it',
  { skip },
  async (t) => {
    const uses: ((store: SqliteStore) => unknown)[] = [
      (store) => rowsOf(store.state),
      (store) => [...(store.digest?.() ?? [])],
      (store) => store.transact(() => errorOf(() => rowsOf(store.state))),
    ];
    for (const use of uses) {
      const { path, open } = await closedStore(t);
      const store = await open();
      run(store, 'CREATE TABLE other (v); PRAGMA shrink_memory');
      flipPageType(path);
      const reports: unknown[] = [];
      store.onDamage((reason) => reports.push(reason));
      t.type(
        errorOf(() => use(store)),
        StoreDamaged,
      );
      t.equal(reports.length, 1);
      const before = filesOf(path);
      await store.close();
      const reopened = await open();
      t.type(damageOf(reopened), StoreDamaged, 'it is found again');
      await reopened.close();
      t.same(filesOf(path), before, 'the WAL is not checkpointed');
    }
  },
);

/** Fills the WAL, so that the store checkpoints. */
const bulk = 'CREATE TABLE IF NOT EXISTS b (v); INSERT INTO b VALUES (zeroblob(5000000))';

/** The files as a crash would leave them. */
function crashed(path: string, name = 'crashed'): string {
  for (const suffix of ['', '-wal', '.checksum'].filter((each) => existsSync(path + each)))
    copyFileSync(path + suffix, `${path}.${name}${suffix}`);
  return `${path}.${name}`;
}

async function damageAt(path: string): Promise<string | undefined> {
  const store = await SqliteStore.open(path, owner);
  await store.close();
  return damageOf(store)?.message;
}

t.test('a damaged page is found after a command has written it back', { skip }, async (t) => {
  const { path, open } = await closedStore(t, unindexed);
  const store = await open();
  store.state.exec('PRAGMA shrink_memory');
  flipAmount(path);
  run(store, "UPDATE t SET v = 'pay bob 101' WHERE rowid = 2");
  t.match(await damageAt(crashed(path)), /page \d+ does not match/, 'after a crash');
  run(store, bulk);
  t.match(damageOf(store), { message: /page \d+ does not match/ }, 'before the checkpoint');
  await store.close();
});

t.test('a damaged WAL is found', { skip }, async (t) => {
  const { path, open } = await closedStore(t, unindexed);
  const store = await open();
  run(store, 'DELETE FROM t WHERE rowid = 1');
  run(store, bulk);
  const copy = crashed(path);
  flip(`${copy}-wal`, 100_000);
  t.match(await damageAt(copy), /WAL is damaged/, 'its first frames would undo the checkpoint');

  run(store, "INSERT INTO t VALUES ('pay eve 100'); PRAGMA shrink_memory");
  flip(`${path}-wal`, readFileSync(`${path}-wal`).indexOf('pay eve') + 8);
  t.type(
    errorOf(() => store.copy()),
    StoreDamaged,
  );
  await store.close();
});

t.test('no sequence of commands, checkpoints and crashes is damage', { skip }, async (t) => {
  const Database = await findLibrary();
  const wrong: string[] = [];
  for (let seed = 0; seed < 4; seed++) {
    const random = seededRandom(seed);
    const { path, open } = await closedStore(t, `${unindexed}; CREATE TABLE b (v)`);
    let store = await open();
    let reader: SqliteDatabase | undefined;
    const steps: (() => unknown)[] = [
      () => run(store, 'INSERT INTO b VALUES (zeroblob(2500000))'),
      () => run(store, 'INSERT INTO b VALUES (zeroblob(2500000)); DELETE FROM b'),
      () => run(store, `UPDATE t SET v = v || 'x' WHERE rowid % 7 = ${below(7, random)}`),
      () => errorOf(() => run(store, `PRAGMA cache_size = 9; ${bulk}; SELECT missing`)),
      () => store.state.exec('VACUUM'),
      () => [...store.copy()],
      () => {
        reader?.close();
        reader = reader === undefined ? new Database(path) : undefined;
        reader?.exec('BEGIN; SELECT count(*) FROM t');
      },
      () => {
        const mode = ['PASSIVE', 'TRUNCATE'][below(2, random)];
        if (seed % 2 === 1) store.state.exec(`PRAGMA wal_checkpoint(${mode})`);
      },
      async () => {
        await store.close();
        store = await open();
      },
    ];
    for (let count = 0; count < 25; count++) {
      const step = below(steps.length, random);
      await steps[step]?.();
      const damage = damageOf(store)?.message ?? (await damageAt(crashed(path, `${count}`)));
      if (damage !== undefined) wrong.push(`seed ${seed}, step ${count} (${step}): ${damage}`);
      rmSync(`${path}.${count}`);
    }
    reader?.close();
    await store.close();
    flip(path, 3 * pageBytes + 2000);
    if ((await damageAt(path)) === undefined) wrong.push(`seed ${seed} has lost its checksums`);
  }
  t.same(wrong, []);
});

t.test('legitimate states are not taken for damage', { skip }, async (t) => {
  const Database = await findLibrary();
  const isIntact = async (path: string, count: number, name: string): Promise<void> => {
    const store = await SqliteStore.open(path, owner);
    t.equal(damageOf(store), undefined, name);
    t.match(store.state.prepare('SELECT count(*) AS count FROM t').get(), { count });
    await store.close();
  };
  const { path, open } = await closedStore(t);

  const older = new Database(path);
  older.exec(`INSERT INTO t VALUES (1); INSERT OR REPLACE INTO loglog_machine VALUES (1, '${owner}', 20);
    INSERT OR REPLACE INTO loglog_metadata VALUES (1, '{"version":1}')`);
  older.close();
  await isIntact(path, 901, 'a commit as version 0.3.0 makes it');

  const store = await open();
  run(store, 'INSERT INTO t VALUES (2)');
  crashed(path);
  const reader = new Database(path);
  rowsOf(reader);
  await store.close();
  await isIntact(`${path}.crashed`, 902, 'a crash');
  await isIntact(path, 902, 'another connection is open');
  reader.close();
  await isIntact(path, 902, 'another connection has closed last');

  truncateSync(`${path}.checksum`, 4);
  await isIntact(path, 902, 'a torn checksum file');

  const custom = await open();
  Reflect.get(custom.state, 'function').call(
    custom.state,
    'f',
    { deterministic: true },
    (v: unknown) => v,
  );
  run(
    custom,
    `CREATE INDEX i ON t (f(v)); CREATE TABLE c (v CHECK (v > 0));
    PRAGMA ignore_check_constraints = 1; INSERT INTO c VALUES (0); PRAGMA ignore_check_constraints = 0`,
  );
  await custom.restore(Readable.from([...custom.copy()]), 99);
  await custom.close();
  truncateSync(`${path}.checksum`, 0);
  await isIntact(path, 902, 'an index on a function of the application, and an ignored constraint');
});

t.test('a file that may not belong to the machine is never replaced', { skip }, async (t) => {
  const { path } = await closedStore(t);
  flipAmount(path);
  await t.rejects(SqliteStore.open(path, 'another'), { code: 'WRONG_CLUSTER' });
  writeFileSync(`${path}.txt`, 'not a database'.repeat(100));
  await t.rejects(SqliteStore.open(`${path}.txt`, owner), { code: 'DISK_FAILED' });
});

t.test('bytes follows the size of a snapshot', { skip }, async (t) => {
  const store = await (await closedStore(t)).open();
  for (const sql of ['INSERT INTO t VALUES (zeroblob(1000000))', 'DELETE FROM t']) {
    run(store, sql);
    const ratio = store.bytes / Buffer.concat([...store.copy()]).length;
    t.ok(ratio > 0.9 && ratio < 1.2, `${ratio} after ${sql}`);
  }
  await store.close();
});

async function closedMachine(t: Test) {
  const directory: string = await temporaryDirectory(t, () => node.stop());
  const options = { id: 'n1', clusterName: 'test', directory: join(directory, 'n1') };
  const node = await Node.start({ ...options, thread: false, segmentBytesMax: 2 ** 16 });
  const path = join(directory, 'state.db');
  const apply = ({ command, store }: Command<SqliteDatabase>) => void store.exec(String(command));
  const open = () =>
    Machine.open(node, { name: 'sql', apply, store: sqliteStore(path), logger: quiet });
  const machine = await open();
  await machine.submit(fill);
  await machine.snapshot();
  await machine.submit("INSERT INTO t VALUES ('after the snapshot')");
  const rows = rowsOf(machine.store);
  await machine.close();
  return { node, path, rows, open };
}

t.test('a machine rebuilds a database that was damaged while closed', { skip }, async (t) => {
  const { path, rows, open } = await closedMachine(t);
  flipAmount(path);
  const machine = await open();
  t.equal(rowsOf(machine.store), rows);
  await machine.close();
});

t.test('a machine keeps a damaged database that the log cannot rebuild', { skip }, async (t) => {
  const { node, path, open } = await closedMachine(t);
  const client = node.client();
  const log = machineLog(client);
  const { end } = await log.end();
  for (let firstOffset = 0; firstOffset < end;) {
    await appendRecord(client, Buffer.alloc(40_000));
    ({ firstOffset } = await trimPastCursors(log));
  }
  // The node removes the segments after its reply.
  while ((await firstOffsetOf(log, {})) < end) await setTimeout(10);
  await client.close();
  flipAmount(path);
  const before = filesOf(path);
  await t.rejects(
    open().then((machine) => machine.close()),
    { code: /^(OFFSET_TRIMMED|DATA_CORRUPT)$/ },
  );
  t.same(filesOf(path), before);
});

t.test('a running machine takes no snapshot of damage, and rebuilds', { skip }, async (t) => {
  const { path, rows, open } = await closedMachine(t);
  const machine = await open();
  machine.store.exec('PRAGMA shrink_memory');
  flipAmount(path);
  const warned = once(machine, 'warning');
  await machine.snapshot().catch(() => undefined);
  t.match(await warned, [{ message: /missing from index/ }]);
  await machine.submit('SELECT 1');
  t.equal(rowsOf(machine.store), rows);
  await machine.close();
});
