/** Direct calls store what they were given, or reject it. */
import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import t from 'tap';
import type { Streams } from '../../index.js';
import { fc, runs } from '../support/seeds.js';
import {
  all,
  codeOf,
  json,
  messagesOf,
  request,
  simulated,
  text,
  textOf,
} from './simulated-streams.js';

const numRuns = runs(40, 400);
let count = 0;

async function created(streams: Streams, options: object): Promise<string> {
  const path = `s${count++}`;
  await streams.create(path, options);
  return path;
}

async function bytesOf(streams: Streams, path: string): Promise<Buffer> {
  return Buffer.concat((await all(streams.read(path))).map(({ data }) => data));
}

t.test(
  'a value is stored as JSON.stringify writes it, unless that would lose a part at any depth',
  simulated(async (t, { open }) => {
    const streams = await open();
    const kept = fc.oneof(
      fc.jsonValue({ maxDepth: 2 }),
      fc.constantFrom(undefined, new Date(0), new URL('http://a/'), '\ud83d'),
      fc.constant(Object.assign(new Set([1]), { toJSON: () => [1] })),
    );
    const lost = fc.constantFrom<unknown>(
      Promise.resolve(1),
      new Set(['a']),
      new Map([[1, 2]]),
      new Error('e'),
      /a/,
      new Uint8Array(1),
      new ArrayBuffer(1),
      [1].values(),
      () => 1,
      Symbol('s'),
      1n,
      NaN,
      -Infinity,
      new Date(NaN),
      { toJSON: () => new Set([1]) },
    );
    const nesting = fc.array(fc.tuple(fc.boolean(), kept), { maxLength: 3 });
    const leaf = fc.oneof(fc.tuple(kept, fc.constant(true)), fc.tuple(lost, fc.constant(false)));
    const property = fc.asyncProperty(leaf, nesting, async ([inner, isJson], levels) => {
      const wrap = (value: unknown, [isArray, other]: [boolean, unknown]): unknown =>
        isArray ? [other, value] : { other, value };
      const value = [levels.reduce(wrap, inner)];
      const isKept = isJson && value[0] !== undefined;
      const path = await created(streams, json);
      const codes = [
        await codeOf(streams.append(path, value)),
        await codeOf(streams.pipe(path, [value])),
      ];
      assert.deepEqual(codes, Array(2).fill(isKept ? 'ok' : 'INVALID_ARGUMENT'));
      const expected: unknown = isKept ? JSON.parse(JSON.stringify([...value, ...value])) : [];
      assert.deepEqual(await messagesOf(streams.read(path)), expected);
    });
    await t.resolves(fc.assert(property, { numRuns }));
  }),
);

t.test(
  'a stale expect fails the closing of a closed stream, and its deletion',
  simulated(async (t, { open }) => {
    const streams = await open();
    const { nextOffset: expect } = await streams.create('s', json);
    await streams.append('s', [1]);
    await streams.closeStream('s');
    t.equal(await codeOf(streams.closeStream('s', { expect })), 'CONDITION_FAILED');
    t.equal(await codeOf(streams.delete('s', { expect })), 'CONDITION_FAILED');
    t.same(await messagesOf(streams.read('s')), [1]);
  }),
);

