/** Consumer groups as an application uses them, in virtual time. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import type { ConsumeOptions, Delivery, Streams } from '../../index.js';
import { Machine } from '../../index.js';
import { applyCommand } from '../../streams/state/apply.js';
import { currentVersion } from '../../streams/state/stream-command.js';
import { all, codeOf, json, messagesOf, simulated, text } from './simulated-streams.js';
import { machineLog } from '../support/machine-log.js';

const quiet = { onError() {} };

async function fill(streams: Streams, paths: readonly string[], ...values: number[]) {
  for (const path of paths) await streams.create(path, json);
  for (const value of values) await Promise.all(paths.map((path) => streams.append(path, [value])));
}

/** Records the messages of each stream for which `act` succeeded. */
function recorder(act: (delivery: Delivery) => unknown = () => {}) {
  const seen: Record<string, unknown[]> = {};
  const handler = async (delivery: Delivery) => {
    await act(delivery);
    (seen[delivery.path] ??= []).push(...delivery.messages);
  };
  return { seen, handler };
}

const failOn = (poison: Set<unknown>) => (delivery: Delivery) => {
  if (poison.has(delivery.messages[0])) throw new Error('poison');
};

t.test(
  'workers share the streams under a prefix, and each stream stays in order',
  simulated(async (t, { open, pause }) => {
    const gateways = [await open(), await open()] as const;
    const paths = Array.from({ length: 12 }, (_, i) => `orders/${i}`);
    await fill(gateways[0], [...paths, 'other/1'], 1, 2);
    const busy = new Set<string>();
    const shares = [0, 0];
    const { seen, handler } = recorder(async ({ path }) => {
      if (busy.has(path)) t.fail(`${path} has two workers`);
      busy.add(path);
      await pause(50);
      busy.delete(path);
    });
    const workers = await Promise.all(
      gateways.map((streams, i) =>
        streams.consume('billing', { prefix: 'orders/', concurrency: 2 }, (delivery) => {
          shares[i] = (shares[i] ?? 0) + 1;
          return handler(delivery);
        }),
      ),
    );
    await fill(gateways[1], paths, 3, 4);
    await pause(3000);
    t.same(seen, Object.fromEntries(paths.map((path) => [path, [1, 2, 3, 4]])));
    t.ok(Math.min(...shares) > 10, `shares ${shares.join()}`);
    t.match(await gateways[0].groups.list(), [
      { name: 'billing', pending: 0, leased: 0, pendingBytes: 0 },
    ]);
    await Promise.all(workers.map((worker) => worker.close()));
  }),
);

t.test(
  'an idle group writes nothing, and an isolated append costs two more entries',
  simulated(async (t, { open, pause, admin, cluster }) => {
    // With jitter, a follower at times learns of a claim only after the claimant's turn, and a rival claims in vain.
    cluster.peers.delayMsMax = 0;
    cluster.clients.delayMsMax = 0;
    const gateways = [await open(), await open(), await open()] as const;
    await fill(gateways[0], ['jobs/1'], 0);
    const { seen, handler } = recorder();
    for (const streams of gateways) await streams.consume('jobs', { prefix: 'jobs/' }, handler);
    await pause(1000);
    const { end } = await machineLog(admin).end();
    for (let value = 1; value <= 20; value += 1) {
      await gateways[value % 3]?.append('jobs/1', [value]);
      await pause(500);
    }
    await pause(120_000);
    const entries = await all(machineLog(admin).read({ from: end }));
    t.equal(entries.filter(({ data }) => data.includes('"op":"work"')).length, 40);
    t.equal(seen['jobs/1']?.length, 21);
  }),
);

