/** Reading from the end of a stream: `last` and `before`, in direct calls and over HTTP. */
import assert from 'node:assert/strict';
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { StreamChunk, StreamReadOptions } from '../../../index.js';
import { Streams } from '../../../index.js';
import { pageBefore } from '../../../streams/api/read-range.js';
import { streamAt } from '../../../streams/state/stream-record.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { firstSeed, seeds } from '../../support/seeds.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import {
  all,
  codeOf,
  json,
  messagesOf,
  request,
  simulated,
  text,
  textOf,
} from '../../streams/simulated-streams.js';
import { extentsIn } from '../../streams/tiered-cluster.js';

const contentTypes = ['application/json', 'text/plain', 'application/octet-stream'];

interface Append {
  readonly content: string;
  readonly start: string;
  readonly end: string;
}

/** The model of a stream: a plain array of the appends that it still has. */
interface Model {
  readonly path: string;
  readonly contentType: string;
  appends: Append[];
  tail: string;
}

const contentOf = (appends: readonly Append[]): string =>
  appends.map(({ content }) => content).join('');

/** Every append is a list of JSON strings, each followed by a comma, which is how a JSON stream stores it. */
function storedForm({ contentType }: Model, body: string): string {
  if (contentType !== json.contentType) return body;
  return body === '[]' ? '' : `${body.slice(1, -1)},`;
}

async function appendSome(streams: Streams, model: Model, { below, pick }: Dice): Promise<void> {
  // Small appends share a chunk, middle ones have their own, and long ones span several chunks and pages.
  const [count, lengthMax] = pick([
    [3, 5],
    [60, 200],
    [60, 200],
    [50, 9000],
    [3, 900_000],
  ] as const);
  const contents = Array.from({ length: 1 + below(count) }, () =>
    `"${below(1e6)}${'x'.repeat(below(lengthMax))}",`.repeat(pick([1, 1, 1, 2])),
  );
  const results = await Promise.all(
    contents.map((content) =>
      streams.append(
        model.path,
        model.contentType === json.contentType ? `[${content.slice(0, -1)}]` : content,
      ),
    ),
  );
  for (const [i, { nextOffset }] of results.entries()) {
    model.appends.push({ content: contents[i] ?? '', start: model.tail, end: nextOffset });
    model.tail = nextOffset;
  }
}

/** Appends to, forks or trims a stream. */
async function change(streams: Streams, models: Model[], dice: Dice): Promise<void> {
  const model = dice.pick(models);
  const kept = dice.below(model.appends.length + 1);
  const at = model.appends[kept]?.start ?? model.tail;
  const kind = dice.below(8);
  if (kind === 0) {
    const path = `${model.path}/${models.length}`;
    const { nextOffset } = await streams.fork(model.path, path, { at });
    models.push({ ...model, path, appends: model.appends.slice(0, kept), tail: nextOffset });
  } else if (kind === 1) {
    await streams.trim(model.path, at);
    model.appends = model.appends.slice(kept);
  } else await appendSome(streams, model, dice);
}

/** Pages backward through the whole stream, with only the offsets that the reads return. */
async function checkPages(streams: Streams, model: Model, { pick }: Dice): Promise<void> {
  const left = [...model.appends];
  for (let before: string | undefined; ;) {
    const last = pick([1, 2, 7, 50, 50, 120, 1000]);
    const expected = left.splice(-last);
    const about = `${model.path}, last ${last} before ${before}`;
    const perAppend = pick([false, true]);
    const chunks: StreamChunk[] = await all(streams.read(model.path, { last, before, perAppend }));
    const contents = chunks.map(({ data }) => storedForm(model, data.toString()));
    assert.ok(contents.join('') === contentOf(expected), about);
    assert.deepEqual(
      [...chunks.map(({ offset }) => offset), chunks.at(-1)?.nextOffset],
      [expected[0]?.start, ...chunks.map(({ nextOffset }) => nextOffset)],
      about,
    );
    if (perAppend)
      assert.deepEqual(
        chunks.map(({ nextOffset }) => nextOffset),
        expected.map(({ end }) => end),
        about,
      );
    const response = await request(
      streams,
      `${model.path}?last=${last}${before === undefined ? '' : `&before=${before}`}`,
    );
    assert.ok(storedForm(model, await response.text()) === contentOf(expected), about);
    const end = before ?? model.tail;
    assert.deepEqual(
      ['stream-offset', 'stream-next-offset'].map((name) => response.headers.get(name)),
      [expected[0]?.start ?? end, end],
      about,
    );
    before = chunks[0]?.offset;
    if (before === undefined) return;
  }
}

