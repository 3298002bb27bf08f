import t from 'tap';
import { SortedKeys } from '../../machine/store/sorted-keys.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { firstSeed } from '../harness/seeds.js';

t.test('keys stay in order, whatever comes and goes', async (t) => {
  const random = seededRandom(firstSeed);
  const keys = new SortedKeys();
  const model = new Set<string>();
  for (let i = 0; i < 20_000; i += 1) {
    const key = `k${Math.floor(random.fraction() * 5000)}`;
    // First more keys than fit into a few pieces, then fewer.
    if (random.fraction() < (i < 10_000 ? 0.8 : 0.2)) {
      keys.add(key);
      model.add(key);
    } else {
      keys.delete(key);
      model.delete(key);
    }
    if (keys.has(key) !== model.has(key)) t.fail(`${key} after ${i} changes`);
  }
  const expected = [...model].toSorted((a, b) => (a < b ? -1 : 1));
  const forwards: string[] = [];
  for (let key = keys.next(''); key !== undefined; key = keys.next(`${key}\0`)) forwards.push(key);
  const backwards: string[] = [];
  for (let key = keys.previous(); key !== undefined; key = keys.previous(key)) backwards.push(key);
  t.same(forwards, expected);
  t.same(backwards.toReversed(), expected);
  t.equal(keys.size, model.size);
  for (const [from, to] of [
    ['', 'z'],
    ['k1', 'k4'],
    ['k25', 'k26'],
    ['x', 'z'],
  ] as const) {
    const rest = expected.filter((key) => key >= from);
    t.equal(keys.count(from, to), rest.filter((key) => key < to).length);
    for (const skip of [0, 300, 5000])
      t.same(keys.slice(from, skip, 400), rest.slice(skip, skip + 400));
  }
});

t.test('the neighbours of a key need not be there', async (t) => {
  const keys = new SortedKeys();
  t.equal(keys.next(''), undefined);
  t.equal(keys.previous(), undefined);
  for (const key of ['b', 'd']) keys.add(key);
  t.same(
    ['a', 'b', 'c', 'e'].map((key) => keys.next(key)),
    ['b', 'b', 'd', undefined],
  );
  t.same(
    ['a', 'b', 'c', 'e'].map((key) => keys.previous(key)),
    [undefined, undefined, 'b', 'd'],
  );
});
