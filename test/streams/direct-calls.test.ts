/** Streams from application code. */
import t from 'tap';
import {
  all,
  codeOf,
  createAsFirstRelease,
  json,
  messagesOf,
  request,
  simulated,
  text,
  textOf,
} from './simulated-streams.js';

t.test(
  'create stores its content once, and creates nothing if that is invalid',
  simulated(async (t, { open }) => {
    const streams = await open();
    const first = await streams.create('s', { content: [{ n: 1 }, { n: 2 }] });
    t.same(await streams.create('s', { content: { n: 3 } }), { ...first, created: false });
    t.same(await messagesOf(streams.read('s')), [{ n: 1 }, { n: 2 }]);
    const bytes = Buffer.from('mine');
    const creating = streams.create('t', { ...text, content: bytes });
    bytes.fill('x');
    await creating;
    t.equal(await textOf(streams.read('t')), 'mine');
    for (const options of [
      { ...text, content: {} },
      { ...json, content: '{' },
      { content: new Map() },
      { content: 1 as never },
    ])
      t.equal(await codeOf(streams.create('u', options)), 'INVALID_ARGUMENT');
    t.equal(await streams.inspect('u'), undefined);
  }),
);

t.test(
  'appends are conditional or idempotent, and visible on every gateway',
  simulated(async (t, { open }) => {
    const [a, b] = [await open(), await open()];
    const { created, nextOffset: expect } = await a.create('s', json);
    t.same([created, (await b.create('s', json)).created], [true, false]);
    const first = await b.append('s', '[1, 2]', { expect });
    t.equal(await codeOf(a.append('s', [0], { expect })), 'CONDITION_FAILED');
    const producer = { id: 'p', epoch: 1, sequence: 0 };
    t.notOk((await a.append('s', { n: 3 }, { producer })).duplicate);
    t.ok((await b.append('s', { n: 3 }, { producer })).duplicate);
    t.equal(
      await codeOf(a.append('s', [0], { producer: { ...producer, epoch: 0 } })),
      'EPOCH_FENCED',
    );
    t.same(await messagesOf(a.read('s')), [1, 2, { n: 3 }]);
    t.same(await messagesOf(a.read('s', { from: first.nextOffset })), [{ n: 3 }]);

    const fork = await a.fork('s', 'f', { at: first.nextOffset });
    await b.append('f', [4], { expect: fork.nextOffset, close: true });
    t.equal(await codeOf(a.append('f', [5])), 'STREAM_CLOSED');
    t.same(
      [await a.delete('s'), await b.delete('s'), await b.inspect('s')],
      [true, false, undefined],
    );
    t.same(await messagesOf(b.read('f', { follow: true })), [1, 2, 4]);
    t.has(await a.inspect('f'), { source: 's', closed: true, ...json });
  }),
);

t.test(
  'content that would become null is rejected with its path',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('s', json);
    for (const [content, message] of [
      [{ cents: NaN }, 'content.cents is NaN,'],
      [[{ n: 1 }, { total: Infinity }], 'content[1].total is Infinity,'],
      [{ at: new Date('soon') }, 'content.at is an invalid date,'],
      [[{ n: 1 }, undefined], 'content[1] is undefined,'],
    ] as const) {
      const refusal = { code: 'INVALID_ARGUMENT', message };
      await t.rejects(streams.append('s', content), refusal);
      await t.rejects(streams.create('new', { content }), refusal);
      await t.rejects(streams.pipe('s', [content], { close: false }), refusal);
    }
    await streams.append('s', [null, { cents: null, note: undefined }]);
    t.strictSame(await messagesOf(streams.read('s')), [null, { cents: null }]);
    t.equal(await streams.inspect('new'), undefined);
  }),
);

