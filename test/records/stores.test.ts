/** The stores without their libraries, in simulated time. third-party/libraries/stores.slow.ts uses the libraries. */
import { EventEmitter } from 'node:events';
import { inspect } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import type { LogLogError } from '../../proto/errors.js';
import * as stores from '../../records/keys/stores/index.js';
import { KeySpace } from '../../records/keys/stores/key-space.js';
import type { BaseStore } from '../../records/keys/stores/session-store.js';
import { sessionStore } from '../../records/keys/stores/session-store.js';
import type { SessionData } from '../../records/keys/stores/sessions.js';
import { Sessions } from '../../records/keys/stores/sessions.js';
import type { JobProcess } from './job-cluster.js';
import { JobCluster } from './job-cluster.js';

const { createKeyvStore, createRateLimitStore, createSessionStore, createThrottlerStorage } =
  stores;

/** Names that are invalid as keys, or that a careless encoding would confuse. */
const awkwardNames = [
  ...['', 'a/b', 'a%2Fb', '%', '#', '\0', '\ud800', '\ud801', '\ufffd', 'é'.repeat(200)],
  ...['x'.repeat(256), 'x'.repeat(257), `${'x'.repeat(5000)}1`, `${'x'.repeat(5000)}2`],
];

/** Runs `body` with two processes of a new cluster. */
function simulated(name: string, body: (t: Test, a: JobProcess, b: JobProcess) => Promise<void>) {
  t.test(name, async (t) => {
    const jobs = await JobCluster.start(1);
    await jobs.run(body(t, jobs.outside(), jobs.outside()));
  });
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const times = <Result>(count: number, call: (i: number) => Promise<Result>): Promise<Result[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => call(i)));

/** In whole seconds, which hides the latency of the simulated network. */
async function ttlOf({ keys }: JobProcess, key: string): Promise<number | undefined> {
  const { ttlMs } = (await keys.get(key)) ?? {};
  return ttlMs && Math.round(ttlMs / 1000);
}

/** Runs `interference` after the next read of the process, and before its result is returned. */
function afterNextRead({ keys }: JobProcess, interference: () => Promise<unknown>): void {
  const get = keys.get.bind(keys);
  keys.get = async <Kind>(key: string) => {
    keys.get = get;
    const found = await get<Kind>(key);
    await interference();
    return found;
  };
}

function sessionsOf({ keys, clock }: JobProcess, prefix = 'session/'): Sessions {
  return new Sessions(new KeySpace(keys, prefix), clock, 500_000);
}

function session({ clock }: JobProcess, maxAgeMs: number, user = 'ada') {
  return {
    user,
    cookie: { originalMaxAge: maxAgeMs, expires: new Date(clock.wallMs() + maxAgeMs) },
  };
}

async function limiter(process: JobProcess, windowMs: number, prefix?: string) {
  const store = await createRateLimitStore(process, { prefix });
  store.init({ windowMs });
  return store;
}

simulated('the factories check their arguments', async (t, a) => {
  t.equal(Object.keys(stores).length, 4);
  for (const create of Object.values<
    (...args: Parameters<typeof createKeyvStore>) => Promise<object>
  >(stores)) {
    await t.rejects(create(Promise.resolve(a) as never), /requires the result of open/);
    await t.rejects(create(a, { client: 1 } as never), /has no option 'client'/);
    for (const prefix of ['', '\ud800', 'x'.repeat(257)])
      await t.rejects(create(a, { prefix }), /option prefix/);
  }
  for (const ttlMs of [0, Infinity]) await t.rejects(createSessionStore(a, { ttlMs }), /ttlMs/);
  await t.rejects(createSessionStore(a), { code: 'CONFIG_INVALID', message: /npm install/ });
  await t.rejects((await createRateLimitStore(a)).increment('ada'), /pass it to rateLimit/);
  afterNextRead(a, () => Promise.reject(new Error('unreadable')));
  await t.rejects(createKeyvStore(a), /unreadable/, 'a factory fails if keys cannot be read');
});

simulated('every name has its own key, also after the longest prefix', async (t, a) => {
  const prefix = 'p'.repeat(256);
  const keyv = await createKeyvStore(a, { prefix });
  keyv.namespace = 'n'.repeat(256);
  const entries = awkwardNames.map((key, value) => ({ key, value }));
  await keyv.setMany(entries);
  t.strictSame(await keyv.getMany(awkwardNames), [...awkwardNames.keys()]);
  t.strictSame(
    (await collect(keyv.iterator<number>())).toSorted(([, x], [, y]) => x - y),
    entries.map(({ key, value }) => [key, value]),
  );
  const [store, storage] = [await limiter(a, 60_000), await createThrottlerStorage(a, { prefix })];
  for (const expected of [1, 2]) {
    const hits = [...awkwardNames, undefined as never].flatMap((name) => [
      store.increment(name),
      storage.increment(name, 60_000, 1, 60_000, keyv.namespace),
    ]);
    t.same([...new Set((await Promise.all(hits)).map(({ totalHits }) => totalHits))], [expected]);
  }
});

