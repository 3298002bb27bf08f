/** `streams.load` and `streams.update`. */
import { AsyncLocalStorage } from 'node:async_hooks';
import t from 'tap';
import { internal } from '../../client/internal.js';
import { contentionMsMax } from '../../host/contention.js';
import type { Streams } from '../../index.js';
import { roundBytesMax } from '../../streams/api/stream-updates.js';
import type { Operation } from '../../streams/service/operations.js';
import { loadBytesMax } from '../../streams/state/stream-limits.js';
import type { StreamRecord } from '../../streams/state/stream-record.js';
import { codeOf, json, simulated, text } from './simulated-streams.js';

const missing = { messages: [], nextOffset: null };
const count = (messages: readonly unknown[]): number[] => [messages.length];

/** Three of them need three pages. */
const long = 'x'.repeat(600_000);

/** Runs `before` ahead of each operation of these streams, and returns the names of the operations so far. */
function intercept(streams: Streams, before: (name: Operation) => unknown = () => {}): Operation[] {
  const { router } = streams[internal].service();
  const { perform } = router;
  const names: Operation[] = [];
  const intercepted = async (name: Operation, ...rest: [never]): Promise<unknown> => {
    names.push(name);
    await before(name);
    return perform(name, ...rest);
  };
  Object.assign(router, { perform: intercepted });
  return names;
}

/** Runs `meanwhile` once, between the first two pages of the next long read. */
function betweenPages(streams: Streams, meanwhile: () => Promise<unknown>): void {
  const service = streams[internal].service();
  service.nextTurn = async () => {
    Reflect.deleteProperty(service, 'nextTurn');
    await meanwhile();
  };
}

t.test(
  'missing, empty, closed and forked streams',
  simulated(async (t, { open }) => {
    const streams = await open();
    t.strictSame(await streams.load('a'), missing);
    t.strictSame(await streams.update('a', () => []), missing);
    t.equal(await streams.inspect('a'), undefined);
    const updated = await streams.update('a', () => [[1], null]);
    t.strictSame(updated.messages, [[1], null]);
    const operations = intercept(streams);
    t.strictSame(await streams.load('a'), updated);
    t.strictSame(operations, ['locate'], 'one round trip');

    const { nextOffset } = await streams.create('empty', json);
    t.strictSame(await streams.load('empty'), { messages: [], nextOffset });
    t.strictSame((await streams.update('empty', count)).messages, [0]);
    await streams.fork('empty', 'fork');
    t.strictSame((await streams.update('fork', count)).messages, [0, 1]);
    await streams.delete('empty');
    t.strictSame(await streams.load('empty'), missing);
    t.equal(await codeOf(streams.update('empty', count)), 'STREAM_CONFLICT', 'it has a fork');

    await streams.closeStream('a');
    t.strictSame(await streams.update('a', () => []), updated);
    t.equal(await codeOf(streams.update('a', count)), 'STREAM_CLOSED');
    await streams.create('text', text);
    await t.rejects(streams.load('text'), { code: 'STREAM_CONFLICT', message: /text\/plain/ });
    t.equal(await codeOf(streams.update('text', count)), 'STREAM_CONFLICT');
    t.equal(await codeOf(streams.update('__ds/a', count)), 'INVALID_ARGUMENT');
  }),
);

t.test(
  'the function of each update has the context of its own caller',
  simulated(async (t, { open }) => {
    const streams = await open();
    const user = new AsyncLocalStorage<string>();
    const users = ['ann', 'bob', 'cy'];
    const sign = () => streams.update('a', () => [user.getStore()]);
    await Promise.all(users.map((name) => user.run(name, sign)));
    user.disable();
    t.strictSame((await streams.load('a')).messages, users);
  }),
);