t.test(
  'a failing append is retried with backoff, and then parks only its stream',
  simulated(async (t, { open, pause, cluster }) => {
    const streams = await open();
    await fill(streams, ['a/1'], 1, 2, 3);
    await fill(streams, ['a/2'], 4);
    const poison = new Set([2]);
    const attempts: [number, number][] = [];
    const { seen, handler } = recorder(failOn(poison));
    const onError: ConsumeOptions['onError'] = (_, delivery) =>
      attempts.push([delivery?.attempt ?? 0, cluster.clock.monotonicMs()]);
    await streams.consume('g', { prefix: 'a/', attempts: 3, onError }, handler);
    await pause(60_000);
    t.same(
      attempts.map(([attempt]) => attempt),
      [1, 2, 3],
    );
    const gaps = attempts
      .slice(1)
      .map(([, ms], i) => Math.floor((ms - (attempts[i]?.[1] ?? 0)) / 1000));
    t.same(gaps, [1, 2]);
    t.same(seen, { 'a/1': [1], 'a/2': [4] });
    t.match(await streams.groups.list(), [{ parked: 1, pendingBytes: 4, oldestWaitMs: 0 }]);
    t.match(await all(streams.groups.failures('g')), [
      { kind: 'parked', path: 'a/1', attempts: 3, error: 'Error: poison' },
    ]);
    t.equal(await streams.groups.retry('g', { path: 'a/2' }), 0);
    t.equal(await streams.groups.retry('g'), 1);
    await pause(60_000);
    t.equal(attempts.length, 6, 'a retry starts the attempts again');
    t.equal(await streams.groups.discard('g', { path: 'a/1' }), 1);
    await pause(100);
    t.same(seen['a/1'], [1, 3]);
  }),
);

t.test(
  'a dead letter lets its stream continue, and outlives it',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await fill(streams, ['a/1'], 1, 2, 3, 4);
    const poison = new Set([2, 3]);
    const { seen, handler } = recorder(failOn(poison));
    await streams.consume('g', { prefix: 'a/', attempts: 1, onFailure: 'skip', ...quiet }, handler);
    await pause(100);
    t.same(seen['a/1'], [1, 4]);
    await streams.delete('a/1');
    const letters = await all(streams.groups.failures('g'));
    t.same(
      letters.map(({ kind, data }) => `${kind} ${String(data)}`),
      ['dead-letter [2]', 'dead-letter [3]'],
    );
    poison.delete(2);
    t.equal(await streams.groups.retry('g'), 2);
    await pause(100);
    t.same(seen['a/1'], [1, 4, 2]);
    t.match(await streams.groups.list(), [{ deadLetters: 1, parked: 0, missedBytes: 0 }]);
    t.equal(await streams.groups.discard('g', { path: 'a/1', offset: letters[1]?.offset }), 1);
    t.same(await all(streams.groups.failures('g')), []);
  }),
);

t.test(
  'an append that is too large for a dead letter parks its stream',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.create('a/1', text);
    await streams.append('a/1', 'x'.repeat(2 ** 20 + 1));
    await streams.consume('g', { prefix: 'a/', attempts: 1, onFailure: 'skip', ...quiet }, () =>
      Promise.reject(new Error('no')),
    );
    await pause(1000);
    t.match(await streams.groups.list(), [{ deadLetters: 0, parked: 1 }]);
  }),
);

t.test(
  'leases are renewed while the handler runs, and close waits for it',
  simulated(async (t, { open, pause }) => {
    const [one, other] = [await open(), await open()];
    await fill(one, ['a/1'], 1, 2);
    const first = recorder(() => pause(10_000));
    const second = recorder();
    const worker = await one.consume('g', { prefix: 'a/', leaseMs: 1000 }, first.handler);
    await pause(100);
    await other.consume('g', { prefix: 'a/' }, second.handler);
    await worker.close();
    await pause(100);
    t.same([first.seen, second.seen], [{ 'a/1': [1] }, { 'a/1': [2] }]);
  }),
);

t.test(
  'a handler that returns because of an abort acknowledges nothing',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await fill(streams, ['a/1'], 1);
    const worker = await streams.consume(
      'g',
      { prefix: 'a/' },
      ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
    );
    await pause(100);
    await worker.close({ timeoutMs: 10 });
    const deliveries: Delivery[] = [];
    await streams.consume('g', { prefix: 'a/' }, (delivery) => deliveries.push(delivery));
    await pause(100);
    t.same(
      deliveries.map(({ messages, attempt }) => [messages, attempt]),
      [[[1], 1]],
    );
  }),
);

