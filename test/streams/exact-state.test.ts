/** The quick path of saving a reducer's state agrees with the general one. */
import t from 'tap';
import { encodeExact, isPlainTree } from '../../streams/service/exact-state.js';
import { encodeState, saveState } from '../../streams/service/reducer.js';
import { fc, runs } from '../support/seeds.js';

function outcomeOf(save: () => unknown): string {
  try {
    return JSON.stringify(save());
  } catch (error) {
    return String(error);
  }
}

function agrees(state: unknown): boolean {
  const general = () => ({ state: encodeState(state), exact: encodeExact(state) });
  return outcomeOf(() => saveState(state)) === outcomeOf(general);
}

t.test('for random values', async (t) => {
  const odd = { withDate: true, withMap: true, withNullPrototype: true, withSparseArray: true };
  const values = fc.oneof(fc.jsonValue(), fc.anything(), fc.anything(odd));
  t.doesNotThrow(() => fc.assert(fc.property(values, agrees), { numRuns: runs(500, 20_000) }));
});

t.test('for what JSON would change or drop', async (t) => {
  const shared = {};
  const cycle: unknown[] = [];
  cycle.push(cycle);
  for (const value of [
    [shared, shared],
    cycle,
    -0,
    undefined,
    'x'.match(/x/),
    Object.assign(Array<unknown>(1), { name: 1 }),
    { [Symbol('s')]: 1 },
    Object.defineProperty({}, 'hidden', { value: 1 }),
    Object.defineProperty({}, 'computed', { get: () => 1, enumerable: true }),
    Object.defineProperty([], 0, { get: () => 1, enumerable: true }),
    { toJSON: () => 1 },
    new (class Cart {
      items = [];
    })(),
  ]) {
    t.notOk(isPlainTree({ value }));
    t.ok(agrees({ value }));
  }
  t.ok(isPlainTree({ list: [1, 'a', null, { on: true }, []] }));
});