t.test(
  'a bad decision changes nothing',
  simulated(async (t, { open }) => {
    const streams = await open();
    const before = await streams.update('a', () => [{ n: 1 }]);
    const mistakes: [(messages: object[]) => unknown, RegExp][] = [
      [() => undefined, /returned undefined/],
      [() => ({ n: 2 }), /returned an object/],
      [() => 'text', /returned 'text'/],
      [() => Promise.reject(new Error('late')), /must not be async/],
      [() => [undefined], /is undefined/],
      [(messages) => [...messages, { n: 2 }], /only the new ones/],
      [(messages) => messages, /only the new ones/],
      [[] as never, /must be a function/],
    ];
    for (const [decide, message] of mistakes)
      await t.rejects(streams.update('a', decide as never), { code: 'INVALID_ARGUMENT', message });
    const refusal = new Error('out of stock');
    const refuse = (): never => {
      throw refusal;
    };
    t.equal(await streams.update('a', refuse).catch((error: unknown) => error), refusal);
    await t.rejects(streams.update('a', count, { signal: AbortSignal.abort() }), {
      code: 'CANCELLED',
      outcome: 'none',
    });
    t.strictSame(await streams.load('a'), before);
    const { messages } = await streams.update<{ n: number }>('a', (all) => all.splice(0));
    t.strictSame(messages, [{ n: 1 }, { n: 1 }], 'the result is what was stored');

    const stop = new AbortController();
    intercept(streams, (name) => name === 'append' && stop.abort());
    await t.rejects(streams.update('a', count, { signal: stop.signal }), {
      code: 'CANCELLED',
      outcome: 'unknown',
    });
  }),
);

t.test(
  'a stream without its beginning is refused',
  simulated(async (t, { open, pause }) => {
    const [streams, other] = [await open(), await open()];
    await streams.create('trimmed', { content: [1] });
    await streams.fork('trimmed', 'early');
    await streams.trim('trimmed', 'end');
    await streams.fork('trimmed', 'fork');
    await streams.create('size', { content: [1], maxBytes: 3 });
    await streams.append('size', [2]);
    await streams.create('age', { content: [1], maxAgeSeconds: 1 });
    await streams.create('work/1', { content: [1] });
    await using _worker = await streams.consume('g', { prefix: 'work/', trim: true }, () => {});
    await pause(3000);
    for (const path of ['trimmed', 'fork', 'size', 'age', 'work/1']) {
      t.equal(await codeOf(streams.load(path)), 'OFFSET_TRIMMED', path);
      t.equal(await codeOf(streams.update(path, count)), 'OFFSET_TRIMMED', path);
    }
    t.strictSame((await streams.load('early')).messages, [1]);

    const fill = async (): Promise<void> => {
      await streams.create('long', json);
      for (let i = 0; i < 3; i += 1) await streams.append('long', [long]);
    };
    await fill();
    t.equal((await streams.update('long', count)).messages.at(-1), 3);
    betweenPages(streams, () =>
      other
        .delete('long')
        .then(() => other.update('long', count))
        .then(() => pause(500)),
    );
    t.strictSame((await streams.load('long')).messages, [0], 'the stream was replaced meanwhile');
    await streams.delete('long');
    await fill();
    betweenPages(streams, () => other.trim('long', 'end').then(() => pause(500)));
    t.equal(await codeOf(streams.load('long')), 'OFFSET_TRIMMED');
  }),
);

t.test(
  'a stream above the limit is refused before it is read',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('a', { content: [1] });
    const { store } = streams[internal].service().gateway ?? {};
    const { router } = streams[internal].service();
    const stream = { ...store?.get<StreamRecord>('stream/a'), tail: loadBytesMax + 1 };
    Object.assign(router, { perform: async () => ({ stream }) });
    await t.rejects(streams.load('a'), { code: 'ENTRY_TOO_LARGE', limit: loadBytesMax });
  }),
);

t.test(
  'updates keep the order of their process, and lose nothing to others',
  simulated(async (t, { open }) => {
    const all = [await open(), await open(), await open()] as const;
    const [streams] = all;
    let decisions = 0;
    const counted = (messages: unknown[]): number[] => ((decisions += 1), count(messages));
    const [, , loaded] = await Promise.all([
      streams.update('a', counted),
      streams.append('a', ['plain']),
      streams.load('a'),
      streams.update('a', counted),
      streams.update('a', counted),
    ]);
    t.strictSame(loaded.messages, [0, 'plain']);
    t.strictSame((await streams.load('a')).messages, [0, 'plain', 2, 3]);
    t.equal(decisions, 3);
    await Promise.all(
      all.flatMap((each) => Array.from({ length: 10 }, () => each.update('b', count))),
    );
    t.strictSame((await streams.load('b')).messages, [...Array.from({ length: 30 }).keys()]);
  }),
);

