/** `keys.update`, and the signals of `keys`, on a simulated cluster. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { contentionMsMax } from '../../host/contention.js';
import { roundLengthMax } from '../../records/keys/key-updates.js';
import { simulated } from './simulated.js';

const push =
  (item: unknown) =>
  (list: unknown[] = []) => [...list, item];

simulated('concurrent updates of one process share a write, in their order', async (t, jobs) => {
  const process = jobs.outside();
  const items = Array.from({ length: 200 }, (_, index) => index);
  const results = await Promise.all(items.map((item) => process.keys.update('cart', push(item))));
  t.same(
    results,
    items.map((item) => items.slice(0, item + 1)),
  );
  t.same((await process.keys.get('cart'))?.value, items);
  t.equal(process.jobs.keyUpdates.batches, 1);
  await process.keys.update('cart', (cart) => cart ?? []);
  t.equal(process.jobs.keyUpdates.batches, 1, 'an unchanged value is not written');
});

simulated('the function of each update has the context of its own caller', async (t, jobs) => {
  const { keys } = jobs.outside();
  const user = new AsyncLocalStorage<string>();
  const users = ['ann', 'bob', 'cy'];
  const sign = () => keys.update<unknown[]>('k', (list) => push(user.getStore())(list));
  await Promise.all(users.map((name) => user.run(name, sign)));
  user.disable();
  t.same((await keys.get('k'))?.value, users);
});

simulated('updates of a large value take several rounds, in their order', async (t, jobs) => {
  const process = jobs.outside();
  const padding = 'x'.repeat(roundLengthMax / 8);
  await process.keys.set('cart', [padding]);
  const items = Array.from({ length: 20 }, (_, index) => index);
  const reads = t.capture(process.jobs, 'read', process.jobs.read.bind(process.jobs));
  const results = await Promise.all(
    items.map((item) => process.keys.update('cart', push(item), { ttlMs: 60_000 * (1 + item) })),
  );
  t.equal(reads().length, 1, 'a round continues with the value that the last has written');
  t.equal(Math.ceil(((await process.keys.get('cart'))?.ttlMs ?? 0) / 60_000), 1);
  t.same(
    results.map((list) => list.slice(1)),
    items.map((item) => items.slice(0, item + 1)),
  );
  t.ok(JSON.stringify((await process.keys.get('cart'))?.value) === JSON.stringify(results.at(-1)));
  t.equal(process.jobs.keyUpdates.batches, 3, 'eight updates fill a round');
});

simulated('an update keeps its place among the other calls on its key', async (t, jobs) => {
  const { keys } = jobs.outside();
  const value = async () => (await keys.get('k'))?.value;
  const results = await Promise.all([
    keys.set('k', ['set']).then(() => 'set'),
    keys.update('k', push(1)),
    value(),
    keys.update('k', push(2)),
    keys.delete('k'),
    value(),
    keys.update('k', push(3)),
    keys.set('k', ['again']).then(() => 'set'),
    keys.update('k', push(4)),
  ]);
  t.same(results, [
    'set',
    ['set', 1],
    ['set', 1],
    ['set', 1, 2],
    true,
    undefined,
    [3],
    'set',
    ['again', 4],
  ]);
});

simulated(
  'an update keeps the expiry exactly, and sets one only if there is none',
  async (t, jobs) => {
    const { keys } = jobs.outside();
    await keys.update('k', push(0), { ttlMs: 2000 });
    const startMs = jobs.nowMs;
    for (let length = 1; jobs.nowMs < startMs + 5000; length += 1)
      if ((await keys.update('k', push(length), { ttlMs: 60_000 })).length === 1) break;
    t.ok(Math.abs(jobs.nowMs - startMs - 2000) < 100, `it lived ${jobs.nowMs - startMs} ms`);
    await keys.set('permanent', 1);
    await keys.update('permanent', () => 1, { ttlMs: 500 });
    t.ok((await keys.get('permanent'))?.ttlMs);
  },
);

simulated('a bad function fails alone, and changes nothing', async (t, jobs) => {
  const { keys } = jobs.outside();
  await keys.set('k', ['start']);
  const thrown = new Error('out of stock');
  const bad: [unknown, RegExp][] = [
    [(list: string[]) => void list.push('x'), /returned undefined/],
    [async () => Promise.reject(thrown), /must not be async/],
    [() => new Map(), /got Map/],
    [() => 'x'.repeat(2 ** 20), /at most 1048576 bytes/],
    [(list: string[]) => (list.pop(), JSON.parse('{')), /JSON/],
    [['not a function'], /must be a function/],
  ];
  await Promise.all([
    keys.update('k', push(1)),
    ...bad.map(([change, error]) => t.rejects(keys.update('k', change as never), error)),
    t.rejects(keys.update('k', push(0), { expect: 1 } as never), { message: /no option 'expect'/ }),
    keys.update('k', push(2)),
  ]);
  t.same((await keys.get('k'))?.value, ['start', 1, 2]);
  await t.rejects(keys.update('absent', () => undefined as never));
  t.equal(await keys.get('absent'), undefined);
  await keys.update<Buffer>('bytes', () => Buffer.of(1));
  const bytes = await keys.update<Buffer>('bytes', (old) =>
    Buffer.concat([old ?? Buffer.of(), Buffer.of(2)]),
  );
  t.strictSame(bytes, Buffer.of(1, 2));
});

simulated('processes that contend for a key lose no update', async (t, jobs) => {
  const processes = [...jobs.ids.map((id) => jobs.on(id)), jobs.outside(), jobs.outside()];
  await Promise.all(
    processes.map(async ({ keys }) => {
      for (let count = 0; count < 40; count += 1) await keys.update<number>('n', (n = 0) => n + 1);
    }),
  );
  t.equal((await jobs.outside().keys.get('n'))?.value, 200);
  const writes = processes.reduce((sum, { jobs }) => sum + jobs.keyUpdates.batches, 0);
  t.ok(writes < 400, `${writes} writes`);
});

simulated('an update that always loses ends with a clear error', async (t, jobs) => {
  const [loser, winner] = [jobs.outside(), jobs.on((await jobs.cluster.leader()).id)];
  await Promise.all([loser.keys.get('k'), winner.keys.get('k')]);
  const send = loser.jobs.keyUpdates.send.bind(loser.jobs.keyUpdates);
  loser.jobs.keyUpdates.send = (call) => winner.keys.set('k', 'theirs').then(() => send(call));
  const startMs = jobs.nowMs;
  const update = loser.keys.update('k', () => 'mine');
  const read = loser.keys.get('k');
  await t.rejects(update, {
    code: 'CONDITION_FAILED',
    outcome: 'none',
    message: /other processes/,
  });
  t.ok(Math.abs(jobs.nowMs - startMs - contentionMsMax) < 500);
  t.equal((await read)?.value, 'theirs');
  t.ok(loser.jobs.keyUpdates.batches < 200, 'it backs off');
});

simulated('updates fail within their deadline without a quorum', async (t, jobs) => {
  const { keys } = jobs.outside();
  await keys.set('k', []);
  for (const node of jobs.cluster.nodes) node.pause(100_000);
  const startMs = jobs.nowMs;
  const calls: Promise<unknown>[] = [
    keys.update('k', push(1)),
    keys.set('k', [0]),
    keys.update('k', push(2)),
  ];
  await Promise.all(calls.map((call) => t.rejects(call, { code: 'UNAVAILABLE', outcome: 'none' })));
  t.ok(jobs.nowMs - startMs < 31_100);
});

simulated('closing waits for the updates in progress', async (t, jobs) => {
  const process = jobs.outside();
  await process.keys.get('k');
  const updates = [1, 2].map((item) => process.keys.update('k', push(item)));
  await process.jobs.close(1000);
  t.same(await Promise.all(updates), [[1], [1, 2]]);
});

simulated('a signal ends every call', async (t, jobs) => {
  const { keys } = jobs.outside();
  const calls = (signal: AbortSignal) => [
    keys.get('k', { signal }),
    keys.list('', { signal }).next(),
    keys.set('set', 1, { signal }),
    keys.increment('count', { signal }),
    keys.update('update', () => 1, { signal }),
    keys.delete('k', { signal }),
  ];
  const failures = (signal: AbortSignal) =>
    Promise.all(calls(signal).map((call) => call.then(String, (e) => `${e.code} ${e.outcome}`)));
  const early = new AbortController();
  const beforeLoading = failures(early.signal);
  early.abort();
  t.same(new Set(await beforeLoading), new Set(['CANCELLED none']));
  await keys.set('k', 1);
  t.same(new Set(await failures(AbortSignal.abort())), new Set(['CANCELLED none']));
  const listed = [];
  for await (const { key } of keys.list()) listed.push(key);
  t.same(listed, ['k'], 'nothing was written');

  for (const node of jobs.cluster.nodes) node.pause(5000);
  const late = new AbortController();
  const inOutage = failures(late.signal);
  await jobs.cluster.sleep(1000);
  late.abort(new DOMException('late', 'TimeoutError'));
  t.same(await inOutage, [...Array(2).fill('DEADLINE none'), ...Array(4).fill('DEADLINE unknown')]);
  t.equal(await keys.get('update'), undefined, 'an aborted update is not started');
  await t.rejects(keys.get('k', { signal: 1 } as never), { message: /must be an AbortSignal/ });
  await t.rejects(keys.get('k', { ttlMs: 1 } as never), { message: /has no option 'ttlMs'/ });
  await t.rejects(keys.list('', { limit: 1 } as never).next(), { message: /no option 'limit'/ });
  t.equal((await Promise.all(['set'].map(keys.get.bind(keys) as never))).length, 1);
});

simulated('writes of other keys pass those that wait for a contended update', async (t, jobs) => {
  const [{ keys, jobs: client }, winner] = [jobs.outside(), jobs.on('n1')];
  await Promise.all([keys.get('k'), winner.keys.get('k')]);
  const send = client.keyUpdates.send.bind(client.keyUpdates);
  client.keyUpdates.send = (call) => winner.keys.set('k', 10).then(() => send(call));
  const held = Promise.all([
    keys.update<number>('k', (value = 0) => 2 * value),
    keys.increment('k').then(({ value }) => value),
    keys.get('k').then((found) => found?.value),
    keys.delete('k'),
  ]);
  await keys.set('queued before the first retry', 1);
  await jobs.cluster.sleep(1000);
  const last = keys.increment('k');
  await Promise.all([keys.get('other'), keys.increment('other'), keys.delete('other')]);
  client.keyUpdates.send = send;
  t.same([await held, (await last).value], [[20, 21, 21, true], 1]);

  const [, first, second] = await Promise.all([
    keys.update('k', () => 0),
    keys.set('k', 1),
    keys.set('other', 1),
  ]);
  t.ok(first.version < second.version, 'without contention, all writes keep their order');
});
