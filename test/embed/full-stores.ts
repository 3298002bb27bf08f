/**
 * full-stores.js VOLUME DIRECTORY: keeps the stores of own machines on a small volume, and fills it while they apply
 * commands, are reopened and are rebuilt. The log is elsewhere. Fails by throwing.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { quiet } from '../../common/logger.js';
import { systemCodeOf } from '../../common/system-codes.js';
import type { Command, KeyValues, SqliteDatabase } from '../../index.js';
import { Machine, Node, sqliteStore } from '../../index.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';

const [volume = '', directory = ''] = process.argv.slice(2);
const filler = join(volume, 'filler');
const node = await Node.start({ id: 'n1', clusterName: 'test', directory, logger: quiet });

/** Large values go to value files, and small ones to LevelDB. */
const valueOf = (key: string, bytes: number): Buffer =>
  createHash('shake256', { outputLength: bytes }).update(key).digest();

function fill(): void {
  for (const bytes of [2 ** 20, 4096]) {
    try {
      for (;;) appendFileSync(filler, Buffer.alloc(bytes));
    } catch (error) {
      assert.match(systemCodeOf(error), /ENOSPC|EDQUOT/);
    }
  }
}

interface Subject<State> {
  readonly name: string;
  open(path: string, onWarning: () => void): Promise<Machine<void, State>>;
  /** The values of the keys, in the order of their commands. */
  valuesOf(machine: Machine<void, State>): Buffer[];
  readonly bytes: number;
}

function keyValues(bytes: number, prefix = 'values'): Subject<KeyValues> {
  const name = `${prefix}-${bytes}`;
  const apply = ({ command, store }: Command): void =>
    store.set(String(store.size).padStart(4, '0'), valueOf(String(command), bytes));
  return {
    name,
    bytes,
    open: (path, warn) =>
      Machine.open(node, { name, apply, directory: path, logger: { ...quiet, warn } }),
    valuesOf: ({ store }) => [...store.entries<Buffer>()].map(([, value]) => value),
  };
}

const sqlite: Subject<SqliteDatabase> = {
  name: 'sqlite',
  bytes: 32_768,
  open: (path, warn) =>
    Machine.open(node, {
      name: 'sqlite',
      store: sqliteStore(path),
      logger: { ...quiet, warn },
      apply({ command, store }) {
        store.exec('CREATE TABLE IF NOT EXISTS t (v)');
        store.prepare('INSERT INTO t VALUES (?)').run(valueOf(String(command), sqlite.bytes));
      },
    }),
  valuesOf: ({ store }) =>
    (
      store.prepare('SELECT v FROM t ORDER BY rowid').all() as {
        v: Uint8Array;
      }[]
    ).map(({ v }) => Buffer.from(v)),
};

async function run<State>(subject: Subject<State>): Promise<void> {
  const path = join(volume, subject.name);
  const count = (2 * 2 ** 20) / subject.bytes;
  const keys = Array.from({ length: count }, (_, i) => String(i));
  const expected = keys.map((key) => valueOf(key, subject.bytes));
  const check = async (machine: Machine<void, State>): Promise<void> => {
    assert.deepEqual(subject.valuesOf(machine), expected, subject.name);
    await machine.close();
  };

  const machine = await subject.open(path, () => {});
  machine.on('stopped', (reason) => assert.fail(reason));
  await Promise.all(keys.slice(0, 4).map((key) => machine.submit(key)));
  fill();
  const submitted = Promise.all(keys.slice(4).map((key) => machine.submit(key)));
  const [warning] = await once(machine, 'warning');
  assert.equal(warning.code, 'RESOURCE_EXHAUSTED', warning.message);
  rmSync(filler);
  await submitted;
  await machine.snapshot();
  await check(machine);
  await check(await subject.open(path, () => assert.fail('the store is intact')));

  // Half of the snapshot fits.
  appendFileSync(`${filler}-gap`, Buffer.alloc(2 ** 20));
  fill();
  rmSync(`${filler}-gap`);
  let hasWaited = false;
  const rebuilt = await subject.open(`${path}-new`, () => {
    hasWaited = true;
    rmSync(filler, { force: true });
  });
  assert.ok(hasWaited);
  await check(rebuilt);
  for (const each of [path, `${path}-new`]) rmSync(each, { recursive: true });
}

/** LevelDB cannot open, so its files are read directly, and three batches of changes wait in memory. */
async function reopenWhileFull(bytes: number): Promise<void> {
  const subject = keyValues(bytes, 'reopened');
  const path = join(volume, subject.name);
  const expected: Buffer[] = [];
  const reopen = async (): Promise<Machine<void>> => {
    const machine = await subject.open(path, () => {});
    assert.ok(Buffer.concat(subject.valuesOf(machine)).equals(Buffer.concat(expected)));
    return machine;
  };
  const grow = async (machine: Machine<void>, addedBytes: number): Promise<void> => {
    const keys = Array.from({ length: addedBytes / bytes }, (_, i) => `${expected.length + i}`);
    expected.push(...keys.map((key) => valueOf(key, bytes)));
    await Promise.all(keys.map((key) => machine.submit(key)));
  };
  // The first becomes a table, and the second stays in the write-ahead log.
  for (let round = 0; round < 2; round += 1) {
    const machine = await reopen();
    await grow(machine, 2 ** 19);
    await machine.close();
  }
  fill();
  const first = await reopen();
  await grow(first, 12 * 2 ** 20);
  await first.close();
  const second = await reopen();
  rmSync(filler);
  await grow(second, bytes);
  await second.close();
  const disk = await LevelDisk.open(path, `${subject.name} of cluster ${node.clusterId}`);
  assert.equal(disk.index.keys.every(1).length, expected.length, 'the store has been written');
  await disk.close();
  await (await reopen()).close();
  rmSync(path, { recursive: true });
}

await reopenWhileFull(4096);
await reopenWhileFull(32_768);
await run(keyValues(4096));
await run(keyValues(32_768));
if (await findLibrary().then(Boolean, () => false)) await run(sqlite);
await node.stop();