t.test(
  'text and bytes may be divided at any position',
  simulated(async (t, { open }) => {
    const streams = await open();
    const texts = fc.string({ unit: fc.constantFrom('a', 'é', '€', '😀', '\r\n', '\ufeff') });
    const cuts = fc.array(fc.nat(30));
    const property = fc.asyncProperty(texts, cuts, fc.boolean(), async (whole, at, asBytes) => {
      const bytes = Buffer.from(whole);
      const ends = [...at.toSorted((a, b) => a - b), 1000];
      const pieces = ends.map((end, i) =>
        asBytes ? bytes.subarray(ends[i - 1] ?? 0, end) : whole.slice(ends[i - 1] ?? 0, end),
      );
      const piped = await created(streams, text);
      await streams.pipe(piped, pieces);
      assert.equal(await textOf(streams.read(piped)), whole);

      const appended = await created(streams, text);
      const accepted: Buffer[] = [];
      for (const piece of pieces.filter(({ length }) => length > 0)) {
        const isWhole = typeof piece !== 'string' || piece.isWellFormed();
        assert.equal(
          await codeOf(streams.append(appended, piece)),
          isWhole ? 'ok' : 'INVALID_ARGUMENT',
        );
        if (isWhole) accepted.push(Buffer.from(piece));
      }
      assert.deepEqual(await bytesOf(streams, appended), Buffer.concat(accepted));
    });
    await t.resolves(fc.assert(property, { numRuns }));

    for (const items of [['a\ud83d'], ['a\ud83d', 'b'], ['a\ud83d', Buffer.of(98)]]) {
      const path = await created(streams, text);
      t.equal(await codeOf(streams.pipe(path, items)), 'INVALID_ARGUMENT');
      t.equal(await textOf(streams.read(path)), 'a');
    }
  }),
);

t.test(
  'an append copies its content before it returns',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('é @', text);
    const buffer = Buffer.from('old');
    const appending = streams.append('é @', buffer);
    buffer.write('new');
    await appending;
    t.equal(await textOf(streams.read('é @')), 'old');
  }),
);

/** A source that the test feeds. `isOpen` tells whether it still holds resources. */
interface Fed {
  readonly source: AsyncIterable<string>;
  push(item: string): void;
  end(): void;
  fail(error: Error): void;
  isOpen(): boolean;
}

function fedNodeStream(): Fed {
  const source = new PassThrough({ objectMode: true });
  return {
    source,
    push: (item) => void (source.destroyed || source.write(item)),
    end: () => void source.end(),
    fail: (error) => void source.destroy(error),
    isOpen: () => !source.destroyed,
  };
}

function fedWebStream(): Fed {
  let isOpen = true;
  let controller: ReadableStreamDefaultController<string> | undefined;
  const source = new ReadableStream<string>({
    start: (given) => void (controller = given),
    cancel: () => void (isOpen = false),
  });
  const finish = (how: () => void): void => {
    if (isOpen) how();
    isOpen = false;
  };
  return {
    source,
    push: (item) => void (isOpen && controller?.enqueue(item)),
    end: () => finish(() => controller?.close()),
    fail: (error) => finish(() => controller?.error(error)),
    isOpen: () => isOpen,
  };
}

/** A stalled generator cannot be interrupted, so it is woken before `isOpen` is asked. */
function fedGenerator(): Fed {
  const steps: (string | Error | null)[] = [];
  let wake = (): void => {};
  let isOpen = false;
  async function* generate(): AsyncGenerator<string> {
    isOpen = true;
    try {
      for (;;) {
        if (steps.length === 0) await new Promise<void>((resolve) => (wake = resolve));
        const step = steps.shift();
        if (step instanceof Error) throw step;
        if (typeof step !== 'string') return;
        yield step;
      }
    } finally {
      isOpen = false;
    }
  }
  const add = (step: string | Error | null): void => {
    steps.push(step);
    wake();
  };
  return { source: generate(), push: add, end: () => add(null), fail: add, isOpen: () => isOpen };
}

const endings = {
  end: 'ok',
  fail: 'source failed',
  abort: 'CANCELLED',
  delete: 'STREAM_NOT_FOUND',
  close: 'STREAM_CLOSED',
} as const;

