/** The consumers of a feed beside trims, limits and deletions. consumers.test.ts has what they share with those of a log. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import type { FeedDelivery, Streams } from '../../index.js';
import { feedCursorsMax } from '../../streams/state/feed-cursors.js';
import { codeOf, json, messagesOf, simulated } from './simulated-streams.js';

const { signal } = new AbortController();
const isNew = { expect: null };
const script = { follow: false };
const repairOf = (streams: Streams) => streams[internal].feeds();

function collector() {
  const seen: unknown[] = [];
  return { seen, handler: ({ messages }: FeedDelivery) => void seen.push(...messages) };
}

t.test(
  'a trim takes effect once the consumers of every feed have passed it',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const [narrow, wide] = [await streams.feed('o/'), await streams.feed('')];
    const [one, other] = [collector(), collector()];
    await narrow.consume('c', script, one.handler);
    await wide.consume('c', script, other.handler);
    const { nextOffset } = await streams.append('o/1', [1], isNew);
    await streams.append('o/1', [2]);
    await streams.trim('o/1', nextOffset);
    await streams.trim('o/1', 'end');
    await streams.append('o/1', [3]);
    await narrow.consume('c', script, one.handler);
    t.same(await messagesOf(streams.read('o/1')), [1, 2, 3]);
    await wide.consume('c', script, other.handler);
    t.same(
      [one.seen, other.seen, await messagesOf(streams.read('o/1'))],
      [[1, 2, 3], [1, 2, 3], [3]],
    );

    await streams.append('o/2', [0], isNew);
    await streams.trim('o/1', 'end');
    t.same(
      await messagesOf(streams.read('o/1')),
      [],
      'later appends to other streams do not delay it',
    );
    await streams.trim('o/2', 'end');
    await repairOf(streams).remove({ feed: 'o/', name: 'c' }, signal);
    t.same(await messagesOf(streams.read('o/2')), [0]);
    await wide.remove();
    await pause(5000);
    t.same(
      await messagesOf(streams.read('o/2')),
      [],
      'removing the cursor or the feed releases it',
    );
    const keys = [...(streams[internal].service().gateway?.store.entries() ?? [])].map(
      ([key]) => key,
    );
    t.same(
      keys.filter((key) => /^held|~$/.test(key)),
      [],
    );
  }),
);

t.test(
  'a slow consumer gets every append beside a group that trims',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const { seen, handler } = collector();
    const feed = await streams.feed('o/');
    const worker = await feed.consume('slow', async (delivery) => {
      await pause(50);
      handler(delivery);
    });
    await streams.consume('g', { prefix: 'o/', trim: true }, () => {});
    const numbers = Array.from({ length: 200 }, (_, n) => n);
    for (const n of numbers) await streams.append(`o/${n % 4}`, [n], n < 4 ? isNew : {});
    await worker.caughtUp({ timeoutMs: 20_000 });
    await pause(2000);
    t.same([seen, await messagesOf(feed.read())], [numbers, []]);
  }),
);

t.test(
  'a limit that overtakes a consumer stops it, until an operator skips the gap',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const [{ seen, handler }, errors] = [collector(), [] as unknown[]];
    const feed = await streams.feed('o/');
    await feed.consume('c', script, handler);
    await streams.create('o/1', { ...json, maxBytes: 2, content: [1] });
    await streams.append('o/1', [2]);
    t.equal(await codeOf(feed.consume('c', script, handler)), 'OFFSET_TRIMMED');
    const worker = await feed.consume('c', { onError: (error) => errors.push(error) }, handler);
    await t.rejects(worker.caughtUp(), {
      code: 'OFFSET_TRIMMED',
      message: /cursors skip c --feed o\//,
    });
    await pause(1000);
    t.match(errors[0], { code: 'OFFSET_TRIMMED' });
    const cursor = { feed: 'o/', name: 'c' };
    const { afterGap: from, position } = (await repairOf(streams).find(cursor, signal)) ?? {};
    await repairOf(streams).set(cursor, { from }, position, signal);
    await worker.caughtUp();
    t.same(seen, [2]);
  }),
);

t.test(
  'deleting the stream of a failing append lets its consumer continue',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const feed = await streams.feed('o/');
    const seen: unknown[] = [];
    const worker = await feed.consume('c', { onError() {} }, ({ path, attempt }) => {
      if (path === 'o/bad') throw new Error('poison');
      seen.push([path, attempt]);
    });
    for (const path of ['o/bad', 'o/good', 'o/last']) await streams.append(path, [1], isNew);
    await pause(2500);
    const found = await repairOf(streams).find({ feed: 'o/', name: 'c' }, signal);
    t.match(found, {
      next: { path: 'o/bad' },
      failure: { offset: found?.next?.position, error: /poison/ },
    });
    const waiting = worker.caughtUp();
    await pause(100);
    await Promise.all([streams.delete('o/bad'), streams.delete('o/last')]);
    await waiting;
    t.same(seen, [['o/good', 1]]);
  }),
);

t.test(
  'consume checks its arguments, and the number of consumers is limited',
  simulated(async (t, { open }) => {
    const feed = await (await open()).feed('o/');
    const refused = [
      [{ from: 7 }, 'OFFSET_INVALID'],
      [{ checkpoint: {} }, 'INVALID_ARGUMENT'],
    ] as const;
    for (const [options, code] of refused)
      t.equal(await codeOf(feed.consume('c', options as object, () => {})), code);
    for (let i = 0; i < feedCursorsMax; i += 1)
      await feed.consume(`c${i}`, { ...script, from: 'end' }, () => {});
    t.equal(await codeOf(feed.consume('last', () => {})), 'RESOURCE_EXHAUSTED');
  }),
);