simulated('Keyv: TTLs and bytes', async (t, a) => {
  const keyv = await createKeyvStore(a);
  const ttls = { none: undefined, zero: 0, huge: 1e300, tiny: 0.2, fraction: 9000.5, past: -1 };
  await keyv.set('past', 'old');
  for (const [key, ttlMs] of Object.entries(ttls)) await keyv.set(key, 'value', ttlMs);
  await a.sleep(10);
  t.same(await keyv.hasMany(Object.keys(ttls)), [true, true, true, false, true, false]);
  await a.sleep(10_000);
  t.same(await keyv.hasMany(Object.keys(ttls)), [true, true, true, false, false, false]);
  await keyv.set('bytes', Uint8Array.of(0, 255));
  t.strictSame(await keyv.get('bytes'), Buffer.of(0, 255));
});

simulated('Keyv: clear deletes only its namespace', async (t, a) => {
  const namespaces = [undefined, 'a', 'ab', 'a/b', 'a:b'];
  const all = await times(namespaces.length, async (i) =>
    Object.assign(await createKeyvStore(a), { namespace: namespaces[i] }),
  );
  await a.keys.set('keyv/a/nested/key', 1);
  for (const keyv of all) await keyv.set('b/key', 'value');
  await all[1]?.setMany(Array.from({ length: 1100 }, (_, i) => ({ key: `${i}`, value: i })));
  for (const [cleared, keyv] of all.entries()) {
    await keyv.clear();
    t.same(
      await Promise.all(all.map((each) => each.has('b/key'))),
      all.map((_, i) => i > cleared),
    );
  }
  t.same(
    (await collect(a.keys.list())).map(({ key }) => key),
    ['keyv/a/nested/key'],
  );
});

simulated('a session lasts as long as its cookie, or the default TTL', async (t, a) => {
  const sessions = sessionsOf(a);
  await sessions.set('id', session(a, 60_000));
  t.equal(await ttlOf(a, 'session/id'), 60);
  for (const expires of [null, false, new Date(NaN)]) {
    await sessions.set('id', { cookie: { expires, originalMaxAge: null } });
    t.equal(await ttlOf(a, 'session/id'), 500);
  }
  await a.sleep(10_000);
  await sessions.touch('id', { cookie: {} });
  t.equal(await ttlOf(a, 'session/id'), 500, 'touch renews the default TTL');
  for (const method of ['set', 'touch'] as const) {
    await sessions.set('id', session(a, 60_000));
    await sessions[method]('id', session(a, -1));
    t.equal(await sessions.get('id'), null, `${method} with an expired cookie ends it`);
  }
});

simulated('touch renews a session whose cookie ends with the browser', async (t, a) => {
  const sessions = sessionsOf(a);
  for (const expires of [false, null, undefined]) {
    const data = { cookie: { expires, originalMaxAge: expires } };
    await sessions.set('id', data);
    await a.sleep(10_000);
    await sessions.touch('id', data);
    t.equal(await ttlOf(a, 'session/id'), 500, `with expires: ${String(expires)}`);
  }
});

simulated('touch renews only the expiry', async (t, a) => {
  const sessions = sessionsOf(a);
  await sessions.set('id', session(a, 100_000));
  const saved = await a.keys.get('session/id');
  await sessions.touch('id', session(a, 100_000));
  t.equal((await a.keys.get('session/id'))?.version, saved?.version, 'a small gain is no write');
  await a.sleep(20_000);
  await sessions.touch('id', session(a, 100_000, 'stale'));
  const touched = (await sessions.get('id')) as SessionData;
  t.has(touched, { user: 'ada' });
  await sessions.set('id', touched);
  t.equal(await ttlOf(a, 'session/id'), 100, 'a save of the loaded session keeps the new expiry');
  for (const staleMaxAgeMs of [5000, 900_000]) {
    await sessions.touch('id', session(a, staleMaxAgeMs));
    t.equal(await ttlOf(a, 'session/id'), 100, 'the stored maxAge prevails');
  }
  await sessions.touch('id', { cookie: { originalMaxAge: 100_000, expires: new Date(0) } });
  t.equal(await ttlOf(a, 'session/id'), 100, 'a response that outlasts its cookie changes nothing');
});

