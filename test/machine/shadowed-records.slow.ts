/** A store reads the current value of a key whose older entry LevelDB has left on a higher level. */
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import type { Test } from 'tap';
import t from 'tap';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { LevelReader } from '../../machine/level/level-reader.js';
import type { Change, DiskSnapshot } from '../../machine/store/state-disk.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { temporaryDirectory } from '../support/temporary.js';

type Database = ClassicLevel<string, Buffer>;
type Write = (...changes: Change[]) => Promise<void>;

const owner = 'owner';
const inlineBytes = 7000;
const keys = Array.from({ length: 500 }, (_, i) => String(1000 + i));
const [first, hot, last] = ['1000', '1001', '1499'];

async function openDisk(t: Test, directory: string): Promise<[LevelDisk, Database]> {
  const disk = await LevelDisk.open(directory, owner);
  t.teardown(() => disk.close());
  disk.allowValueFiles();
  return [disk, databaseOf(t, disk)];
}

function databaseOf(t: Test, disk: LevelDisk): Database {
  const prototype: Database = ClassicLevel.prototype;
  const calls = t.capture(prototype, 'snapshot', Reflect.get(prototype, 'snapshot'));
  disk.snapshot().close();
  const database = calls()[0]?.receiver as Database;
  calls.restore();
  return database;
}

/** Leaves `current` on level 2, below older entries of its key on level 1. */
async function shadowed(
  t: Test,
  current: Buffer | string | undefined,
  meanwhile?: (write: Write, disk: LevelDisk, snapshot: DiskSnapshot) => Promise<void>,
) {
  const directory = join(await temporaryDirectory(t), 'store');
  const [disk, database] = await openDisk(t, directory);
  const random = seededRandom(1);
  const write: Write = (...changes) => disk.write(changes, disk.applied + 1);
  const change = (key: string): Change => [key, random.bytes(inlineBytes)];
  // The second round is merged with the first, into several tables.
  for (let round = 0; round < 2; round += 1) {
    await write(...keys.map(change));
    await database.compactRange('\0', '\x7f');
  }
  // Without a table on level 1, the next one would go there whole, and not be split.
  await write(change(first), change(last));
  await database.compactRange('~', '~');

  const snapshot = disk.snapshot();
  for (let version = 0; version < 200; version += 1) await write(change(hot));
  await write([hot, current]);
  const record = database.getSync(`k:${hot}`);
  await database.compactRange(`k:${first}`, `k:${first}`);
  // If this fails after an update of classic-level, LevelDB has been fixed. Older stores can still have such tables.
  t.notSame(database.getSync(`k:${hot}`), record, 'LevelDB returns an older record');
  await meanwhile?.(write, disk, snapshot);
  snapshot.close();
  return { directory, disk, database, record, write };
}

const values = {
  bytes: Buffer.from('current'),
  JSON: '{"current":true}',
  'a value in a file': Buffer.alloc(20_000, 'current'),
};

for (const [kind, current] of Object.entries(values))
  t.test(`reads, snapshots and a restart find ${kind}`, async (t) => {
    const { directory, disk, record } = await shadowed(t, current);
    t.strictSame(disk.read(hot), current);
    const snapshot = disk.snapshot();
    t.strictSame(snapshot.read(hot, disk.index.entryOf(hot)), current);
    snapshot.close();
    await disk.close();

    const reader = await LevelReader.open(directory);
    const [entry] = reader.entries(`k:${hot}`);
    t.strictSame([reader.get(`k:${hot}`), entry?.[1]], [record, record], 'on a full disk');

    const [reopened] = await openDisk(t, directory);
    t.strictSame([reopened.damage, reopened.read(hot)], [undefined, current]);
  });

t.test('a snapshot finds its own version of a key that has changed since', async (t) => {
  const { disk, write } = await shadowed(t, values.bytes);
  const [snapshot, entry] = [disk.snapshot(), disk.index.entryOf(hot)];
  await write([hot, Buffer.from('later')]);
  t.strictSame([snapshot.read(hot, entry), disk.read(hot)], [values.bytes, Buffer.from('later')]);
  snapshot.close();
});

t.test('a deleted key does not return when LevelDB drops its deletion', async (t) => {
  const { directory, disk, database, write } = await shadowed(t, undefined);
  await write([first, values.bytes]);
  await database.compactRange(`k:${first}`, `k:${first}`);
  await disk.close();
  const [reopened] = await openDisk(t, directory);
  t.strictSame([reopened.damage, reopened.read(hot)], [undefined, undefined]);
});

t.test('a close during the snapshot still repeats its deletions', async (t) => {
  const { directory } = await shadowed(t, undefined, (_write, disk) => disk.close());
  const [reopened, database] = await openDisk(t, directory);
  await reopened.write([[first, values.bytes]], reopened.applied + 1);
  await database.compactRange(`k:${first}`, `k:${first}`);
  t.strictSame(await database.keys({ gte: `k:${hot}`, lte: `k:${hot}` }).all(), []);
});

t.test('the newest location of a value in a file is written again', async (t) => {
  const { database, record, write } = await shadowed(t, values['a value in a file']);
  await write();
  t.strictSame(database.getSync(`k:${hot}`), record);
});

t.test('nothing is repeated in a store that was cleared', async (t) => {
  const large = values['a value in a file'];
  const { disk, write } = await shadowed(t, large, (_write, disk) => disk.clear());
  await write([first, values.bytes]);
  const database = databaseOf(t, disk);
  t.strictSame(await database.keys({ gte: 'k:' }).all(), [`k:${first}`]);
});

t.test('a lack of file descriptors during the search is not damage', async (t) => {
  const { disk } = await shadowed(t, values.bytes);
  const calls = t.capture(LevelReader, 'shadowedValues', () => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE', syscall: 'open' });
  });
  t.throws(() => disk.read(hot), { code: 'EMFILE' });
  calls.restore();
  t.strictSame([disk.damage, disk.read(hot)], [undefined, values.bytes]);
});

t.test('a compaction between the point read and the search is not damage', async (t) => {
  const { disk, database } = await shadowed(t, values.bytes);
  const outdated = database.getSync(`k:${hot}`);
  await database.compactRange('\0', '\x7f');
  const calls = t.capture(database, 'getSync', () => {
    calls.restore();
    return outdated;
  });
  t.strictSame([disk.read(hot), disk.damage], [values.bytes, undefined]);
});

t.test('a key that is written again after its deletion stays', async (t) => {
  const during = await shadowed(t, undefined, (write) => write([hot, values.bytes]));
  await during.write();
  t.strictSame(during.disk.read(hot), values.bytes, 'during the snapshot');
  const after = await shadowed(t, undefined, async (write, _disk, snapshot) => {
    const written = write([hot, values.bytes]);
    snapshot.close();
    await written;
  });
  await after.write();
  t.strictSame(after.disk.read(hot), values.bytes, 'in the batch that repeats the deletion');
});

t.test('a value that no table has is still damage', async (t) => {
  const { disk } = await shadowed(t, values.bytes);
  const snapshot = disk.snapshot();
  t.throws(() => snapshot.read(hot, disk.index.entryOf(first)), /does not match its checksum/);
  snapshot.close();
  t.ok(disk.damage);
});
