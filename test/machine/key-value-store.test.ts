import { join } from 'node:path';
import t from 'tap';
import type { Value } from '../../machine/store/store-values.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { KeyIndex } from '../../machine/index/key-index.js';
import type { StateDisk } from '../../machine/store/state-disk.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { firstSeed } from '../support/seeds.js';
import { temporaryDirectory } from '../support/temporary.js';

const owner = 'test';

for (const where of ['in memory', 'on a disk'] as const) {
  t.test(`a store ${where} is like a map, in order, and takes back what fails`, async (t) => {
    const directory = join(await temporaryDirectory(t), 'state');
    const open = async () =>
      KeyValueStore.open(where === 'in memory' ? null : await LevelDisk.open(directory, owner));
    const random = seededRandom(firstSeed);
    const { below } = diceOf(random);
    let store = await open();
    let model = new Map<string, Value>();
    for (let round = 1; round <= 300; round += 1) {
      const after = new Map(model);
      const isFailing = below(4) === 0;
      const change = () => {
        for (let i = below(20); i > 0; i -= 1) {
          const key = `${below(3)}/${below(200)}`;
          if (below(3) === 0) {
            store.delete(key);
            after.delete(key);
          } else {
            const value = below(2) === 0 ? { round, i } : Buffer.alloc(below(50), round);
            store.set(key, value);
            after.set(key, value);
          }
          t.same(store.get(key), after.get(key));
        }
        if (isFailing) throw new Error('on purpose');
      };
      if (isFailing) t.throws(() => store.transact(change), /on purpose/);
      else {
        store.transact(change);
        model = after;
      }
      await store.advance(round);
      if (round % 100 === 0 && where === 'on a disk') {
        await store.close();
        store = await open();
        t.equal(store.applied, round);
      }
    }
    const inOrder = [...model].toSorted(([a], [b]) => (a < b ? -1 : 1));
    t.same([...store.entries()], inOrder);
    const some = inOrder.filter(([key]) => key.startsWith('1/'));
    t.same([...store.entries({ prefix: '1/' })], some);
    t.same(
      [...store.entries({ prefix: '1/', reverse: true, limit: 3 })],
      some.toReversed().slice(0, 3),
    );
    t.same(
      [...store.entries({ from: '1/5', to: '2/' })],
      inOrder.filter(([key]) => key >= '1/5' && key < '2/'),
    );
    await store.close();
  });
}

t.test('a value cannot be changed from outside, and must be JSON or bytes', async (t) => {
  const store = await KeyValueStore.open(null);
  const list = [1];
  store.transact(() => store.set('list', list));
  list.push(2);
  store.get<number[]>('list')?.push(3);
  t.same(store.get('list'), [1]);
  t.throws(() => store.transact(() => store.set('f', () => 1)), { code: 'INVALID_ARGUMENT' });
});

t.test('a copy has the state of its beginning, whatever changes meanwhile', async (t) => {
  const random = seededRandom(firstSeed);
  const { below } = diceOf(random);
  const directory = join(await temporaryDirectory(t), 'state');
  const store = await KeyValueStore.open(null);
  const change = () => {
    const key = `key ${below(300)}`;
    if (below(3) === 0) store.delete(key);
    else store.set(key, `value ${below(1000)}`);
  };
  const restored = await KeyValueStore.open(await LevelDisk.open(directory, owner));
  for (let round = 1; round <= 10; round += 1) {
    for (let i = 0; i < 200; i += 1) store.transact(change);
    const expected = [...store.entries()];
    const pieces: Buffer[] = [];
    for (const piece of store.copy()) {
      pieces.push(piece);
      for (let i = below(5); i > 0; i -= 1) store.transact(change);
    }
    await restored.restore(piecesOf(pieces), round);
    t.same([...restored.entries()], expected);
  }
  await restored.close();
  const again = await KeyValueStore.open(await LevelDisk.open(directory, owner));
  t.equal(again.applied, 10);
  // One that ends in the middle leaves nothing.
  const half = Buffer.concat([...store.copy()]).subarray(0, 1001);
  await t.rejects(again.restore(piecesOf([half]), 11), { code: 'DATA_CORRUPT' });
  await again.close();
  const empty = await KeyValueStore.open(await LevelDisk.open(directory, owner));
  t.same([empty.applied, empty.size], [0, 0]);
  await empty.close();
});

/** Cut where no record ends. */
async function* piecesOf(records: readonly Buffer[]): AsyncGenerator<Buffer, void> {
  const bytes = Buffer.concat(records);
  for (let at = 0; at < bytes.length; at += 777) yield bytes.subarray(at, at + 777);
}

t.test('a value larger than the cache is kept until it is written', async (t) => {
  const directory = join(await temporaryDirectory(t), 'state');
  const store = await KeyValueStore.open(await LevelDisk.open(directory, owner));
  const length = 65 * 2 ** 20;
  store.transact(() => store.set('large', Buffer.alloc(length)));
  t.equal(store.get<Buffer>('large')?.length, length);
  await store.close();
});

t.test(
  'a snapshot has the values of its start, whether or not they had been written',
  async (t) => {
    const directory = join(await temporaryDirectory(t), 'state');
    const store = await KeyValueStore.open(await LevelDisk.open(directory, owner));
    const keys = ['written', 'writing', 'dirty'];
    const change = (work: () => void) => {
      store.transact(work);
      return store.advance(store.applied + 1);
    };
    await change(() => keys.forEach((key) => store.set(key, 1)));
    await store.flush();
    // Large enough to start a write.
    await change(() => store.set('writing', Buffer.alloc(2 ** 23)));
    await change(() => store.set('dirty', 2));
    const expected = Buffer.concat([...store.copy()]);
    const snapshot = store.copy();
    await change(() => keys.forEach((key) => store.delete(key)));
    await change(() => store.set('new', 3));
    await store.flush();
    t.ok(Buffer.concat([...snapshot]).equals(expected));
    await store.close();
  },
);

t.test(
  'bulk data is written early, but rewritten values and short-lived keys are not',
  async (t) => {
    const written: string[] = [];
    const disk: StateDisk = {
      applied: 0,
      metadata: { version: 1 },
      index: new KeyIndex(),
      damage: undefined,
      read: () => undefined,
      snapshot: () => ({ read: () => undefined, close() {} }),
      write: async (changes) => void written.push(...changes.map(([key]) => key)),
      async clear() {},
      async close() {},
    };
    const store = await KeyValueStore.open(disk);
    const fill = async (bytes: number) => {
      store.transact(() => {
        for (let i = 0; i < 500; i += 1) store.set(`k${i}`, Buffer.alloc(bytes));
        store.set('short-lived', true);
        store.delete('short-lived');
      });
      await store.advance(store.applied + 1);
      const count = written.splice(0).length;
      await store.flush();
      return [count, written.splice(0).length];
    };
    t.equal((await fill(3000))[0], 500);
    t.same(await fill(3100), [0, 500]);
  },
);