async function checkRandomStreams(
  writer: Streams,
  reader: Streams,
  dice: Dice,
  settle: () => Promise<unknown>,
): Promise<void> {
  const models: Model[] = [];
  for (const [i, contentType] of contentTypes.entries()) {
    const { nextOffset } = await writer.create(`chat/${i}`, { contentType });
    models.push({ path: `chat/${i}`, contentType, appends: [], tail: nextOffset });
  }
  for (let step = 1; step <= 48; step += 1) {
    await change(writer, models, dice);
    if (step % 12 === 0) await settle();
    if (step % 8 === 0) await checkPages(reader, dice.pick(models), dice);
  }
  for (const model of models) await checkPages(reader, model, dice);
}

for (const seed of seeds(1, 4)) {
  t.test(
    `pages from the end match an array, on forked, trimmed and tiered streams (seed ${seed})`,
    simulated(async (t, { admin, open, pause }) => {
      await Streams.enableTiering(admin);
      await using streams = await open({ hotBytes: 2 ** 16 });
      await checkRandomStreams(streams, streams, diceOf(seededRandom(seed)), () => pause(3000));
      const { gateway } = streams[internal].service();
      t.ok(gateway !== undefined && extentsIn(gateway).length > 0, 'some data is tiered');
    }),
  );
}

t.test('pages of sharded streams match an array in a gateway without a replica', async (t) => {
  const seed = firstSeed;
  const sharded = await ShardedCluster.start(seed);
  const check = async (): Promise<void> => {
    await sharded.on('n1').shard('chat/', { logs: 2 });
    await using outside = await sharded.outside('reader');
    await checkRandomStreams(sharded.on('n2'), outside, diceOf(seededRandom(seed)), async () => {});
  };
  await t.resolves(sharded.cluster.clock.run(check()));
});

async function numbers(streams: Streams, path: string, count: number): Promise<string[]> {
  await streams.create(path, json);
  const appends = Array.from({ length: count }, (_, i) => streams.append(path, [i + 1]));
  return (await Promise.all(appends)).map(({ nextOffset }) => nextOffset);
}

t.test(
  'a scan of several steps counts every append once, and a page ends where it should',
  simulated(async (t, { open }) => {
    await using streams = await open();
    await streams.create('a', text);
    // Each append is a chunk, and the range needs two pages.
    const contents = Array.from({ length: 100 }, (_, i) => String(i).padEnd(15_000));
    const ends = await Promise.all(contents.map((content) => streams.append('a', content)));
    for (const last of [31, 32, 33, 64, 65, 80]) {
      const read = await textOf(streams.read('a', { last, before: ends[89]?.nextOffset }));
      t.ok(read === contents.slice(90 - last, 90).join(''), `last ${last}`);
    }
    const chunks = streams.read('a', { last: 100 });
    const first = await chunks.next();
    await streams.append('a', 'too late');
    t.ok(`${first.value?.data.toString()}${await textOf(chunks)}` === contents.join(''));
  }),
);