t.test(
  'an update starts again when its stream is replaced, but not forever',
  simulated(async (t, { cluster, open }) => {
    const [streams, other] = [await open(), await open()];
    const rivals = [
      () => other.create('a', { content: ['x'] }),
      () => other.delete('a').then(() => other.create('a', { content: ['y'] })),
      () => other.delete('a'),
    ];
    let rival = (): unknown => rivals.shift()?.();
    intercept(streams, (name) => name === 'append' && rival());
    const seen: unknown[] = [];
    const { messages } = await streams.update('a', (all) => (seen.push(all), count(all)));
    t.strictSame([seen, messages], [[[], ['x'], ['y'], []], [0]]);

    rival = () => other.append('a', ['z']);
    const startMs = cluster.clock.monotonicMs();
    await t.rejects(
      streams.update('a', () => ['mine']),
      { code: 'CONDITION_FAILED', outcome: 'none' },
    );
    t.ok(Math.abs(cluster.clock.monotonicMs() - startMs - contentionMsMax) < 1000);
    t.notOk((await streams.load('a')).messages.includes('mine'));
  }),
);

t.test(
  'waiting updates share a load and a command, and each keeps its own append and result',
  simulated(async (t, { open }) => {
    const streams = await open();
    const operations = intercept(streams);
    const refusal = new Error('refused');
    const refuse = (messages: unknown[]): never => {
      messages.length = 0;
      throw refusal;
    };
    const [first, none, refused, aborted, last] = await Promise.all([
      streams.update('a', count),
      streams.update('a', () => []),
      streams.update('a', refuse).catch((error: unknown) => error),
      codeOf(streams.update('a', count, { signal: AbortSignal.abort() })),
      streams.update('a', (all) => [all.length, 'last']),
    ]);
    t.strictSame(operations, ['locate', 'appendAll']);
    t.strictSame([first.messages, none, refused, aborted], [[0], first, refusal, 'CANCELLED']);
    t.strictSame(last, await streams.load('a'));
    const appends = [];
    for await (const { messages, nextOffset } of streams.read('a', { perAppend: true }))
      appends.push({ messages, nextOffset });
    t.strictSame(appends, [first, { ...last, messages: [1, 'last'] }]);

    await streams.update('long', () => ['x'.repeat(roundBytesMax / 3)]);
    operations.length = 0;
    await Promise.all(Array.from({ length: 6 }, () => streams.update('long', count)));
    t.equal(operations.filter((name) => name === 'appendAll').length, 2);
  }),
);

t.test(
  'a round that loses is repeated, and a later update does not rely on its load',
  simulated(async (t, { open }) => {
    const [streams, other] = [await open(), await open()];
    await streams.update('a', count);
    const rivals = [() => other.append('a', ['rival'])];
    intercept(streams, (name) => name === 'appendAll' && rivals.shift()?.());
    await Promise.all([streams.update('a', count), streams.update('a', count)]);
    t.strictSame((await streams.load('a')).messages, [0, 'rival', 2, 3]);

    let late: Promise<unknown> | undefined;
    const trim = async (): Promise<void> => {
      await other.trim('a', 'end');
      late = codeOf(streams.update('a', count));
    };
    intercept(streams, (name) => name === 'append' && late === undefined && trim());
    await streams.update('a', count);
    t.equal(await late, 'OFFSET_TRIMMED');
  }),
);

t.test(
  'the updates of a round fail as they would one after another',
  simulated(async (t, { open }) => {
    const streams = await open();
    const codesOf = (path: string, values: readonly unknown[]): Promise<unknown[]> =>
      Promise.all(
        values.map((value) =>
          streams
            .update(path, () => [value])
            .then(
              () => 'done',
              ({ code }: { code: string }) => code,
            ),
        ),
      );
    await streams.create('size', { content: [1], maxBytes: 3 });
    t.strictSame(await codesOf('size', [2, 3]), ['done', 'OFFSET_TRIMMED']);
    const deep: unknown = JSON.parse('['.repeat(1500) + ']'.repeat(1500));
    t.strictSame(await codesOf('a', [1, deep, 2]), ['done', 'INVALID_ARGUMENT', 'done']);
    const [before, , after] = await Promise.all([
      codesOf('a', [3]),
      streams.trim('a', 'end'),
      codesOf('a', [4]),
    ]);
    t.strictSame([before, after], [['done'], ['OFFSET_TRIMMED']]);
  }),
);
