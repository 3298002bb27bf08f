/** A feed beside trims. test/simulation/streams/feeds.slow.ts compares the same with a model. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import type { Feed, FeedEntry, FeedReadOptions, LogLogError, Streams } from '../../index.js';
import { entriesIn } from '../../streams/state/feed-entries.js';
import { all, codeOf, json, messagesOf, simulated } from './simulated-streams.js';

const isNew = { expect: null };

/** The messages before the read ends or fails. */
async function readOf(feed: Feed, options: FeedReadOptions) {
  const messages: unknown[] = [];
  try {
    for await (const entry of feed.read(options)) messages.push(...entry.messages);
    return { messages };
  } catch (error) {
    return { messages, error: error as LogLogError };
  }
}

function indexOf(streams: Streams) {
  const pages = [...(streams[internal].service().gateway?.store.entries<Buffer>() ?? [])];
  return pages.flatMap(([key, page]) => (/^data\/\d+\/p\//.test(key) ? entriesIn(page) : []));
}

for (const waitMs of [0, 60_000]) {
  t.test(
    `a read stops before a trimmed append, and continues from the error (after ${waitMs} ms)`,
    simulated(async (t, { open, pause }) => {
      const streams = await open();
      const feed = await streams.feed('o/');
      await streams.append('o/a', [1], isNew);
      await streams.append('o/a', [2]);
      await streams.append('o/b', [3], isNew);
      await streams.append('o/b', [4]);
      await streams.append('o/a', [5]);
      const positions = (await all(feed.read())).map(({ position }) => position);
      await streams.trim('o/b', 'end');
      await pause(waitMs);

      const { messages, error } = await readOf(feed, { from: positions[0] });
      t.same([messages, error?.code], [[2], 'OFFSET_TRIMMED']);
      t.match(error?.message, `read from ${error?.position}`);
      t.same(await readOf(feed, { from: error?.position }), { messages: [5] });
      t.same(await readOf(feed, { from: positions[0], to: positions[1] }), { messages: [2] });
      const inside = await readOf(feed, { from: positions[0], to: positions[2] });
      t.equal(inside.error?.code, 'OFFSET_TRIMMED', 'the range ends inside the gap');
      t.same(await readOf(feed, { from: positions[3] }), { messages: [5] });

      const retained = await all(feed.read());
      t.same(await readOf(feed, {}), { messages: [1, 2, 5] });
      t.same(await readOf(feed, { last: 2 }), { messages: [2, 5] });
      t.same(await readOf(feed, { from: retained[0]?.position }), { messages: [2, 5] });
      await streams.trim('o/a', 'end');
      const later = await readOf(feed, { from: retained[0]?.position });
      t.equal(later.error?.code, 'OFFSET_TRIMMED', 'a later trim stops that read too');

      await Promise.all([streams.delete('o/a'), streams.delete('o/b')]);
      t.same(await readOf(feed, { from: positions[0] }), { messages: [] });
      await pause(60_000);
      t.same(indexOf(streams), [], 'deleted streams leave no marker');
    }),
  );
}

t.test(
  'size and age limits, reducers and groups that trim all stop a reader',
  simulated(async (t, { open, pause }) => {
    const reducers = { 'reduced/': { version: 1, initial: 0, reduce: () => 1 } };
    const streams = await open({ reducers });
    const cases = {
      size: [{ maxBytes: 4 }, () => undefined],
      age: [{ maxAgeSeconds: 5 }, () => pause(6000)],
      reduced: [{}, () => streams.trim('reduced/1', 'end')],
      group: [
        {},
        async () => {
          const worker = await streams.consume('g', { prefix: 'group/', trim: true }, () => {});
          await pause(2000);
          await worker.close();
        },
      ],
    } as const;
    for (const [name, [limits, drop]] of Object.entries(cases)) {
      const [feed, path] = [await streams.feed(`${name}/`), `${name}/1`];
      await streams.create(path, { ...json, ...limits, content: [0] });
      const [{ position: from }] = (await all(feed.read())) as [FeedEntry];
      for (const n of [1, 2, 3]) await streams.append(path, [n]);
      await drop();
      const { messages, error } = await readOf(feed, { from });
      t.same([messages, error?.code], [[], 'OFFSET_TRIMMED'], name);
      const rest = await messagesOf(streams.read(path));
      t.same(await readOf(feed, { from: error?.position }), { messages: rest }, name);
    }
  }),
);

t.test(
  'a trim inside an append stops a reader, and one behind it does not',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const feed = await streams.feed('');
    await streams.create('a', { contentType: 'text/plain', content: 'one' });
    const following = codeOf(all(feed.read({ follow: true, limit: 3 })));
    const [{ position: from }] = (await all(feed.read())) as [FeedEntry];
    await pause(100);
    await streams.trim('a', 'end');
    const { nextOffset } = await streams.append('a', 'two');
    await streams.append('a', 'three');
    t.equal(await following, 'ok');
    await streams.trim('a', nextOffset.replace('6_', '4_'));
    t.equal(await codeOf(all(feed.read({ from }))), 'OFFSET_TRIMMED');
    t.same(
      (await all(feed.read())).map(({ data }) => String(data)),
      ['wo', 'three'],
    );
  }),
);

t.test(
  'the index of streams that are trimmed continually stays small',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.feed('');
    const paths = Array.from({ length: 20 }, (_, i) => `s/${i}`);
    for (const path of paths) await streams.create(path, json);
    for (let round = 0; round < 20; round += 1) {
      await Promise.all(paths.flatMap((path) => paths.map(() => streams.append(path, [round]))));
      await Promise.all(paths.map((path) => streams.trim(path, 'end')));
    }
    await pause(60_000);
    t.ok(indexOf(streams).length <= paths.length, `${indexOf(streams).length} markers`);
  }),
);
