/** `streams.feed` and `expect: null`. test/simulation/streams/feeds.slow.ts compares feeds with a model. */
import t from 'tap';
import type { FeedEntry, FeedReadOptions } from '../../index.js';
import { feedsMax } from '../../streams/state/feed-commands.js';
import { ShardedCluster } from './sharded-cluster.js';
import { all, codeOf, json, messagesOf, simulated } from './simulated-streams.js';

const isNew = { expect: null };
const shown = ({ path, messages }: FeedEntry): string => `${path} ${JSON.stringify(messages)}`;

t.test(
  'expect: null creates a stream once',
  simulated(async (t, { open }) => {
    const [one, other] = [await open(), await open()];
    const codes = await Promise.all(
      [one, other, one].map((each, i) => codeOf(each.append('a', [i], isNew))),
    );
    t.same(codes.toSorted(), ['CONDITION_FAILED', 'CONDITION_FAILED', 'ok']);
    t.same(await messagesOf(other.read('a')), [codes.indexOf('ok')]);

    await one.create('empty', json);
    t.equal(await codeOf(one.append('empty', [1], isNew)), 'CONDITION_FAILED');
    await one.delete('a');
    const { nextOffset } = await one.append('a', Buffer.from('text'), { ...isNew, close: true });
    t.has(await one.inspect('a'), {
      nextOffset,
      closed: true,
      contentType: 'application/octet-stream',
    });
    const producer = { id: 'p', epoch: 0, sequence: 0 };
    t.equal(await codeOf(one.append('b', [1], { ...isNew, producer })), 'INVALID_ARGUMENT');
    t.equal(await codeOf(one.append('__ds/b', [1], isNew)), 'INVALID_ARGUMENT');
  }),
);

t.test(
  'streams that are created together keep their own data and offsets',
  simulated(async (t, { open }) => {
    const streams = await open();
    const feed = await streams.feed('');
    const paths = Array.from({ length: 300 }, (_, i) => `s/${i}`);
    const created = await Promise.all(paths.map((path) => streams.append(path, [path], isNew)));
    const offsets = created.map(({ nextOffset }) => nextOffset);
    t.equal(new Set(offsets.map((offset) => offset.split('_')[0])).size, paths.length);
    await Promise.all(
      paths.map((path, i) => streams.append(path, [i], { expect: offsets[i] ?? null })),
    );
    await streams.delete('s/1');
    t.same(await messagesOf(streams.read('s/2')), ['s/2', 2]);
    t.equal((await all(feed.read())).length, 2 * (paths.length - 1));
  }),
);

t.test(
  "a stream is read from 'start' or 'end', and up to an offset",
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('a', json);
    const offsets: string[] = [];
    for (const n of [0, 1, 2, 3]) offsets.push((await streams.append('a', [n])).nextOffset);
    const read = (options: object) => messagesOf(streams.read('a', options));
    t.same(await read({ from: 'start', to: 'end' }), [0, 1, 2, 3]);
    t.same(await read({ from: '-1', to: offsets[1] }), [0, 1]);
    t.same(await read({ from: offsets[0], to: offsets[2], follow: true }), [1, 2]);
    t.same(await read({ last: 2, to: offsets[2] }), [1, 2]);
    t.same(await read({ from: offsets[2], to: offsets[0] }), []);
    t.same([await read({ from: 'end' }), await read({ from: 'now' })], [[], []]);
  }),
);

t.test(
  "a trim accepts 'start' and 'end', and a condition accepts neither",
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.append('a', [1], isNew);
    for (const expect of ['start', 'end']) {
      t.equal(await codeOf(streams.append('a', [2], { expect })), 'OFFSET_INVALID');
      t.equal(await codeOf(streams.pipe('a', [[2]], { expect })), 'OFFSET_INVALID');
    }
    await streams.trim('a', 'start');
    t.same(await messagesOf(streams.read('a')), [1]);
    await streams.trim('a', 'end');
    await streams.append('a', [3]);
    t.same(await messagesOf(streams.read('a')), [3]);
  }),
);