t.test(
  'from now, forks, other spellings, trims and deletes',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await fill(streams, ['u/a@b/1', 'u/a%40b/2', 'u/a@b/3', 'u/a@b/4'], 1);
    await (await streams.consume('new', { prefix: 'u/a@b/', from: 'now' }, () => t.fail())).close();
    await streams.fork('u/a@b/1', 'u/a@b/fork');
    for (const name of ['1', '2', '3', '4', 'fork']) await streams.append(`u/a@b/${name}`, [2]);
    await streams.trim('u/a@b/3', (await streams.inspect('u/a@b/3'))?.nextOffset ?? '');
    await streams.delete('u/a@b/4');
    const [fresh, old] = [recorder(), recorder()];
    await streams.consume('new', { prefix: 'u/a%40b/' }, fresh.handler);
    await streams.consume('old', { prefix: 'u/a@b/' }, old.handler);
    await pause(100);
    t.same(fresh.seen, { 'u/a@b/1': [2], 'u/a%40b/2': [2], 'u/a@b/fork': [2] });
    t.same(old.seen, { 'u/a@b/1': [1, 2], 'u/a%40b/2': [1, 2], 'u/a@b/fork': [2] });
    t.match(await streams.groups.list(), [
      { name: 'new', missedBytes: 4 },
      { name: 'old', missedBytes: 0 },
    ]);
  }),
);

for (const from of ['start', 'now'] as const)
  t.test(
    `trim waits for every group of the stream, also one from ${from}`,
    simulated(async (t, { open, pause }) => {
      const streams = await open();
      await (await streams.consume('audit', { prefix: '', from }, () => {})).close();
      await streams.consume('queue', { prefix: 'a/', trim: true }, () => {});
      await fill(streams, ['a/1'], 1, 2);
      await pause(100);
      t.same(await messagesOf(streams.read('a/1')), [1, 2]);
      const { seen, handler } = recorder();
      await streams.consume('audit', { prefix: '' }, handler);
      await pause(100);
      t.same([seen, await messagesOf(streams.read('a/1'))], [{ 'a/1': [1, 2] }, []]);
    }),
  );

t.test(
  'a claim of more than a page delivers every stream its own data, which can be spread',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const sizes = [400_000, 400_000, 400_000, 1_200_000, 10, 700_000];
    for (const [i, size] of sizes.entries()) {
      await streams.create(`a/${i}`, text);
      await streams.append(`a/${i}`, String(i).repeat(size));
    }
    const copies: Delivery[] = [];
    await streams.consume('g', { prefix: 'a/' }, (delivery) => copies.push({ ...delivery }));
    await pause(1000);
    t.same(
      copies.map(({ path, data, messages, signal }) => [
        path,
        data.length,
        data.toString().replaceAll(path.slice(2), ''),
        messages,
        signal.aborted,
      ]),
      sizes.map((size, i) => [`a/${i}`, size, '', [], false]),
    );
  }),
);

t.test(
  'trimmed data leaves the store as fast as it is acknowledged',
  simulated(async (t, { open, pause, admin }) => {
    const streams = await open();
    const paths = Array.from({ length: 50 }, (_, i) => `a/${i}`);
    for (const path of paths) await streams.create(path, text);
    for (let round = 0; round < 3; round += 1)
      await Promise.all(paths.map((path) => streams.append(path, 'x'.repeat(3000))));
    await streams.consume('queue', { prefix: 'a/', trim: true, concurrency: 50 }, () => {});
    await pause(100);
    const options = { name: 'streams', version: currentVersion, apply: applyCommand };
    await using replica = await Machine[internal](admin, options, { builtIn: {} });
    t.same([...replica.store.entries({ prefix: 'data/' })], []);
  }),
);

