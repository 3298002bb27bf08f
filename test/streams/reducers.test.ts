/** A stream's state equals the reduction of its whole history, whatever was trimmed and whichever gateway is asked. */
import t from 'tap';
import type { Reducer } from '../../index.js';
import { Streams } from '../../index.js';
import { codeOf, json, messagesOf, request, simulated } from './simulated-streams.js';

const sum: Reducer<number, number> = {
  version: 1,
  initial: 0,
  reduce(state, message) {
    if (message < 0) throw new Error('secret');
    return state + message;
  },
};
const reducers = { 'sum/': sum };

async function fill(streams: Streams, path: string, ...messages: number[]): Promise<string> {
  await streams.create(path, json);
  return (await streams.append(path, messages)).nextOffset;
}

const stateOf = async (streams: Streams, path: string) => (await streams.state(path)).state;

t.test(
  'the state survives trims, forks and tiering, but not deletion',
  simulated(async (t, { open, admin, pause }) => {
    await Streams.enableTiering(admin);
    const a = await open({ reducers, hotBytes: 1 });
    const [one, two, three] = [
      await fill(a, 'sum/s', 1, 2),
      await fill(a, 'sum/s', 4),
      await fill(a, 'sum/s', 8),
    ];
    const nextOffset = await fill(a, 'sum/s', 16);
    await pause(10_000);
    t.same(await a.state('sum/s'), { state: 31, nextOffset, version: 1 });
    await a.trim('sum/s', two);
    await a.fork('sum/s', 'sum/f', { at: three });
    const b = await open({ reducers });
    t.same([await stateOf(b, 'sum/s'), await stateOf(b, 'sum/f')], [31, 15]);

    await t.rejects(b.read('sum/s', { from: one }).next(), {
      code: 'OFFSET_TRIMMED',
      message: /call state\(\)/,
    });
    const gone = await request(b, `sum/s?offset=${one}&live=sse`);
    t.same([gone.status, gone.headers.get('link')], [410, '<?view=state>; rel="state"']);
    t.same(await (await request(b, 'sum/s?view=state')).json(), {
      state: 31,
      nextOffset,
      version: 1,
    });

    await a.delete('sum/f');
    await fill(a, 'sum/f', 100, 200, 300);
    t.equal(await stateOf(b, 'sum/f'), 600);
  }),
);

t.test(
  'concurrent trims leave a usable state',
  simulated(async (t, { open }) => {
    const a = await open({ reducers });
    const offsets = [
      await fill(a, 'sum/s', 1),
      await fill(a, 'sum/s', 2),
      await fill(a, 'sum/s', 4),
    ];
    // The calls of one gateway are ordered, so only trims through different ones can race.
    const trims = [];
    for (const offset of offsets.toReversed())
      trims.push({ offset, gateway: await open({ reducers }) });
    await Promise.all(trims.map(({ offset, gateway }) => codeOf(gateway.trim('sum/s', offset))));
    t.equal(await stateOf(await open({ reducers }), 'sum/s'), 7);
  }),
);

t.test(
  'a gateway without the reducer cannot trim its input, and serves the saved state',
  simulated(async (t, { open }) => {
    const [plain, a] = [await open(), await open({ reducers })];
    const [one, two] = [await fill(plain, 'sum/s', 1), await fill(plain, 'sum/s', 2)];
    t.equal(await codeOf(plain.state('sum/s')), 'REDUCER_FAILED');
    await a.trim('sum/s', one);
    t.equal(
      (await request(plain, '%73um/s', { method: 'POST', headers: { 'stream-trim-before': two } }))
        .status,
      409,
    );
    t.same(await plain.state('sum/s'), { state: 1, nextOffset: one, version: 1 });
    await plain.trim('other', await fill(plain, 'other', 1));

    await open({ reducers: { 'sum/': null } });
    await plain.trim('sum/s', two);
    t.equal(await codeOf(a.state('sum/s')), 'REDUCER_FAILED', 'missing history is reported');
  }),
);

t.test(
  'a new version reduces again, or migrates the saved state',
  simulated(async (t, { open }) => {
    const cents: Reducer<number, number> = {
      version: 2,
      initial: 0,
      reduce: (state, n) => state + 100 * n,
    };
    const old = await open({ reducers });
    const strict = await open({ reducers: { 'sum/': cents } });
    const migrating = await open({
      reducers: { 'sum/': { ...cents, migrate: (state) => 100 * Number(state) } },
    });
    await fill(old, 'sum/whole', 1, 2);
    t.same([await stateOf(old, 'sum/whole'), await stateOf(strict, 'sum/whole')], [3, 300]);
    await old.trim('sum/s', await fill(old, 'sum/s', 1));
    const end = await fill(old, 'sum/s', 2);
    t.equal(await codeOf(strict.trim('sum/s', end)), 'REDUCER_FAILED');
    await migrating.trim('sum/s', end);
    t.same(
      [await stateOf(strict, 'sum/s'), await codeOf(old.state('sum/s'))],
      [300, 'UNAVAILABLE'],
    );
  }),
);

t.test(
  'a failing reducer affects only the state of its stream',
  simulated(async (t, { open }) => {
    const results = [
      () => undefined,
      () => ({ at: new Map() }),
      () => [NaN],
      () => 'x'.repeat(2 ** 20),
      () => Promise.reject(new Error('late')),
    ];
    const bad: Reducer<unknown, number> = {
      version: 1,
      initial: null,
      reduce: (_, n) => results[n]?.(),
    };
    const a = await open({ reducers: { ...reducers, 'sum/bad/': bad } });
    for (const n of results.keys()) {
      await fill(a, `sum/bad/${n}`, n);
      t.equal(await codeOf(a.state(`sum/bad/${n}`)), 'REDUCER_FAILED');
    }
    await fill(a, 'sum/s', -1);
    t.equal(await codeOf(a.trim('sum/s', await fill(a, 'sum/s', 2))), 'REDUCER_FAILED');
    t.same(await messagesOf(a.read('sum/s')), [-1, 2]);
    const response = await request(a, 'sum/s?view=state');
    t.same([response.status, (await response.text()).includes('secret')], [409, false]);
    await fill(a, 'sum/good', 5);
    t.equal(await stateOf(a, 'sum/good'), 5);
    t.equal(
      await codeOf(open({ reducers: { x: { ...sum, initial: new Set() } } })),
      'INVALID_ARGUMENT',
    );
  }),
);