simulated('touch does not write the session to the log again', async (t, a) => {
  const sessions = sessionsOf(a);
  const user = 'x'.repeat(20_000);
  const machines = a.client.log('_machines');
  await sessions.set('id', session(a, 100_000, user));
  await a.sleep(60_000);
  const before = await machines.end();
  await sessions.touch('id', session(a, 100_000, user));
  const bytes = (await machines.end()).end - before.end;
  t.ok(bytes > 0 && bytes < 1000, `${bytes} bytes`);
  await a.sleep(60_000);
  const [listed] = await sessions.all();
  for (const loaded of [listed, await sessions.get('id')] as SessionData[]) {
    t.has(loaded, { user });
    await sessions.set('id', loaded);
    t.equal(await ttlOf(a, 'session/id'), 40, 'a save after the first expiry keeps the session');
  }
});

simulated('touch loses against a concurrent save or destroy', async (t, a, b) => {
  const [ours, theirs] = [sessionsOf(a), sessionsOf(b)];
  const race = async (interference: () => Promise<void>): Promise<SessionData | null> => {
    await ours.set('id', session(a, 60_000));
    await a.sleep(5000);
    afterNextRead(a, interference);
    await ours.touch('id', session(a, 60_000));
    return ours.get('id');
  };
  t.has(await race(() => theirs.set('id', session(b, 60_000, 'bob'))), { user: 'bob' });
  t.equal(await race(() => theirs.destroy('id')), null);
  await ours.touch('id', session(a, 60_000));
  t.equal(await ours.get('id'), null);
});

simulated('the session store has callbacks, and its errors show no ID', async (t, a) => {
  const store = sessionStore(new EventEmitter() as BaseStore, sessionsOf(a));
  const nested = sessionsOf(a, 'session/admin/');
  await nested.set('other', {});
  const id = `secret${'x'.repeat(2000)}`;
  await store.set(id, {});
  t.strictSame(await new Promise((resolve) => store.get(id, (...args) => resolve(args))), [
    null,
    {},
  ]);
  t.strictSame([await store.all(), await store.length()], [[{ id }], 1]);
  t.equal(await store.get('admin/other'), null);
  await store.clear();
  t.strictSame([await store.length(), await nested.length()], [0, 1]);
  for (const data of [{ big: 'x'.repeat(2 ** 20) }, { big: 1n }]) {
    const invalid = { ...data, cookie: {} };
    void store.set(id, invalid); // The test fails if this rejection is unhandled.
    const error = await new Promise((resolve) => store.set(id, invalid, resolve));
    t.has(error, { code: 'INVALID_ARGUMENT' });
    t.notMatch(inspect(error), 'secret');
  }
});

simulated('a rate limit counts each request once, per window', async (t, a, b) => {
  const [ours, theirs] = [await limiter(a, 60_000), await limiter(b, 60_000)];
  const short = await limiter(a, 999.5, 'rate-limit/');
  await short.increment('ada');
  const hits = await times(40, (i) => (i % 2 ? ours : theirs).increment('ada'));
  t.equal(new Set(hits.map(({ totalHits }) => totalHits)).size, 40);
  t.not(short.prefix, ours.prefix);
  await a.sleep(10_000);
  t.has(await short.increment('ada'), { totalHits: 1 });
  await short.resetAll();
  await times(10, () => ours.decrement('ada'));
  const { totalHits, resetTime } = await ours.increment('ada');
  t.same([totalHits, Math.round((resetTime.getTime() - a.clock.wallMs()) / 10_000)], [31, 5]);
  await ours.resetKey('ada');
  t.equal(await ours.get('ada'), undefined);
  t.has(await (await limiter(a, 0, 'rate-limit/')).increment('ada'), { totalHits: 1 });
});

simulated('decrement gives no credit to a later request', async (t, a) => {
  const store = await limiter(a, 5000);
  await store.increment('late');
  await a.sleep(6000);
  await store.decrement('late');
  t.same(await collect(a.keys.list()), [], 'an expired window stays absent');

  await store.increment('expiring');
  afterNextRead(a, () => a.sleep(6000));
  await store.decrement('expiring');
  await store.increment('racing');
  await times(5, () => store.decrement('racing'));
  for (const key of ['expiring', 'racing']) {
    t.has(await store.get(key), { totalHits: 0 });
    const hits = await times(3, () => store.increment(key));
    t.same(
      hits.map(({ totalHits }) => totalHits).toSorted((x, y) => x - y),
      [1, 2, 3],
      key,
    );
  }
});

