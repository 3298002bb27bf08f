/** Concurrent appends with keys, which share a call, against simulated nodes. */
import type { Test } from 'tap';
import t from 'tap';
import { inFlightMax } from '../../../client/write/keyed-appends.js';
import { LogLogError } from '../../../proto/errors.js';
import { appendsPerCallMax } from '../../../proto/limits.js';
import type { NodeApi } from '../../../proto/methods.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';

const { signal } = new AbortController();

async function started(t: Test, seed = firstSeed) {
  const cluster = await SimulatedCluster.start({ seed });
  t.teardown(() => cluster.close());
  const leader = await cluster.leader();
  await cluster.settled();
  const client = cluster.client();
  const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
  await run(client.ready());
  const stored = async () => {
    const entries = new Map<number, string>();
    for await (const { offset, data } of client.read()) entries.set(offset, String(data));
    return entries;
  };
  return { cluster, leader, client, run, stored: () => run(stored()) };
}

function replace(service: NodeApi, methods: Partial<NodeApi>): void {
  Object.assign(service, methods);
}

t.test('they share calls, and each has its own result', async (t) => {
  const { leader, client, run, stored } = await started(t);
  const appendMany = leader.service.appendMany.bind(leader.service);
  const sizes: number[] = [];
  replace(leader.service, {
    appendMany: (request, given) => (
      sizes.push(request.appends.length),
      appendMany(request, given)
    ),
  });
  const old = await run(client.append('old', { key: 'old' }));
  const keys = Array.from({ length: appendsPerCallMax + 10 }, (_, index) => `key ${index}`);
  const appended = Promise.all(keys.map((key) => client.append(key, { key })));
  const others = Promise.allSettled([
    client.append('old', { key: 'old' }),
    client.append('other', { key: 'old' }),
    client.append('key 1030', { key: 'key 1030' }),
    client.append(['one', 'two'], { key: 'both' }),
  ]);
  const [results, [again, reused, twice, both]] = await run(Promise.all([appended, others]));
  const entries = await stored();
  t.same(new Set(sizes), new Set([appendsPerCallMax, 14]));
  t.same([...entries.values()].sort(), ['old', ...keys, 'one', 'two'].sort());
  t.same(
    results.map(({ offset, existing }) => !existing && entries.get(offset)),
    keys,
  );
  t.match(again, { value: { ...old, existing: true } });
  t.match(reused, { reason: { code: 'KEY_REUSED', outcome: 'none' } });
  t.match(twice, { value: { ...results[1030], existing: true } });
  const offsets = both.status === 'fulfilled' ? both.value.offsets : [];
  t.same(
    offsets.map((offset) => entries.get(offset)),
    ['one', 'two'],
  );
});

t.test('they share calls although the client connected before the election', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: firstSeed, size: 1 });
  t.teardown(() => cluster.close());
  const { service } = await cluster.leader();
  const [status, appendMany] = [service.status.bind(service), service.appendMany.bind(service)];
  const sizes: number[] = [];
  replace(service, {
    status: async (request, given) => ({ ...(await status(request, given)), leader: { term: 0 } }),
    appendMany(request, given) {
      sizes.push(request.appends.length);
      return appendMany(request, given);
    },
  });
  const client = cluster.client();
  await cluster.clock.run(client.ready());
  replace(service, { status });
  for (const keys of ['a b', 'c d e']) {
    await cluster.clock.run(Promise.all(keys.split(' ').map((key) => client.append(key, { key }))));
    // The reply that names the leader may be slower than the appends that prompted it.
    await cluster.clock.pass(100);
  }
  t.same(sizes, [3]);
});

t.test('giving one up concerns no other, and its outcome says whether it was sent', async (t) => {
  const { cluster, leader, client, run, stored } = await started(t);
  const appendMany = leader.service.appendMany.bind(leader.service);
  replace(leader.service, {
    // A simulated commit can take less than the shortest timeout.
    async appendMany(request, given) {
      await new Promise<void>((resolve) => cluster.clock.after(10, resolve));
      return appendMany(request, given);
    },
  });
  const early = new AbortController();
  const appends = Promise.allSettled([
    client.append('a', { key: 'a', signal: early.signal }),
    client.append('b', { key: 'b', timeoutMs: 1 }),
    client.append('c', { key: 'c' }),
  ]);
  early.abort();
  t.match(await run(appends), [
    { reason: { code: 'CANCELLED', outcome: 'none' } },
    { reason: { code: 'DEADLINE', outcome: 'unknown', retry: 'safe' } },
    { status: 'fulfilled' },
  ]);
  t.same([...(await stored()).values()], ['b', 'c']);
});

t.test('a refused retry does not hide that the first attempt may have committed', async (t) => {
  const { leader, client, run, stored } = await started(t);
  const appendMany = leader.service.appendMany.bind(leader.service);
  replace(leader.service, {
    async appendMany(request, given) {
      await appendMany(request, given);
      throw new LogLogError('UNAVAILABLE', 'the connection was lost', { outcome: 'unknown' });
    },
    append: () => Promise.reject(new LogLogError('PERMISSION_DENIED', 'revoked')),
  });
  const denied = { reason: { code: 'PERMISSION_DENIED', outcome: 'unknown' } };
  const appends = Promise.allSettled(['a', 'b'].map((key) => client.append(key, { key })));
  t.match(await run(appends), [denied, denied]);
  t.same([...(await stored()).values()], ['a', 'b']);
});

