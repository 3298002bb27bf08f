/** A store behaves the same wherever its state has been, or reports that it is corrupt. */
import { deepStrictEqual } from 'node:assert';
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { nonJsonValues } from '../support/non-json-values.js';
import { fc, runs } from '../support/seeds.js';
import { temporaryDirectory } from '../support/temporary.js';
import { ClassicLevel } from 'classic-level';

const openLevel = async (directory: string) =>
  KeyValueStore.open(await LevelDisk.open(directory, 'test'));

const unit = fc.constantFrom('a', '1', '\0', 'é', '\ud83d', '\ude00', '\ufeff', '\ufffd', '\uffff');
const text = fc.string({ unit, maxLength: 3 });
const longText = fc.tuple(text, fc.nat(100), text).map(([a, count, b]) => a.repeat(count) + b);
const anything = fc.oneof(
  fc.anything({
    stringUnit: unit,
    maxDepth: 2,
    withBigInt: true,
    ...nonJsonValues,
  }),
  fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  fc.constantFrom<unknown>(Symbol('s'), () => 1, -0, 1, NaN, undefined),
);
const change = fc.record({
  method: fc.constantFrom('set', 'set', 'set', 'delete'),
  key: fc.oneof(text, longText, anything),
  value: anything,
});

function outcomeOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return String(error);
  }
}

function digestOf(store: KeyValueStore): string {
  const scan = store.digest();
  for (;;) {
    const step = scan.next();
    if (step.done === true) return step.value;
  }
}

t.test('any key and value is the same in memory, on disk, restarted and restored', async (t) => {
  const root = await temporaryDirectory(t);
  let count = 0;
  const property = fc.asyncProperty(fc.array(change, { minLength: 50 }), async (changes) => {
    const apply = (store: KeyValueStore) =>
      changes.map(({ method, key, value }) =>
        outcomeOf(() => store.transact(() => store[method](key as never, value as never))),
      );
    const observe = (store: KeyValueStore) => [
      changes.map(({ key }) => [store.has(key as never), store.get(key as never)]),
      [...store.entries()],
      store.size,
      digestOf(store),
    ];
    const directory = join(root, String(count++));
    const [memory, disk] = [await KeyValueStore.open(null), await openLevel(directory)];
    deepStrictEqual(apply(disk), apply(memory));
    const expected = observe(memory);
    deepStrictEqual(observe(disk), expected);
    await disk.advance(1);
    await disk.close();
    const [restarted, restored] = [await openLevel(directory), await KeyValueStore.open(null)];
    await restored.restore(Readable.from(memory.copy()), 1);
    for (const store of [restarted, restored]) deepStrictEqual(observe(store), expected);
    await restarted.close();
  });
  await t.resolves(fc.assert(property, { numRuns: runs(30, 300) }));
});

t.test('a range selects the same keys as a filter, in both directions', async (t) => {
  const key = text.map((each) => Buffer.from(each).toString());
  const range = fc.record({ prefix: key, from: key, to: key }, { requiredKeys: [] });
  const property = fc.asyncProperty(
    fc.uniqueArray(key, { minLength: 30 }),
    range,
    async (keys, range) => {
      const store = await KeyValueStore.open(null);
      store.transact(() => keys.forEach((each) => store.set(each, 1)));
      const { prefix = '', from = '', to } = range;
      const expected = keys
        .filter(
          (each) => each.startsWith(prefix) && each >= from && (to === undefined || each < to),
        )
        .toSorted();
      const found = (reverse: boolean) =>
        [...store.entries({ ...range, reverse })].map(([each]) => each);
      deepStrictEqual([found(false), found(true).toReversed()], [expected, expected]);
    },
  );
  await t.resolves(fc.assert(property, { numRuns: runs(300, 3000) }));
});

t.test("a block lost from LevelDB's write-ahead log is detected", async (t) => {
  const root = await temporaryDirectory(t);
  const original = join(root, 'original');
  const store = await openLevel(original);
  for (let i = 1; i <= 300; i += 1) {
    store.transact(() => store.set(`key ${i}`, 'x'.repeat(1000)));
    await store.advance(i);
    if (i % 5 === 0) await store.flush();
  }
  await store.close();
  const name = (await readdir(original)).find((each) => each.endsWith('.log')) ?? '';
  for (const at of [0, 2 ** 15, 150_000]) {
    const damaged = join(root, String(at));
    await cp(original, damaged, { recursive: true });
    const bytes = await readFile(join(damaged, name));
    await writeFile(join(damaged, name), bytes.fill(0, at, at + 2 ** 15));
    const opened = await openLevel(damaged);
    t.throws(() => opened.get('key 1'), { code: 'DATA_CORRUPT', message: /rebuilt from the log/ });
    t.equal(opened.applied, 0);
    await opened.close();
  }
  const intact = await openLevel(original);
  t.equal(intact.size, 300);
  await intact.close();
});

t.test('a lost write is detected also in a store without checksums', async (t) => {
  const directory = await temporaryDirectory(t);
  await (await openLevel(directory)).close();
  const database = new ClassicLevel(directory);
  await database.put('batch:7', '');
  await database.close();
  const store = await openLevel(directory);
  t.throws(() => store.size, { code: 'DATA_CORRUPT', message: /has lost a write/ });
  await store.close();
});
