/** The reader of a closed LevelDB finds what LevelDB does. */
import { appendFile, cp, readdir, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import t from 'tap';
import { LevelReader } from '../../machine/level/level-reader.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';
import { temporaryDirectory } from '../support/temporary.js';

type Database = ClassicLevel<string, Buffer>;

const prefixes = ['', 'k:', 'k:é/', 'k:\u{1F600}', 'k:\uFFFD', 'k:\0'];
const keys = prefixes.flatMap((prefix) => Array.from({ length: 150 }, (_, i) => prefix + i));

/** The smallest buffers and tables, so that little data reaches several levels. */
async function openSmall(directory: string): Promise<Database> {
  const sizes = { writeBufferSize: 2 ** 16, maxFileSize: 2 ** 20 };
  const database: Database = new ClassicLevel(directory, { valueEncoding: 'buffer', ...sizes });
  await database.open();
  return database;
}

/** Opening changes the files, so LevelDB gets a copy. */
async function differences(directory: string, copy: string): Promise<string[]> {
  await cp(directory, copy, { recursive: true });
  const database = await openSmall(copy);
  const expected = await database.iterator().all();
  const expectedFrom = await database.keys({ gte: 'k:é' }).all();
  await database.close();
  const reader = await LevelReader.open(directory);
  const values = new Map(expected);
  const isSame = (key: string, value?: Buffer): boolean =>
    value === undefined ? !values.has(key) : values.get(key)?.equals(value) === true;
  const entries = [...reader.entries('')];
  const order = (found: readonly [string, Buffer][]): string => found.map(([key]) => key).join();
  return [
    ...[...keys, '\u{10FFFF}'].filter((key) => !isSame(key, reader.get(key))),
    ...entries.filter(([key, value]) => !isSame(key, value)).map(([key]) => `entry ${key}`),
    ...(order(entries) === order(expected) ? [] : ['the order']),
    ...(order([...reader.entries('k:é')]) === expectedFrom.join() ? [] : ['the range']),
  ];
}

t.test('overwrites, deletions and compactions', async (t) => {
  for (const seed of seeds(1, 20)) {
    const random = seededRandom(seed);
    const { below } = diceOf(random);
    const root = await temporaryDirectory(t);
    const directory = join(root, 'store');
    const valueOf = (): Buffer =>
      below(2) === 0 ? random.bytes(below(12_000)) : Buffer.alloc(below(5000), `${below(99)};`);
    for (let round = 0; round < 4; round += 1) {
      const database = await openSmall(directory);
      // An open snapshot keeps several entries of one key in a level.
      const snapshots = [];
      for (let batch = 0; batch < 40; batch += 1) {
        const changed = Array.from({ length: below(30) }, () => keys[below(keys.length)] ?? '');
        await database.batch(
          changed.map((key) =>
            below(4) === 0 ? { type: 'del', key } : { type: 'put', key, value: valueOf() },
          ),
        );
        if (below(8) === 0) snapshots.push(database.snapshot());
        if (below(30) === 0) await database.compactRange('k:', 'k:é');
      }
      await database.close();
      t.same(await differences(directory, join(root, `${round}`)), [], `seed ${seed}`);
    }
  }
});

t.test('a write that was cut off is ignored', async (t) => {
  const root = await temporaryDirectory(t);
  const directory = join(root, 'store');
  const database = await openSmall(directory);
  // The first record leaves less than a header of its block.
  await database.put('k:1', Buffer.alloc(32_738, 1));
  await database.put('k:2', Buffer.alloc(20, 2));
  await database.put('k:1', Buffer.alloc(70_000, 3));
  await database.close();
  const names = await readdir(directory);
  const pathOf = (part: string): string =>
    join(directory, names.find((name) => name.includes(part)) ?? part);
  await appendFile(pathOf('MANIFEST'), Buffer.from([1, 2, 3, 4, 50, 0, 1, 7]));
  const { size } = await stat(pathOf('.log'));
  for (const length of [size, size - 1, 65_536, 32_820, 32_770, 32_766, 100, 0]) {
    await truncate(pathOf('.log'), length);
    t.same(await differences(directory, join(root, `${length}`)), [], `${length} bytes`);
  }
});

t.test('a directory without a database is empty', async (t) => {
  const reader = await LevelReader.open(await temporaryDirectory(t));
  t.same([reader.get('head'), ...reader.entries('')], [undefined]);
});