simulated('the throttler admits the limit, and then blocks once', async (t, a, b) => {
  const [ours, theirs] = [await createThrottlerStorage(a), await createThrottlerStorage(b)];
  const hit = (storage = ours, name = 'default') =>
    storage.increment('ada', 10_000, 5, 60_000, name);
  const records = await times(40, (i) => hit(i % 2 ? ours : theirs));
  t.equal(records.filter(({ isBlocked }) => !isBlocked).length, 5);
  t.has(await hit(ours, 'other'), { totalHits: 1, timeToExpire: 10, isBlocked: false });
  await a.sleep(30_000);
  t.has(await hit(), { isBlocked: true, timeToBlockExpire: 30 }, 'the block outlasts the window');
  t.equal(await a.keys.get('throttler/hits/default/ada'), undefined, 'and causes no write');
  await a.sleep(30_000);
  t.has(await hit(), { totalHits: 1, isBlocked: false });

  await times(4, () => hit());
  afterNextRead(a, () => hit(theirs).then(() => a.sleep(5000)));
  t.has(await hit(), { isBlocked: true });
  t.equal(await ttlOf(a, 'throttler/blocks/default/ada'), 55, 'a slow request does not extend it');
});

simulated('a block lasts at least until the window ends', async (t, a) => {
  const storage = await createThrottlerStorage(a);
  for (const blockMs of [0, 0.5, 1000]) {
    const hit = () => storage.increment(`${blockMs}`, 10_000, 1, blockMs, 'default');
    await hit();
    t.has(await hit(), { isBlocked: true, timeToBlockExpire: 10 });
    await a.sleep(10_000);
    t.has(await hit(), { isBlocked: false });
  }
  t.has(await storage.increment('zero', 0, 0, 0, 'default'), { isBlocked: true });
  t.has(await storage.increment('version 5', 1000), { totalHits: 1, timeToExpire: 1 });
});

simulated('without a block duration, each request has only its own limit', async (t, a) => {
  const storage = await createThrottlerStorage(a);
  const isBlocked = async (limit: number) =>
    (await storage.increment('ada', 10_000, limit, 0, 'default')).isBlocked;
  t.same(
    [await isBlocked(1), await isBlocked(1), await isBlocked(5), await isBlocked(1)],
    [false, true, false, true],
  );
});

simulated('a size limit is reported in the bytes that the caller has passed', async (t, a) => {
  const [keyv, sessions] = [await createKeyvStore(a), sessionsOf(a)];
  const key = 'k'.repeat(10_000);
  // The second number is the size that the guide promises.
  const writers: [string, number, (bytes: number) => Promise<unknown>][] = [
    [
      'session',
      1e6,
      (bytes) => sessions.set(key, { cookie: {}, ...{ a: 'x'.repeat(bytes - 20) } }),
    ],
    ['Keyv entry', 1e6, (bytes) => keyv.set(key, 'é'.repeat(bytes / 2))],
    ['Keyv entry', 500_000, (bytes) => keyv.set(key, '"'.repeat(bytes))],
    ['Keyv entry', 750_000, (bytes) => keyv.set(key, Buffer.alloc(bytes))],
  ];
  for (const [what, promised, write] of writers) {
    const error = (await write(2 ** 20).catch((error: unknown) => error)) as LogLogError;
    const { limit = 0 } = error;
    t.match(error.message, new RegExp(`${what} has 1048576 bytes, .* about ${limit};`));
    t.ok(limit >= promised, `${limit} bytes`);
    await t.resolves(write(limit));
    await t.rejects(write(limit + 2000), { code: 'INVALID_ARGUMENT' });
  }
  const entries = ['small', 'x'.repeat(2 ** 20)].map((value, i) => ({ key: `${i}`, value }));
  await t.rejects(keyv.setMany(entries), { code: 'INVALID_ARGUMENT' });
  t.equal(await keyv.has('0'), false, 'a refused setMany stores nothing');
});

simulated('the session store takes null for a missing callback', async (t, a) => {
  const store = sessionStore(new EventEmitter() as BaseStore, sessionsOf(a));
  await store.set('id', {});
  store.destroy('id', null as never);
  t.equal(await store.get('id'), null);
});

simulated('Keyv: a store that two namespaces share refuses only ambiguous calls', async (t, a) => {
  const store = await createKeyvStore(a);
  /** What the constructor of Keyv 5 does. */
  const attach = (namespace: string) => {
    store.on('error', () => {}).namespace = namespace;
    return store.iterator.bind(store);
  };
  const users = attach('users');
  await store.set('users:k', 1);
  const cache = attach('cache');
  await store.set('cache:k', 2);
  t.same(await store.getMany(['users:k', 'cache:k']), [1, 2]);
  t.same((await cache().next()).value, ['cache:k', 2]);
  for (const call of [() => store.clear(), () => store.get('k'), () => users().next()])
    await t.rejects(call, /'users' and .* 'cache'; call createKeyvStore once for each/);
});
