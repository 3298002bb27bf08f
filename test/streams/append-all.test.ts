/** `streams.appendAll` commits all of its appends, or none. */
import t from 'tap';
import type { Streams } from '../../index.js';
import { currentVersion } from '../../streams/state/stream-command.js';
import { appendBytesMax, atomicAppendsMax } from '../../streams/state/stream-limits.js';
import { streamAt } from '../../streams/state/stream-record.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';
import { LocalStreams } from './local-streams.js';
import { paths } from './random-commands.js';
import { ShardedCluster } from './sharded-cluster.js';
import { all, codeOf, json, simulated, text, textOf } from './simulated-streams.js';

type Item = Parameters<Streams['appendAll']>[0][number];

const created = (path: string, data: Item['data'] = [0]): Item => ({ path, data, expect: null });

t.test(
  'each way to fail names its item, and changes nothing',
  simulated(async (t, { open }) => {
    const streams = await open();
    const { nextOffset: stale } = await streams.create('a', json);
    await streams.append('a', [1]);
    await streams.create('text', text);
    await streams.create('small', { ...json, maxBytes: 2 });
    await streams.append('closed', [1], { expect: null, close: true });
    await streams.create('gone', json);
    await streams.fork('gone', 'fork');
    await streams.delete('gone');
    await streams.create('b', json);
    const before = await all(streams.list());
    const failures: [unknown, string][] = [
      [{ path: 'a', data: [2], expect: stale }, 'CONDITION_FAILED'],
      [created('a'), 'CONDITION_FAILED'],
      [{ path: 'missing', data: [2] }, 'STREAM_NOT_FOUND'],
      [{ path: 'missing', data: 'text', expect: stale }, 'STREAM_NOT_FOUND'],
      [{ path: 'gone', data: [2] }, 'STREAM_NOT_FOUND'],
      [created('gone'), 'STREAM_CONFLICT'],
      [{ path: 'text', data: [2] }, 'STREAM_CONFLICT'],
      [{ path: 'closed', data: [2] }, 'STREAM_CLOSED'],
      [{ path: 'small', data: [22] }, 'ENTRY_TOO_LARGE'],
      [created('new'), 'INVALID_ARGUMENT'],
      [{ path: 'a', data: 'no JSON' }, 'INVALID_ARGUMENT'],
      [{ path: 'a', data: [] }, 'INVALID_ARGUMENT'],
      [{ path: 'text', data: '' }, 'EMPTY_APPEND'],
      [{ path: 'a', data: [2], expect: undefined }, 'INVALID_ARGUMENT'],
      [{ path: 'a', data: [2], expect: 'end' }, 'OFFSET_INVALID'],
      [{ path: 'a', data: [2], close: true }, 'INVALID_ARGUMENT'],
      [created('other', 'text'), 'INVALID_ARGUMENT'],
      [created('a/../b'), 'INVALID_ARGUMENT'],
      [created('__ds/a'), 'INVALID_ARGUMENT'],
      [{ path: '__schedules/s/ticks', data: [2] }, 'INVALID_ARGUMENT'],
      [{ path: 'a' }, 'INVALID_ARGUMENT'],
      [undefined, 'INVALID_ARGUMENT'],
    ];
    for (const [item, code] of failures) {
      const appending = streams.appendAll([created('new'), { path: 'b', data: [1] }, item as Item]);
      await t.rejects(appending, { code, message: /item 2 of appendAll/ }, JSON.stringify(item));
    }
    const many = Array.from({ length: atomicAppendsMax + 1 }, (_, i) => created(`many/${i}`));
    await t.rejects(streams.appendAll(many), { code: 'INVALID_ARGUMENT', limit: atomicAppendsMax });
    const half = Buffer.alloc(appendBytesMax / 2 + 1);
    await t.rejects(streams.appendAll([created('x', half), created('y', half)]), {
      code: 'ENTRY_TOO_LARGE',
      limit: appendBytesMax,
    });
    await t.rejects(streams.appendAll(created('x') as never), /requires an array/);
    t.strictSame(await streams.appendAll([]), []);
    t.strictSame(await all(streams.list()), before);
    t.equal((await streams.appendAll(many.slice(1))).length, atomicAppendsMax);
  }),
);

