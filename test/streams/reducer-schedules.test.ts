/** A reducer's result does not depend on when its state was read, cached or saved. */
import assert from 'node:assert/strict';
import t from 'tap';
import { fc, runs } from '../support/seeds.js';
import { codeOf, json, simulated } from './simulated-streams.js';

interface Item {
  text: string;
  draft?: string | undefined;
}

interface State {
  list: Item[];
  index: Record<string, Item> | null;
  sign: number;
  match: RegExpMatchArray | null;
  seen: unknown[];
}

type Message = { op: 'add' | 'edit' | 'clear' | 'negate' | 'match' | 'look'; id: string };

/** Relies on everything that a round trip through JSON changes. */
const chat = {
  version: 1,
  initial: { list: [], index: null, sign: 0, match: null, seen: [] } as State,
  reduce(state: State, { op, id }: Message): State {
    const index = (state.index ??= Object.create(null) as Record<string, Item>);
    const item = index[id];
    if (op === 'add') state.list.push((index[id] = { text: 'Hello' }));
    else if (op === 'edit' && item) item.text += ' world';
    else if (op === 'clear' && item) item.draft = undefined;
    else if (op === 'negate') state.sign = -state.sign;
    else if (op === 'match') state.match = id.match(/./);
    state.seen.push([
      Object.keys(item ?? { none: 0 }),
      1 / state.sign > 0,
      state.match?.input ?? '',
    ]);
    return state;
  },
};

const message = fc.record({
  op: fc.constantFrom('add', 'add', 'edit', 'edit', 'clear', 'negate', 'match', 'look'),
  id: fc.constantFrom('a', 'constructor', '__proto__'),
});

t.test(
  'under any schedule of reads, cold caches and trims',
  simulated(async (t, { open }) => {
    const reducers = { '': chat };
    const [one, other] = [await open({ reducers }), await open({ reducers })];
    const action = fc.constantFrom('nothing', 'read', 'read elsewhere', 'trim', 'trim elsewhere');
    const expected = new Map<string, unknown>();
    const schedule = fc.array(fc.tuple(message, action), { minLength: 2, maxLength: 8 });
    const property = fc.asyncProperty(schedule, async (steps) => {
      const path = `s${expected.size}`;
      await one.create(path, json);
      let model = structuredClone(chat.initial);
      for (const [sent, then] of steps) {
        const { nextOffset } = await one.append(path, sent);
        model = chat.reduce(model, sent);
        const gateway = then.endsWith('elsewhere') ? other : one;
        if (then.startsWith('read')) await gateway.state(path);
        if (then.startsWith('trim')) await gateway.trim(path, nextOffset);
      }
      expected.set(path, JSON.parse(JSON.stringify(model)));
      for (const gateway of [one, other])
        assert.deepEqual((await gateway.state(path)).state, expected.get(path));
    });
    await t.resolves(fc.assert(property, { numRuns: runs(30, 300) }));

    // Its cache is empty, as after an eviction.
    const cold = await open({ reducers });
    const found = new Map<string, unknown>();
    for (const path of expected.keys()) found.set(path, (await cold.state(path)).state);
    t.equal(JSON.stringify([...found]), JSON.stringify([...expected]));
  }),
);

t.test(
  'a state with properties that cannot be saved is rejected',
  simulated(async (t, { open }) => {
    const states = [
      Object.defineProperty({}, 'hidden', { value: 1 }),
      Object.defineProperty({}, 'total', { get: () => 1, enumerable: true }),
      { [Symbol('key')]: 1 },
      { toJSON: () => 1 },
    ];
    const reduce = (_: unknown, index: number): unknown => states[index];
    const streams = await open({ reducers: { '': { version: 1, initial: 0, reduce } } });
    for (const index of states.keys()) {
      await streams.create(`s${index}`, json);
      await streams.append(`s${index}`, [index]);
      t.equal(await codeOf(streams.state(`s${index}`)), 'REDUCER_FAILED');
    }
  }),
);