t.test(
  'a feed has all appends in commit order, including those from before it',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.append('o/b', [1], isNew);
    await streams.append('o/a', [2], isNew);
    await streams.append('o/b', [3]);
    const feed = await streams.feed('o/');
    await streams.append('o/b', [4, 5]);
    await streams.append('other', [0], isNew);
    await pause(60_000);
    await streams.append('o/a', [6]);
    const read = async (options?: FeedReadOptions) => (await all(feed.read(options))).map(shown);
    const lines = ['o/b [1]', 'o/a [2]', 'o/b [3]', 'o/b [4,5]', 'o/a [6]'];
    t.same(await read(), lines);

    const entries = await all((await (await open()).feed('o/')).read());
    const positions = entries.map(({ position }) => position);
    t.same(positions.toSorted(), positions);
    for (const [i, from] of positions.entries()) {
      t.same(await read({ from }), lines.slice(i + 1));
      t.same(await read({ to: from, follow: true }), lines.slice(0, i + 1));
      t.same(await read({ last: i + 1 }), lines.slice(-i - 1));
    }
    t.same(await read({ since: '30s' }), lines.slice(4));
    t.same(await read({ since: entries[4]?.time }), lines.slice(4));
    t.same(await read({ limit: 2 }), lines.slice(0, 2));
    t.same(await read({ from: 'end' }), []);
    t.equal(entries.at(-1)?.nextOffset, (await streams.inspect('o/a'))?.nextOffset);
  }),
);

t.test(
  'a follower receives new appends, and ends with its signal or the feed',
  simulated(async (t, { open, pause }) => {
    const [writer, reader] = [await open(), await open()];
    const feed = await reader.feed('o/');
    const stopped = new AbortController();
    const first = all(feed.read({ follow: true, signal: stopped.signal }));
    const second = codeOf(all(feed.read({ follow: true })));
    await pause(100_000);
    await writer.append('o/1', [1], isNew);
    await pause(100);
    stopped.abort();
    t.same((await first).map(shown), ['o/1 [1]']);
    await (await writer.feed('o/')).remove();
    t.equal(await second, 'STREAM_NOT_FOUND');
    t.same(await messagesOf(reader.read('o/1')), [1], 'the streams remain');
  }),
);

t.test(
  'a feed has no expired stream, even if more expire at once than one command removes',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const feed = await streams.feed('o/');
    await streams.append('o/kept', [1], isNew);
    const [{ time }] = (await all(feed.read())) as [FeedEntry];
    const expiresAt = new Date(time.getTime() + 5000);
    await Promise.all(
      Array.from({ length: 1000 }, (_, i) => streams.create(`o/${i}`, { content: [i], expiresAt })),
    );
    t.equal((await all(feed.read())).length, 1001);
    while ((await all(streams.list({ prefix: 'o/999' }))).length > 0) await pause(20);
    t.equal((await all(feed.read())).length, 1);
  }),
);

t.test(
  'a position belongs to one feed',
  simulated(async (t, { open }) => {
    const streams = await open();
    const [feed, other] = [await streams.feed('o/'), await streams.feed('o')];
    const { nextOffset } = await streams.append('o/1', [1], isNew);
    const [{ position: from }] = (await all(feed.read())) as [FeedEntry];
    t.equal(await codeOf(all(other.read({ from }))), 'HISTORY_CHANGED');
    t.equal(await codeOf(all(feed.read({ from: nextOffset }))), 'OFFSET_INVALID');
    t.equal(await codeOf(all(feed.read({ from, last: 1 }))), 'INVALID_ARGUMENT');
    await feed.remove();
    await streams.feed('o/');
    t.equal(await codeOf(all(feed.read({ from }))), 'HISTORY_CHANGED');
  }),
);

t.test('feeds and sharding exclude each other', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const test = async (): Promise<void> => {
    const streams = await sharded.outside('writer');
    await streams.feed('o/');
    const conflict = (message: RegExp) => ({ code: 'STREAM_CONFLICT', message });
    for (const prefix of ['o/', 'o/eu/'])
      await t.rejects(streams.shard(prefix, { logs: 2 }), conflict(/has a feed/));
    await streams.shard('s/eu/', { logs: 2 });
    for (const prefix of ['', 's/', 's/eu/1'])
      await t.rejects(streams.feed(prefix), conflict(/sharded prefix/));
    await streams.append('s/eu/1', [1], isNew);
    t.equal(await codeOf(streams.append('s/eu/1', [1], isNew)), 'CONDITION_FAILED');
  };
  await sharded.cluster.clock.run(test());
});

t.test(
  'the number of feeds is limited',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.feed('o/');
    for (let i = 1; i < feedsMax; i += 1) await streams.feed(`f${i}/`);
    t.equal(await codeOf(streams.feed('last/')), 'RESOURCE_EXHAUSTED');
    t.equal(await codeOf(streams.feed('o/')), 'ok');
  }),
);

t.test(
  'a prefix is not a pattern',
  simulated(async (t, { open }) => {
    const streams = await open();
    for (const prefix of ['orders/*', 'orders.>', 'orders/#'])
      await t.rejects(streams.feed(prefix), { code: 'INVALID_ARGUMENT', message: /not a pattern/ });
  }),
);