t.test(
  'a follower continues after the last appends, until the stream is closed',
  simulated(async (t, { open, pause }) => {
    await using streams = await open();
    await numbers(streams, 'a', 5);
    const followed = [2, 0].map((last) => messagesOf(streams.read('a', { last, follow: true })));
    await pause(1000);
    await streams.append('a', [6], { close: true });
    t.same(await Promise.all(followed), [[4, 5, 6], [6]]);
    t.same(await messagesOf(streams.read('a', { last: 1, follow: true })), [6]);
    t.same(await all(streams.read('a', { last: 0, perAppend: true })), []);
    t.same(Object.keys((await all(streams.read('a')))[0] ?? {}), [
      'data',
      'nextOffset',
      'messages',
    ]);
  }),
);

t.test(
  'a trimmed offset is the start, but one of a deleted stream is an error',
  simulated(async (t, { open }) => {
    await using streams = await open();
    const [first, second = '', third] = await numbers(streams, 'a', 4);
    await streams.trim('a', second);
    for (const last of [2, 3, 9]) t.same(await messagesOf(streams.read('a', { last })), [3, 4]);
    t.same(await messagesOf(streams.read('a', { last: 9, before: third })), [3]);
    t.same(await all(streams.read('a', { last: 9, before: first })), []);
    await streams.delete('a');
    t.equal(await codeOf(all(streams.read('a', { last: 1 }))), 'STREAM_NOT_FOUND');
    await streams.create('a', json);
    t.same(await all(streams.read('a', { last: 1 })), []);
    t.equal(await codeOf(all(streams.read('a', { last: 1, before: third }))), 'OFFSET_TRIMMED');

    const stream = streamAt(streams[internal].service().gateway?.store ?? new Map(), 'a');
    assert.ok(stream !== undefined);
    const skipped = { stream, position: 9, offset: '', bytes: Buffer.from('5,'), isUpToDate: true };
    t.throws(() => pageBefore(skipped, { position: 7, offset: '' }), /was trimmed/);
  }),
);

t.test(
  'pages of text have whole characters, and a divided append counts as one',
  simulated(async (t, { open }) => {
    await using streams = await open();
    await streams.create('a', text);
    const bytes = Buffer.from('ab😀cd€');
    const pieces = [
      [0, 3],
      [3, 4],
      [4, 7],
      [7, 9],
      [9, 11],
    ].map((range) => bytes.subarray(...range));
    for (const piece of pieces) await streams.append('a', piece);
    const pages: string[] = [];
    for (let [chunk] = await all(streams.read('a', { last: 1 })); chunk !== undefined;) {
      pages.unshift(chunk.data.toString());
      [chunk] = await all(streams.read('a', { last: 1, before: chunk.offset }));
    }
    t.same(pages, ['ab', '😀c', 'd', '€']);
    const exact = await all(streams.read('a', { last: 3, perAppend: true }));
    t.same(
      exact.map(({ data }) => data),
      pieces.slice(2),
    );

    await streams.create('b', { content: [1] });
    const { nextOffset } = await streams.append('b', [2]);
    await streams.append('b', [3, 4, 5]);
    const headers = {
      'Stream-Forked-From': '/v1/stream/b',
      'Stream-Fork-Offset': nextOffset,
      'Stream-Fork-Sub-Offset': '2',
    };
    await request(streams, 'c', { method: 'PUT', headers });
    await streams.append('c', [6]);
    t.same(await messagesOf(streams.read('c', { last: 2 })), [3, 4, 6]);
  }),
);

t.test(
  'invalid options and parameters are rejected',
  simulated(async (t, { open }) => {
    await using streams = await open();
    const [offset = ''] = await numbers(streams, 'a', 2);
    const inside = offset.replace(/2(_[\da-f]{12})$/, '1$1');
    const cases: [object, RegExp][] = [
      ...[-1, 1.5, '5', null, Infinity, 100_001].map((last): [object, RegExp] => [
        { last },
        /0 to 100000/,
      ]),
      [{ last: 1, from: '-1' }, /only one/],
      [{ before: offset }, /requires last/],
      [{ last: 1, before: offset, follow: true }, /omit it or follow/],
      [{ last: 1, before: 'x' }, /a stream offset/],
      [{ last: 1, before: inside }, /inside a message/],
      [{ last: 1, before: offset.replace(/2_[\da-f]{12}$/, '9') }, /beyond the end/],
    ];
    for (const [options, message] of cases)
      await t.rejects(all(streams.read('a', options as StreamReadOptions)), message);
    for (const query of [
      ...[
        '',
        '-1',
        '1e3',
        '100001',
        '1&last=1',
        '1&offset=now',
        `1&offset=${inside}&before=${offset}`,
        '1&before=',
        `1&before=${inside}`,
      ].map((rest) => `last=${rest}`),
      `before=${offset}`,
      `last=1&before=${offset}&live=sse`,
    ])
      t.equal((await request(streams, `a?${query}`)).status, 400, query);
  }),
);

