import { deepStrictEqual, strictEqual } from 'node:assert';
import t from 'tap';
import { KeyPage } from '../../../machine/index/key-page.js';
import type { FrozenPages } from '../../../machine/index/sorted-keys.js';
import { SortedKeys } from '../../../machine/index/sorted-keys.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';

const units = ['a', 'b', '\0', '\x7f', '\x80', 'é', '\u07ff', '\u0800', '\ud83d', '\ude00'].concat([
  '\ufeff',
  '\ufffd',
  '\uffff',
]);

const padded = (number: number) => String(number).padStart(8, '0');

const shapes: Record<string, (dice: Dice, step: number) => string> = {
  scattered: ({ below }) => `k${below(3000)}`,
  ascending: (_, step) => `queue/${padded(step)}`,
  descending: (_, step) => `queue/${padded(1e7 - step)}`,
  'interleaved runs': ({ below }, step) => `stream/${below(5)}/${padded(step)}`,
  'any code units': ({ below, pick }) =>
    Array.from({ length: below(6) }, () => pick(units)).join(''),
  long: ({ below, pick }) => pick(units).repeat(pick([1, 300, 1500, 9000])) + below(40),
};

/** A plain sorted array. */
class Model {
  readonly entries: [string, number][] = [];

  firstFrom(key: string): number {
    let [low, high] = [0, this.entries.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.entries[middle]?.[0] ?? '') < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the previous number. */
  change(key: string, number?: number): number | undefined {
    const at = this.firstFrom(key);
    const added: [string, number][] = number === undefined ? [] : [[key, number]];
    return this.entries.splice(at, this.entries[at]?.[0] === key ? 1 : 0, ...added)[0]?.[1];
  }
}

function pagesOf(frozen: FrozenPages): KeyPage[] {
  const pages = [];
  for (let page; (page = frozen.next()) !== undefined;)
    pages.push(KeyPage.read(Buffer.concat(page.image()), 0)[0]);
  return pages;
}

function compare(keys: SortedKeys, model: Model, one: string, other: string, skip: number): void {
  const [from, to] = one < other ? [one, other] : [other, one];
  const { entries } = model;
  const at = model.firstFrom(from);
  strictEqual(keys.size, entries.length);
  strictEqual(keys.numberOf(from), entries[at]?.[0] === from ? entries[at][1] : undefined);
  strictEqual(keys.next(from), entries[at]?.[0]);
  strictEqual(keys.previous(from), entries[at - 1]?.[0]);
  strictEqual(keys.previous(), entries.at(-1)?.[0]);
  strictEqual(keys.count(from, to), model.firstFrom(to) - at);
  const slice = entries.slice(at + skip, at + skip + 3).map(([key]) => key);
  deepStrictEqual(keys.slice(from, skip, 3), slice);
}

for (const [shape, keyOf] of Object.entries(shapes)) {
  t.test(`the index equals a sorted array, with keys that are ${shape}`, async (t) => {
    const steps = shape === 'long' ? 600 : 6000;
    for (const seed of seeds(3, 60)) {
      const dice = diceOf(seededRandom(seed));
      const { below } = dice;
      let keys = new SortedKeys();
      const model = new Model();
      let frozen = { pages: keys.freeze(), entries: [...model.entries] };
      const anyKey = (step: number) =>
        model.entries[below(model.entries.length + 1)]?.[0] ?? keyOf(dice, step);
      for (let step = 0; step < steps; step += 1) {
        // It first grows to many pages, and then shrinks to none.
        const isSet = below(10) < (step < steps / 2 ? 8 : 1);
        const key = isSet === below(10) > 0 ? keyOf(dice, step) : anyKey(step);
        if (below(2) === 0) keys.has(key);
        const number = isSet ? -(2 ** 52) - step : undefined;
        const before = model.change(key, number);
        if (number === undefined) strictEqual(keys.delete(key), before);
        else keys.set(key, number);
        compare(
          keys,
          model,
          below(2) ? key : keyOf(dice, step),
          anyKey(step),
          below(2) * below(400),
        );
        if (below(steps / 20) > 0) continue;
        const unchanged = pagesOf(frozen.pages).flatMap((page) => page.entries());
        deepStrictEqual(unchanged, frozen.entries);
        if (below(4) === 0) keys = new SortedKeys(pagesOf(keys.freeze()));
        frozen = { pages: keys.freeze(), entries: [...model.entries] };
        const everySeventh = model.entries.filter((_, at) => at % 7 === 6).map(([each]) => each);
        deepStrictEqual(keys.every(7), everySeventh);
      }
      t.equal(keys.size, model.entries.length, `seed ${seed}`);
    }
  });
}

t.test('pages stay well filled in any order, and are merged when keys are deleted', async (t) => {
  const dice = diceOf(seededRandom(1));
  for (const shape of ['ascending', 'descending', 'interleaved runs']) {
    const keys = new SortedKeys();
    const names = Array.from({ length: 10_000 }, (_, step) => shapes[shape]?.(dice, step) ?? '');
    for (let first = 0; first < 256; first += 1) keys.set(`a${padded(first)}`, 1);
    for (const name of names) keys.set(name, 1);
    t.ok(pagesOf(keys.freeze()).length <= keys.size / 100, shape);
    names.forEach((name, step) => step % 50 > 0 && keys.delete(name));
    t.ok(pagesOf(keys.freeze()).length <= keys.size / 32, shape);
  }
});

t.test('a page that a frozen view has passed is changed in place', async (t) => {
  const keys = new SortedKeys();
  keys.set('a', 1);
  const frozen = keys.freeze();
  const page = frozen.next();
  frozen.close();
  keys.set('a', 2);
  t.equal(page?.numberAt(0), 2);
});
