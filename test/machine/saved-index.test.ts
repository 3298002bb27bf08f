/** The saved index on a simulated file system, beside a model of the database that it describes. */
import assert from 'node:assert/strict';
import t from 'tap';
import { absent, checksumIn, indexEntry } from '../../machine/index/index-entry.js';
import { KeyIndex } from '../../machine/index/key-index.js';
import { SavedIndex } from '../../machine/index/saved-index.js';
import { MemoryDisk } from '../../testing/memory-disk.js';
import type { Dice } from '../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';

const directory = '/store';
const path = `${directory}/index`;
const policy = { keysMin: 20, changeBytesMin: 1500 };

/** What survives in LevelDB: every batch, whole or not at all. */
interface Database {
  entries: Map<string, number>;
  stamp: string;
}

const sumOf = ({ entries }: Database) =>
  [...entries.values()].reduce((sum, entry) => (sum + checksumIn(entry)) >>> 0, 0);

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));

/** A store and its disk, which use the index as KeyValueStore and LevelDisk do. */
class Store {
  readonly saved: SavedIndex;
  index = new KeyIndex();
  readonly #dice: Dice;
  readonly #database: Database;
  #dirty = new Map<string, number>();

  constructor(disk: MemoryDisk, database: Database, dice: Dice) {
    this.saved = new SavedIndex(disk, directory, policy);
    this.#database = database;
    this.#dice = dice;
  }

  /** Resolves with whether the file was used. */
  async open(): Promise<boolean> {
    const { entries, stamp } = this.#database;
    const loaded = await this.saved.load(stamp, sumOf(this.#database));
    if (loaded === undefined) for (const [key, entry] of entries) this.index.load(key, entry);
    this.index = loaded ?? this.index;
    const found = this.index.keys.every(1).map((key) => [key, this.index.entryOf(key)] as const);
    assert.deepEqual(new Map(found), entries);
    this.saved.review(this.index, stamp);
    return loaded !== undefined;
  }

  /** The store stays ahead of each batch, and of each save. */
  async write(count = 1, deletesPercent = 30): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      const batch = this.#dirty;
      this.#dirty = new Map();
      this.#change(deletesPercent);
      for (const [key, entry] of batch) this.index.record(key, entry);
      const stamp = `history ${this.#dice.below(2 ** 30)}`;
      await this.saved.append({ keys: [...batch.keys()], entries: [...batch.values()] }, stamp);
      await this.onAppended();
      for (const [key, entry] of batch)
        if (entry === absent) this.#database.entries.delete(key);
        else this.#database.entries.set(key, entry);
      this.#database.stamp = stamp;
      this.#change(deletesPercent);
      this.saved.review(this.index, stamp);
      // A save may end before the next batch, which would correct its unwritten keys.
      for (let turns = this.#dice.below(2) * 12; turns > 0; turns -= 1) await nextTurn();
    }
  }

  onAppended = (): Promise<unknown> => nextTurn();

  #change(deletesPercent: number): void {
    const { below } = this.#dice;
    for (let left = below(12); left > 0; left -= 1) {
      const key = `key/é${below(600)}`;
      const isDeleted = below(100) < deletesPercent;
      if (isDeleted) this.index.delete(key);
      else this.index.add(key);
      this.#dirty.set(
        key,
        isDeleted ? absent : indexEntry(below(2 ** 32), below(999), below(2) > 0, below(9) === 0),
      );
    }
  }
}

async function start(seed: number) {
  const dice = diceOf(seededRandom(seed));
  const disk = new MemoryDisk({ seed, delay: () => (dice.below(2) ? nextTurn() : undefined) });
  await disk.makeDirectory(directory);
  disk.writeBack();
  const database: Database = { entries: new Map(), stamp: '' };
  const store = new Store(disk, database, dice);
  await store.open();
  await store.write(30);
  await store.saved.close();
  return { dice, disk, database };
}

t.test('after a power cut at any moment, also during a save, the file has the index', async (t) => {
  let cutSaves = 0;
  for (const seed of seeds(6, 200)) {
    const started = await start(seed);
    const { dice, database } = started;
    let { disk } = started;
    for (let life = 0; life < 20; life += 1) {
      const store = new Store(disk, database, dice);
      assert.ok(await store.open(), `seed ${seed}, life ${life}`);
      let isCut = false;
      const cut = disk.powerCut.then(() => (isCut = true));
      // The batch whose changes were appended last may never reach the database.
      store.onAppended = () => nextTurn().then(() => isCut && new Promise(() => {}));
      disk.cutPowerAt(1 + dice.below(40));
      await Promise.race([cut, store.write(1000)]);
      if (disk.files().some((file) => file.path.endsWith('.new'))) cutSaves += 1;
      disk = disk.crash(seed + life);
    }
  }
  t.ok(cutSaves > 10, `${cutSaves} saves were interrupted`);
});

t.test('a damaged file is discarded, and replaced', async (t) => {
  for (const seed of seeds(40, 1000)) {
    const { dice, disk, database } = await start(seed);
    const content = disk.contentOf(path);
    const at = dice.below(content.length);
    const file = await disk.open(path, 'write');
    if (seed % 3 === 0) await file.truncate(at);
    else await file.write([Buffer.of(content.readUInt8(at) ^ (1 << dice.below(8)))], at);
    await file.close();
    for (const isLoaded of [false, true]) {
      const store = new Store(disk, database, dice);
      assert.equal(await store.open(), isLoaded, `seed ${seed}`);
      await store.saved.close();
    }
  }
  t.pass('every index was right');
});

t.test('a file is discarded if the database has another stamp or sum', async (t) => {
  const changes: ((database: Database) => unknown)[] = [
    (database) => (database.stamp = 'written by another release'),
    (database) => database.entries.set('other', indexEntry(1, 1)),
  ];
  for (const change of changes) {
    const { dice, disk, database } = await start(1);
    change(database);
    t.equal(await new Store(disk, database, dice).open(), false);
  }
});

t.test('the file follows the number of keys, and goes when few are left', async (t) => {
  const { dice, disk, database } = await start(1);
  const store = new Store(disk, database, dice);
  await store.open();
  let bytesMax = 0;
  for (let round = 0; round < 1000; round += 1) {
    await store.write();
    bytesMax = Math.max(bytesMax, (await disk.lengthOf(path)) ?? 0);
  }
  t.ok(bytesMax > 5000 && bytesMax < 15_000, `${bytesMax} bytes for ${database.entries.size} keys`);
  await store.write(400, 100);
  await store.saved.close();
  t.same(disk.files(), []);
});

t.test('a full disk fails no write, gets the space back, and has a file again later', async (t) => {
  const { dice, disk, database } = await start(1);
  const store = new Store(disk, database, dice);
  await store.open();
  disk.roomBytes = disk.usedBytes;
  await store.write(50);
  t.same(disk.files(), []);
  disk.roomBytes = Infinity;
  await store.write(50);
  await store.saved.close();
  t.equal(await new Store(disk, database, dice).open(), true);
});