t.test(
  'a source that fails or stalls at any moment is closed, and a prefix of it is stored',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const turn = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));
    const property = fc.asyncProperty(
      fc.constantFrom(fedNodeStream, fedWebStream, fedGenerator),
      fc.array(fc.constantFrom(0, 0, 1, 5, 50), { maxLength: 5 }),
      fc.constantFrom(...(Object.keys(endings) as (keyof typeof endings)[])),
      async (feed, delays, ending) => {
        const path = await created(streams, text);
        const fed = feed();
        const controller = new AbortController();
        const result = codeOf(streams.pipe(path, fed.source, { signal: controller.signal }));
        let sent = '';
        for (const [index, delayMs] of delays.entries()) {
          fed.push(String(index));
          sent += index;
          if (delayMs > 0) await pause(delayMs);
        }
        if (ending === 'end') fed.end();
        else if (ending === 'fail') fed.fail(new Error('source failed'));
        else if (ending === 'abort') controller.abort();
        else {
          await (ending === 'delete' ? streams.delete(path) : streams.closeStream(path));
          fed.push('late');
        }
        await turn();
        assert.equal(await result, endings[ending]);
        if (feed === fedGenerator) fed.push('late');
        await pause(100);
        assert.equal(fed.isOpen(), false);
        if (ending === 'delete') return;
        const stored = await textOf(streams.read(path));
        const isComplete = ending === 'end' || (ending === 'fail' && feed === fedGenerator);
        assert.equal(stored, isComplete ? sent : sent.slice(0, stored.length));
        assert.equal((await streams.inspect(path))?.closed, ending === 'end' || ending === 'close');
      },
    );
    await t.resolves(fc.assert(property, { numRuns: 2 * numRuns }));
  }),
);

t.test(
  'a pipe that cannot start, or outlives the streams, closes its source',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const path = await created(streams, text);
    for (const [name, options, code] of [
      ['missing', {}, 'STREAM_NOT_FOUND'],
      ['..', {}, 'INVALID_ARGUMENT'],
      [path, { signal: AbortSignal.abort() }, 'CANCELLED'],
    ] as const) {
      const source = Readable.from(['a']);
      t.equal(await codeOf(streams.pipe(name, source, options)), code);
      t.ok(source.destroyed);
    }
    const promises = [Promise.resolve('a'), Promise.reject(new Error('second'))];
    t.equal(await codeOf(streams.pipe(path, promises)), 'second');
    t.equal(await textOf(streams.read(path)), 'a');

    const stalled = fedWebStream();
    const result = codeOf(streams.pipe(path, stalled.source));
    await pause(100);
    await streams.close();
    t.same([await result, stalled.isOpen()], ['CLOSED', false]);
  }),
);

t.test(
  'a pipe does not write to a later stream at its path',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    for (const items of [[], ['old']]) {
      const path = await created(streams, text);
      const slow = fedGenerator();
      const result = codeOf(streams.pipe(path, slow.source));
      await pause(100);
      await streams.delete(path);
      await streams.create(path, text);
      await streams.pipe(path, ['new'], { close: false });
      for (const item of items) slow.push(item);
      slow.end();
      t.equal(await result, 'STREAM_CONFLICT');
      t.same(
        [await textOf(streams.read(path)), (await streams.inspect(path))?.closed],
        ['new', false],
      );
    }
  }),
);

t.test(
  'a read that times out or is aborted does not look complete',
  simulated(async (t, { open }) => {
    const streams = await open();
    const path = await created(streams, json);
    for (let i = 0; i < 3; i += 1) await streams.append(path, ['x'.repeat(2 ** 20)]);
    const timeout = new DOMException('expired', 'TimeoutError');
    const read = async (reason: unknown, follow: boolean): Promise<void> => {
      const controller = new AbortController();
      for await (const _ of streams.read(path, { follow, signal: controller.signal }))
        controller.abort(reason);
    };
    t.equal(await codeOf(read(timeout, false)), 'DEADLINE');
    t.equal(await codeOf(read(timeout, true)), 'ok');
    t.equal(await codeOf(read(undefined, false)), 'CANCELLED');
    t.equal(
      await codeOf(all(streams.read(path, { signal: AbortSignal.abort(timeout) }))),
      'DEADLINE',
    );
  }),
);

t.test(
  'fetch leaves compression to its host',
  simulated(async (t, { open }) => {
    const streams = await open();
    const path = await created(streams, text);
    const content = 'x'.repeat(70_000);
    await streams.append(path, content);
    const response = await request(streams, path, { headers: { 'accept-encoding': 'gzip' } });
    t.equal(response.headers.get('content-encoding'), null);
    t.ok((await response.text()) === content);
  }),
);