t.test(
  'deleting a group stops its workers, and a new one starts again',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await fill(streams, ['a/1'], 1);
    const errors: unknown[] = [];
    const [first, second] = [recorder(), recorder()];
    const worker = await streams.consume(
      'g',
      { prefix: 'a/', onError: (error) => errors.push(error) },
      first.handler,
    );
    await pause(100);
    t.same([await streams.groups.delete('g'), await streams.groups.delete('g')], [true, false]);
    await streams.consume('g', { prefix: 'a/1' }, second.handler);
    await streams.append('a/1', [2]);
    await pause(3000);
    t.same([first.seen, second.seen], [{ 'a/1': [1] }, { 'a/1': [1, 2] }]);
    t.same(errors.map(String), [
      'LogLogError: consumer group g was deleted; its worker has stopped',
    ]);
    await worker.close();
  }),
);

t.test(
  'mistakes are rejected and change nothing',
  simulated(async (t, { open }) => {
    const streams = await open({
      reducers: { 'carts/': { version: 1, initial: 0, reduce: () => 0 } },
    });
    const join = (name: unknown, options: object, handler: unknown = () => {}) =>
      streams.consume(name as string, options as ConsumeOptions, handler as () => void);
    await (await join('g', { prefix: 'a/' })).close();
    const before = await streams.groups.list();
    for (const options of [
      { prefix: 'b/' },
      { prefix: 'a/', trim: true },
      { prefix: 'a/', onFailure: 'skip' },
    ])
      t.equal(await codeOf(join('g', options)), 'STREAM_CONFLICT');
    const invalid = [
      join('', { prefix: 'a/' }),
      join('a b', { prefix: 'a/' }),
      join('h', {}),
      join('h', { prefix: 'a/*' }),
      join('h', { prefix: 'a/', leaseMs: 5 }),
      join('h', { prefix: 'a/', concurrency: 0 }),
      join('h', { prefix: 'carts/1', trim: true }),
      join('h', { prefix: 'a/' }, null),
      streams.groups.discard('g', {} as { path: string }),
    ];
    t.same(new Set(await Promise.all(invalid.map(codeOf))), new Set(['INVALID_ARGUMENT']));
    t.equal(await codeOf(streams.groups.retry('h')), 'STREAM_NOT_FOUND');
    t.same(await streams.groups.list(), before);
  }),
);

t.test(
  'reads can yield each append, and appends can have a sequence',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.create('a', json);
    const ends = [
      await streams.append('a', [1, 2], { sequence: '01' }),
      await streams.append('a', [3], { sequence: '02' }),
    ];
    t.equal(await codeOf(streams.append('a', [4], { sequence: '02' })), 'STREAM_CONFLICT');
    const chunks = await all(streams.read('a', { perAppend: true }));
    t.same(
      chunks.map(({ messages, nextOffset }) => [messages, nextOffset]),
      [
        [[1, 2], ends[0]?.nextOffset],
        [[3], ends[1]?.nextOffset],
      ],
    );
    await streams.create('b', text);
    const pieces = [
      Buffer.of(0xc3),
      Buffer.of(0xa9),
      Buffer.alloc(200_000, 'x'),
      ...Array.from({ length: 5000 }, () => Buffer.from('y')),
    ];
    await Promise.all(pieces.map((piece) => streams.append('b', piece)));
    await streams.closeStream('b');
    const read = await all(streams.read('b', { perAppend: true, follow: true }));
    t.same(
      read.map(({ data }) => data.length),
      pieces.map(({ length }) => length),
    );
  }),
);

t.test(
  'deleting a group whose workers never ran completes the trims that it held back',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    // More streams than one step of a scan reads.
    const paths = Array.from({ length: 520 }, (_, i) => `orders/${i}`);
    await (await streams.consume('audit', { prefix: 'orders/' }, () => {})).close();
    await Promise.all(paths.map((path) => fill(streams, [path], 1)));
    const { seen, handler } = recorder();
    const worker = await streams.consume('billing', { prefix: 'orders/', trim: true }, handler);
    while (Object.keys(seen).length < paths.length) await pause(100);
    await worker.close();
    const untrimmed = async (): Promise<number> => {
      const left = await Promise.all(paths.map((path) => messagesOf(streams.read(path))));
      return left.flat().length;
    };
    t.equal(await untrimmed(), paths.length);
    await streams.groups.delete('audit');
    await pause(3000);
    t.equal(await untrimmed(), 0);
  }),
);