t.test(
  'caches revalidate the last page, and may keep earlier ones',
  simulated(async (t, { open }) => {
    await using streams = await open({ authorize: ({ path }) => path === 'a' && 'public' });
    await numbers(streams, 'a', 5);
    await numbers(streams, 'secret', 1);
    t.equal((await request(streams, 'secret?last=1')).status, 403);
    const { headers } = await request(streams, 'a?last=2');
    t.has(Object.fromEntries(headers), {
      'cache-control': 'public, no-cache',
      'stream-up-to-date': 'true',
    });
    t.match(headers.get('access-control-expose-headers'), 'Stream-Offset');
    const again = () =>
      request(streams, 'a?last=2', { headers: { 'If-None-Match': String(headers.get('etag')) } });
    t.equal((await again()).status, 304);
    await streams.append('a', [6], { close: true });
    const changed = await again();
    t.same(await changed.json(), [5, 6]);
    t.has(Object.fromEntries(changed.headers), {
      'cache-control': 'public, no-cache',
      'stream-closed': 'true',
    });
    const earlier = await request(streams, `a?last=2&before=${headers.get('stream-offset')}`);
    t.same(await earlier.json(), [2, 3]);
    t.match(earlier.headers.get('cache-control'), 'max-age=60');
    t.same(
      ['stream-up-to-date', 'stream-closed'].map((name) => earlier.headers.get(name)),
      [null, null],
    );
  }),
);

t.test(
  'a page over HTTP keeps its newest appends within catchUpBytesMax',
  simulated(async (t, { open }) => {
    await using streams = await open({ catchUpBytesMax: 5 });
    await numbers(streams, 'a', 5);
    const page = await request(streams, 'a?last=9');
    t.same(await page.json(), [3, 4, 5]);
    const earlier = await request(streams, `a?last=9&before=${page.headers.get('stream-offset')}`);
    t.same(await earlier.json(), [1, 2]);
  }),
);

t.test(
  'long polls and event streams start at the last appends, and a reconnect resumes',
  simulated(async (t, { open, pause }) => {
    await using streams = await open();
    const offsets = await numbers(streams, 'a', 5);
    const polled = await request(streams, 'a?last=2&live=long-poll');
    t.same([await polled.json(), polled.headers.get('stream-offset')], [[4, 5], offsets[2]]);
    t.equal(polled.headers.get('cache-control'), 'private, no-cache');
    const waiting = request(streams, 'a?last=0&live=long-poll');
    const events = await request(streams, 'a?last=2&live=sse');
    t.equal(events.headers.get('stream-offset'), offsets[2]);
    await pause(100);
    const { nextOffset } = await streams.append('a', [6], { close: true });
    const dataOf = async (response: Response) => (await response.text()).match(/(?<=^data:)\[.*/gm);
    t.same(await dataOf(events), ['[4,5]', '[6]']);
    t.same(await (await waiting).json(), [6]);
    const reconnect = (id: string) =>
      request(streams, 'a?last=2&live=sse', { headers: { 'Last-Event-ID': id } });
    t.same(await dataOf(await reconnect(String(offsets[0]))), ['[2,3,4,5,6]']);
    t.equal((await reconnect(`${nextOffset}:closed`)).status, 204);
  }),
);