t.test(
  'invalid calls change nothing',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('s', json);
    const calls = {
      INVALID_ARGUMENT: [
        ...['', 'a/../b', 'a/%2E', '__ds/x', 'x'.repeat(1025)].map((path) => streams.create(path)),
        streams.create('x', { contentType: 'text/plain\r\nx: y' }),
        streams.create('x', { ttlSeconds: 1, expiresAt: new Date(1) }),
        ...['{', [], new Map(), Promise.resolve(), { n: 1n }].map((data) =>
          streams.append('s', data),
        ),
        streams.pipe('s', '123'),
      ],
      OFFSET_INVALID: [streams.trim('s', '7'), streams.consumer('s', 'c').save(undefined as never)],
      EMPTY_APPEND: [streams.append('s', '')],
      ENTRY_TOO_LARGE: [streams.append('s', Buffer.alloc(15 * 2 ** 20 + 1))],
      STREAM_CONFLICT: [streams.create('s', text)],
      STREAM_NOT_FOUND: [streams.append('x', '1'), streams.fork('x', 'y'), all(streams.read('x'))],
    };
    t.same(
      await Promise.all(Object.values(calls).flat().map(codeOf)),
      Object.entries(calls).flatMap(([code, each]) => each.map(() => code)),
    );
    t.equal((await all(streams.list())).length, 1);
    t.has(await streams.inspect('s'), { bytes: 0, closed: false });
  }),
);

t.test(
  'an append takes the type of a stream that was just created again',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('s', text);
    const init = { method: 'PUT', headers: { 'content-type': json.contentType } };
    await Promise.all([
      streams.delete('s'),
      streams.create('s', json),
      (async () => {
        // After both commands are submitted, and before they are applied.
        for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
        await streams.append('s', '[1]');
      })(),
    ]);
    t.equal((await request(streams, 's', init)).status, 200);
    t.same(await messagesOf(streams.read('s')), [1]);
  }),
);

t.test(
  'names mean the same in calls and URLs, and listings are paged',
  simulated(async (t, { open }) => {
    const streams = await open();
    for (const name of ['a@b', 'é 😀', 'what?#', '100%', 'a\\b']) {
      await streams.create(`u/${name}`, text);
      await streams.append(`u/${name}`, name);
      t.equal(await (await request(streams, `u/${encodeURIComponent(name)}`)).text(), name);
      t.equal((await all(streams.list({ prefix: `u/${name}` }))).length, 1);
    }
    const paths = Array.from({ length: 1002 }, (_, i) => `p/${1000 + i}`);
    await Promise.all(paths.map((path) => streams.create(path)));
    t.equal(
      (await all(streams.list({ prefix: 'p/' }))).map(({ path }) => path).join(),
      paths.join(),
    );
    t.same(
      (await all(streams.list({ after: 'p/1000', limit: 2 }))).map(({ path }) => path),
      paths.slice(1, 3),
    );
  }),
);

t.test(
  'a live reader gets whole characters, renews the TTL, and learns why it ends',
  simulated(async (t, { open, pause }) => {
    const [a, b] = [await open(), await open()];
    await a.create('s', { ...text, ttlSeconds: 6 });
    const live = textOf(b.read('s', { follow: true }));
    await a.append('s', Buffer.from('a€').subarray(0, 2));
    t.equal(await textOf(a.read('s')), 'a\ufffd', 'a finite read withholds nothing');
    await pause(12_000);
    await a.append('s', Buffer.from('a€').subarray(2));
    await t.rejects((a as { close(path: string): Promise<void> }).close('s'), {
      code: 'INVALID_ARGUMENT',
      message: /use closeStream/,
    });
    await a.closeStream('s');
    t.equal(await live, 'a€');

    const abort = new AbortController();
    await Promise.all([a.create('deleted'), a.create('idle')]);
    const ends = [
      b.read('deleted', { follow: true }),
      b.read('idle', { follow: true, signal: abort.signal }),
      b.read('idle', { follow: true }),
    ].map((chunks) => codeOf(all(chunks)));
    await pause(12_000);
    t.equal(await a.inspect('s'), undefined);
    await a.delete('deleted');
    abort.abort();
    await Promise.all(ends.slice(0, 2));
    const closed = t.rejects(all(b.read('idle', { follow: true })), {
      message: 'idle: the streams are closed',
    });
    await pause(1000);
    await b.close();
    await closed;
    t.same(await Promise.all(ends), ['STREAM_NOT_FOUND', 'ok', 'CLOSED']);
  }),
);