t.test(
  'the appends are adjacent in a feed, and keep the order of their process',
  simulated(async (t, { open }) => {
    const [streams, other] = [await open(), await open()];
    const early = await streams.feed<number>('s/');
    await other.create('s/x/other', json);
    const rivals = Array.from({ length: 5 }, () => other.append('s/x/other', [-1]));
    const [, offsets] = await Promise.all([
      streams.append('s/x/b', [0], { expect: null }),
      streams.appendAll([
        created('s/x/c', [1]),
        { path: 's/x/b', data: [2] },
        { path: 's/x/c', data: '3' },
        created('s/x/a', [4]),
      ]),
      streams.appendAll(['s/x/a', 's/x/c'].map((path, i) => ({ path, data: [5 + i] }))),
      streams.append('s/x/c', [7]),
      ...rivals,
    ]);
    for (const feed of [early, await streams.feed<number>('s/x/')]) {
      const entries = await all(feed.read());
      const values = entries.flatMap(({ messages }) => messages);
      t.strictSame(
        values.filter((n) => n >= 0),
        [0, 1, 2, 3, 4, 5, 6, 7],
      );
      const own = entries.slice(values.indexOf(1)).slice(0, 4);
      t.strictSame(
        own.map(({ nextOffset }) => ({ nextOffset })),
        offsets,
      );
    }

    const source = await streams.create('text', { ...text, content: 'a' });
    await streams.fork('text', 'fork');
    await streams.create('ring', { ...text, maxBytes: 2 });
    const ring = ['1', '2', '3'].map((data) => ({ path: 'ring', data }));
    await streams.appendAll([{ path: 'fork', data: 'b', expect: source.nextOffset }, ...ring]);
    t.equal(await textOf(streams.read('fork')), 'ab');
    t.equal(await textOf(streams.read('ring')), '23');
  }),
);

t.test('a stream that has expired is missing, also before the sweep reaches it', async (t) => {
  const streams = await LocalStreams.open(currentVersion);
  for (let i = 0; i < 80; i += 1)
    streams.apply({ op: 'create', path: `s${i}`, isClosed: false, ttlSeconds: 1, ...text });
  streams.timeMs += 5000;
  const append = (path: string, expect?: null): string => {
    const items = [
      { path: 'new', expect: null },
      { path, expect },
    ].map((each) => ({ ...each, ...text, length: 1 }));
    return streams.apply({ op: 'atomic', items }, 'ab').reply.code;
  };
  t.equal(append('s79'), 'STREAM_NOT_FOUND');
  t.equal(append('s78', null), 'DONE');
});

t.test('in any state, a command makes all of its appends or none', async (t) => {
  for (const seed of seeds(2, 100)) {
    const streams = await LocalStreams.open(currentVersion);
    const dice = diceOf(seededRandom(seed));
    const churn = streams.churn(dice);
    const codes = new Set<string>();
    for (let count = 0; count < 600; count += 1) {
      churn();
      streams.sweep();
      const items = Array.from({ length: 1 + dice.below(3) }, () => {
        const path = dice.pick(paths);
        const { tail, contentType = 'text/plain' } = streamAt(streams.store, path) ?? {};
        const current = tail === undefined ? null : streams.offsetAt(path, tail);
        return {
          path,
          contentType,
          length: 2,
          expect: dice.pick([undefined, current, current, null]),
        };
      });
      const ends = (): number[] =>
        items.map(({ path }) => streamAt(streams.store, path)?.tail ?? 0);
      const before = ends();
      const { code } = streams.apply({ op: 'atomic', items }, '1,'.repeat(items.length)).reply;
      // Each item may take an id after that of its command. In a log, whose offsets count bytes, no other command has those.
      streams.offset += items.length;
      const added = items.map(({ path }) =>
        code === 'DONE' ? 2 * items.filter((each) => each.path === path).length : 0,
      );
      codes.add(ends().every((end, i) => end - (before[i] ?? 0) === added[i]) ? code : 'partial');
    }
    t.ok(
      codes.has('DONE') && codes.has('CONDITION_FAILED') && !codes.has('partial'),
      `seed ${seed}: ${[...codes].join()}`,
    );
  }
});

t.test('a forwarded call takes effect once, and only within one shard key', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const test = async (): Promise<void> => {
    const streams = await sharded.outside('writer');
    await streams.create('first');
    await sharded.on('n1').shard('t/', { logs: 2 });
    // The writer does not know the route yet.
    for (const pair of [
      ['plain', 't/1/a'],
      ['t/1/a', 'plain'],
      ['t/1/a', 't/2/a'],
    ])
      await t.rejects(streams.appendAll(pair.map((path) => created(path))), {
        code: 'INVALID_ARGUMENT',
        message: /cannot span shards/,
      });
    for (const [a, b] of [
      ['a', 'b'],
      ['t/1/a', 't/1/b'],
    ] as const) {
      let count = 0;
      // The first attempt and the first revocation.
      sharded.losesReply = ({ right }) => right === 'append' && count++ % 3 < 2;
      await streams.appendAll([created(a), created(b)]);
      const offsets = await streams.appendAll([
        { path: a, data: [1] },
        { path: b, data: [2] },
      ]);
      t.strictSame(await streams.load(a), { messages: [0, 1], ...offsets[0] });
      t.strictSame(await streams.load(b), { messages: [0, 2], ...offsets[1] });
      t.strictSame((await streams.update(a, () => [3])).messages, [0, 1, 3]);
      sharded.losesReply = () => false;
      t.equal(await codeOf(streams.appendAll([created(`${a}2`), created(b)])), 'CONDITION_FAILED');
    }
    const listed = (await all(streams.list())).map(({ path }) => path);
    t.strictSame(listed, ['a', 'b', 'first', 't/1/a', 't/1/b']);
  };
  await sharded.cluster.clock.run(test());
});
