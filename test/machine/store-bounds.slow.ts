/** The memory of a snapshot, and the files in which LevelDB records its compactions, are bounded. */
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import type { LevelOptions } from '../../machine/level/level-disk.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { LevelReader } from '../../machine/level/level-reader.js';
import type { Change } from '../../machine/store/state-disk.js';
import { temporaryDirectory } from '../support/temporary.js';
import { databaseOf, historyBytes, withOwnChecksum, write } from './level-fixture.js';

const valueOf = (key: string, round: number): Buffer =>
  withOwnChecksum(Buffer.alloc(4096, `${key} ${round}`));

async function filled(t: Test, count: number, options?: LevelOptions) {
  const directory = await temporaryDirectory(t);
  const disk = await LevelDisk.open(directory, 'owner', options);
  t.teardown(() => disk.close());
  const keys = Array.from({ length: count }, (_, i) => String(100_000 + i));
  const writeAll = (round: number): Promise<void> =>
    write(disk, ...keys.map((key): Change => [key, valueOf(key, round)]));
  await writeAll(0);
  return { directory, disk, keys, writeAll };
}

async function bufferBytes(): Promise<number> {
  for (let i = 0; i < 3; i += 1) {
    await nextTurn();
    globalThis.gc?.();
  }
  return process.memoryUsage().external;
}

t.test('a snapshot keeps 40 MiB of overwritten values in little memory', async (t) => {
  const { directory, disk, keys, writeAll } = await filled(t, 10_240);
  const before = await bufferBytes();
  const snapshot = disk.snapshot();
  await writeAll(1);
  await writeAll(2);
  const grown = (await bufferBytes()) - before;
  t.ok(grown < 4 * 2 ** 20, `${grown} bytes`, { skip: !globalThis.gc && 'needs --expose-gc' });
  const isKept = (key: string): boolean =>
    valueOf(key, 0).equals(snapshot.read(key, disk.index.entryOf(key)) as Buffer);
  t.ok(keys.every(isKept));
  t.notMatch((await readdir(directory)).join(), 'kept', 'a crash would leave no file');
  snapshot.close();
});

t.test('a snapshot that cannot keep its values fails, and the write succeeds', async (t) => {
  const { directory, disk, keys, writeAll } = await filled(t, 1024);
  const [key = ''] = keys;
  await mkdir(join(directory, 'kept-0'));
  const snapshot = disk.snapshot();
  await writeAll(1);
  t.throws(() => snapshot.read(key, disk.index.entryOf(key)), { code: 'RESOURCE_EXHAUSTED' });
  t.strictSame([disk.damage, disk.read(key)], [undefined, valueOf(key, 1)]);
  snapshot.close();
});

t.test('the manifest and LOG stay small, while reads and a snapshot continue', async (t) => {
  const { directory, disk, keys, writeAll } = await filled(t, 10, { historyBytesMax: 8192 });
  const [key = ''] = keys;
  const snapshot = disk.snapshot();
  await write(disk, ['constant', '1']);
  const seen = new Set<unknown>();
  const reading = setInterval(() => seen.add(disk.read('constant')), 0);
  t.teardown(() => clearInterval(reading));
  let largest = 0;
  for (let round = 1; round <= 80; round += 1) {
    await writeAll(round);
    await (await databaseOf(t, disk)).compactRange('\0', '\x7f');
    largest = Math.max(largest, historyBytes(directory));
  }
  t.ok(largest < 40_000, `${largest} bytes`);
  t.strictSame([...seen], ['1']);
  t.strictSame(snapshot.read(key, disk.index.entryOf(key)), valueOf(key, 0));
  t.strictSame(disk.read(key), valueOf(key, 80));
  snapshot.close();
});

t.test('the reader that stands in for LevelDB follows a compaction', async (t) => {
  const { directory, disk, keys, writeAll } = await filled(t, 10);
  const [key = ''] = keys;
  const database = await databaseOf(t, disk);
  await database.compactRange('~', '~');
  await writeAll(1);
  await database.compactRange('~', '~');
  const reader = await LevelReader.open(directory);
  await database.compactRange('\0', '\x7f');
  t.strictSame(reader.get(`k:${key}`)?.subarray(1), valueOf(key, 1));
});

t.test('a reopening does not scan the tombstones of batch markers synchronously', async (t) => {
  const { disk } = await filled(t, 10, { historyBytesMax: -Infinity });
  const { prototype } = LevelReader;
  const scans = t.capture(prototype, 'entries', Reflect.get(prototype, 'entries'));
  const before = await databaseOf(t, disk);
  await write(disk);
  t.equal(before.status, 'closed', 'the store has reopened its database');
  t.equal(scans().length, 0);
});