t.test(
  'pipe keeps the order, and reports failures of either side',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.create('s', json);
    const items = Array.from({ length: 600 }, (_, n) => ({ n, pad: 'x'.repeat(1000) }));
    await streams.pipe('s', items);
    t.ok(
      JSON.stringify(await messagesOf(streams.read('s', { follow: true }))) ===
        JSON.stringify(items),
    );

    await streams.create('t', text);
    async function* failing() {
      yield* ['a', '', 'b'];
      throw new Error('model failed');
    }
    t.equal(await codeOf(streams.pipe('t', failing())), 'model failed');
    let isReleased = false;
    async function* overtaken() {
      try {
        yield 'c';
        await pause(1000);
        await streams.append('t', 'D');
        for (;;) yield await pause(1000).then(() => 'e');
      } finally {
        isReleased = true;
      }
    }
    const expect = (await streams.inspect('t'))?.nextOffset ?? '';
    t.equal(await codeOf(streams.pipe('t', overtaken(), { expect })), 'CONDITION_FAILED');
    await pause(2000);
    t.same([await textOf(streams.read('t')), isReleased], ['abcD', true]);
  }),
);

t.test(
  'consumers are independent, durable, and deleted with their stream',
  simulated(async (t, { open, admin }) => {
    await createAsFirstRelease(admin, 'earlier');
    const a = await open();
    await a.create('s', json);
    const [one, two] = [await a.append('s', [1]), await a.append('s', [2])];
    await a.consumer('s', 'x').save(one.nextOffset);
    await a.consumer('s', 'y').save(two.nextOffset);
    const b = await open();
    const x = b.consumer('s', 'x');
    t.same(await messagesOf(b.read('s', { from: await x.position() })), [2]);
    await b.consumer('s', 'y').remove();
    t.same((await a.inspect('s'))?.consumers, [{ name: 'x', offset: one.nextOffset, lagBytes: 2 }]);
    await a.trim('s', two.nextOffset);
    t.equal(await codeOf(all(b.read('s', { from: await x.position() }))), 'OFFSET_TRIMMED');
    const late = codeOf(a.consumer('s', 'x').save(two.nextOffset));
    await Promise.all([b.delete('s'), b.create('s', json)]);
    t.not(await late, 'ok');
    t.equal(await x.position(), undefined);
  }),
);

t.test(
  'fetch authorizes, rejects incomplete bodies, and releases readers that leave',
  simulated(async (t, { open, pause }) => {
    const streams = await open({
      authorize: ({ fetchRequest }) => fetchRequest?.method !== 'DELETE',
    });
    await streams.create('s', { ...text, ttlSeconds: 6 });
    t.equal((await request(streams, 's', { method: 'DELETE' })).status, 403);
    const post = {
      method: 'POST',
      headers: { 'content-type': 'text/plain', 'stream-closed': 'true' },
      duplex: 'half',
    } as const;
    const body = new ReadableStream({
      start: (controller) => controller.enqueue(Buffer.from('half')),
      pull: (controller) => controller.error(new Error('reset')),
    });
    t.equal((await request(streams, 's', { ...post, body })).status, 400);
    const used = new Request('https://example.com/at/s', { ...post, body: 'used' });
    await used.text();
    t.match(await (await streams.fetch(used, { base: '/at' })).text(), 'already consumed');

    const abort = new AbortController();
    const poll = request(streams, 's?offset=-1&live=long-poll', { signal: abort.signal });
    const events = await request(streams, 's?offset=-1&live=sse');
    await pause(12_000);
    t.has(await streams.inspect('s'), { bytes: 0, closed: false });
    abort.abort();
    t.equal((await poll).status, 499);
    await events.body?.cancel();
    await pause(12_000);
    t.equal(await streams.inspect('s'), undefined);
  }),
);

t.test(
  'a read without follow throws if it is aborted or closed before its end',
  simulated(async (t, { open }) => {
    for (const [how, code] of [
      ['abort', 'CANCELLED'],
      ['close', 'CLOSED'],
    ] as const) {
      const streams = await open();
      await streams.create(how, text);
      // Several pages.
      for (let count = 0; count < 8; count += 1) await streams.append(how, 'x'.repeat(2 ** 19));
      const controller = new AbortController();
      const read = async () => {
        for await (const _ of streams.read(how, { perAppend: true, signal: controller.signal }))
          await (how === 'abort' ? controller.abort() : streams.close());
      };
      t.equal(await codeOf(read()), code);
    }
  }),
);