t.test('each is stored once, whenever the leader crashes', async (t) => {
  for (let seed = firstSeed; seed < firstSeed + 12; seed += 1) {
    const { cluster, leader, client, run, stored } = await started(t, seed);
    const keys = Array.from({ length: 60 }, (_, index) => `key ${index}`);
    const offsets = new Map<number, string>();
    const write = async (first: number) => {
      for (const key of keys.slice(first, first + 6))
        offsets.set((await client.append(key, { key })).offset, key);
    };
    cluster.clock.after(3 * seededRandom(seed).fraction(), () => leader.crash(seed));
    await run(Promise.all(Array.from({ length: 10 }, (_, writer) => write(6 * writer))));
    t.notOk(leader.isRunning);
    t.same(
      [...(await stored())],
      [...offsets].sort(([one], [other]) => one - other),
    );
  }
});

t.test('a node refuses a malformed call as a whole', async (t) => {
  const { leader, cluster, run, stored } = await started(t);
  const valid = { entries: [Buffer.from('x')], key: 'x' };
  const refuses = (appends: (typeof valid)[], code: string, node = leader) =>
    t.rejects(run(node.service.appendMany({ appends }, signal)), { code, outcome: 'none' });
  await refuses([valid, { ...valid, key: '' }], 'INVALID_ARGUMENT');
  await refuses([valid, { ...valid, key: 'k'.repeat(257) }], 'INVALID_ARGUMENT');
  await refuses([valid, { ...valid, entries: [] }], 'EMPTY_APPEND');
  await refuses(
    Array.from({ length: appendsPerCallMax + 1 }, () => valid),
    'INVALID_ARGUMENT',
  );
  await refuses([valid], 'NOT_LEADER', cluster.others(leader)[0]);
  t.same(await run(leader.service.appendMany({ appends: [] }, signal)), { results: [] });
  t.equal((await stored()).size, 0);
});

t.test('a burst waits for a stalled leader in the client', async (t) => {
  const cases = [
    { bytes: 1, sent: inFlightMax.appends },
    { bytes: 17_000, sent: inFlightMax.calls },
    { bytes: inFlightMax.bytes / 4, sent: 4 },
  ];
  for (const { bytes, sent } of cases) {
    const { leader, client, run, stored } = await started(t);
    const { service } = leader;
    const [append, appendMany] = [service.append.bind(service), service.appendMany.bind(service)];
    const stall = () => new Promise<never>(() => {});
    replace(service, { append: stall, appendMany: stall });
    const burst = Array.from({ length: sent + 3 }, (_, index) =>
      client
        .append(Buffer.alloc(bytes), { key: `key ${index}`, timeoutMs: index < sent ? 500 : 400 })
        .catch(({ code, outcome }: LogLogError) => `${code} ${outcome}`),
    );
    t.same(
      await run(Promise.all(burst)),
      burst.map((_, index) => (index < sent ? 'DEADLINE unknown' : 'DEADLINE none')),
    );
    replace(service, { append, appendMany });
    await run(client.append('later', { key: 'later' }));
    t.same([...(await stored()).values()], ['later']);
  }
});

t.test('the retries of a failed shared call are limited, and close waits for them', async (t) => {
  const { leader, client, run } = await started(t);
  const append = leader.service.append.bind(leader.service);
  let [calls, peak] = [0, 0];
  replace(leader.service, {
    appendMany: () => Promise.reject(new LogLogError('UNAVAILABLE', 'the connection was lost')),
    append(request, given) {
      calls += 1;
      peak = Math.max(peak, calls);
      return append(request, given).finally(() => (calls -= 1));
    },
  });
  const keys = Array.from({ length: 5 * inFlightMax.calls }, (_, index) => `key ${index}`);
  const appended = Promise.all(keys.map((key) => client.append(key, { key })));
  const [results] = await run(Promise.all([appended, client.close()]));
  t.equal(new Set(results.map(({ offset }) => offset)).size, keys.length);
  t.ok(peak <= inFlightMax.calls, `${peak} concurrent calls`);
});

t.test('every append that times out behind a full table names it', async (t) => {
  const { leader, client, run } = await started(t);
  const full = () => Promise.reject(new LogLogError('RESOURCE_EXHAUSTED', 'the table is full'));
  replace(leader.service, { append: full, appendMany: full });
  const appends = Array.from({ length: 4 * inFlightMax.calls }, (_, index) =>
    client.append('x', { key: `${index}`, timeoutMs: 5000 }).catch(String),
  );
  const unexplained = (await run(Promise.all(appends))).filter(
    (message) => typeof message !== 'string' || !message.includes('the table is full'),
  );
  t.same(unexplained.slice(0, 1), []);
});
