/** The calls of a store take effect in order, whether or not they are awaited. It runs in simulated time. */
import { EventEmitter } from 'node:events';
import type { Test } from 'tap';
import t from 'tap';
import type { RandomSource } from '../../../common/clock.js';
import { LogLogError } from '../../../proto/errors.js';
import * as stores from '../../../records/keys/stores/index.js';
import { KeySpace } from '../../../records/keys/stores/key-space.js';
import type { BaseStore } from '../../../records/keys/stores/session-store.js';
import { sessionStore } from '../../../records/keys/stores/session-store.js';
import type { SessionData } from '../../../records/keys/stores/sessions.js';
import { Sessions } from '../../../records/keys/stores/sessions.js';
import { below, pick, seededRandom } from '../../../testing/seeded-random.js';
import type { JobProcess } from '../../records/job-cluster.js';
import { JobCluster } from '../../records/job-cluster.js';

const hourMs = 3_600_000;

/** A call that has been made, and its result if all calls run one after another. */
type Step = [name: string, actual: Promise<unknown>, expected: unknown];

/** Each function makes one call on a name, and applies it to a model. */
type Steps = ((name: string) => Step)[];

function simulated(name: string, body: (t: Test, process: JobProcess) => Promise<void>): void {
  t.test(name, async (t) => {
    const jobs = await JobCluster.start(1);
    await jobs.run(body(t, jobs.outside()));
  });
}

const times = <Result>(count: number, call: (i: number) => Promise<Result>): Promise<Result[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => call(i)));

function sessionsOf({ keys, clock }: JobProcess, prefix = 'session/'): Sessions {
  return new Sessions(new KeySpace(keys, prefix), clock, hourMs);
}

function sessionFor({ clock }: JobProcess, hours: number, user = 0) {
  const expires = new Date(clock.wallMs() + hours * hourMs);
  return { user, cookie: { originalMaxAge: 100 * hourMs, expires } };
}

async function limiter(process: JobProcess, prefix?: string) {
  const store = await stores.createRateLimitStore(process, { prefix });
  store.init({ windowMs: hourMs });
  return store;
}

async function firstOf<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

/** Two stores of the process use the same keys in each model. */
const models: Record<
  string,
  (process: JobProcess, prefix: string, random: RandomSource) => Promise<Steps>
> = {
  async sessions(process, prefix, random) {
    const both = [sessionsOf(process, prefix), sessionsOf(process, prefix)];
    const store = () => pick(both, random);
    const model = new Map<string, { user: number; hours: number }>();
    const summaryOf = (data: (SessionData & { user?: number }) | null) => {
      const endMs = new Date(String(data?.cookie?.expires)).getTime();
      const hours = Math.round((endMs - process.clock.wallMs()) / hourMs);
      return data === null ? undefined : { user: data.user, hours };
    };
    const get = (id: string): Step => ['get', store().get(id).then(summaryOf), model.get(id)];
    const set = (id: string): Step => {
      const data = sessionFor(process, 1, below(1000, random));
      model.set(id, { user: data.user, hours: 1 });
      const saved = store().set(id, data);
      data.user = -1;
      return ['set', saved, undefined];
    };
    const touch = (id: string): Step => {
      const [hours, old] = [1 + below(99, random), model.get(id)];
      if (old !== undefined && hours > old.hours) model.set(id, { ...old, hours });
      return ['touch', store().touch(id, sessionFor(process, hours)), undefined];
    };
    const all = async () =>
      new Map((await store().all()).map((each) => [each.id, summaryOf(each)]));
    return [
      ...[get, get, get, set, set, touch, touch, touch],
      (id) => ['destroy', store().destroy(id), void model.delete(id)],
      () => ['all', all(), new Map(model)],
      () => ['length', store().length(), model.size],
      () => ['clear', store().clear(), model.clear()],
    ];
  },

  async 'rate limit'(process, prefix, random) {
    const both = await times(2, () => limiter(process, prefix));
    const store = () => pick(both, random);
    const model = new Map<string, number>();
    const hitsOf = async (hits: Promise<{ totalHits: number } | undefined>) =>
      (await hits)?.totalHits;
    const increment = (key: string): Step => {
      model.set(key, (model.get(key) ?? 0) + 1);
      return ['increment', hitsOf(store().increment(key)), model.get(key)];
    };
    const decrement = (key: string): Step => {
      const hits = model.get(key);
      if (hits) model.set(key, hits - 1);
      return ['decrement', store().decrement(key), undefined];
    };
    return [
      ...[increment, increment, increment, increment, decrement, decrement, decrement, decrement],
      (key) => ['get', hitsOf(store().get(key)), model.get(key)],
      (key) => ['resetKey', store().resetKey(key), void model.delete(key)],
      () => ['resetAll', store().resetAll(), model.clear()],
    ];
  },

  async throttler(process, prefix, random) {
    const both = await times(2, () => stores.createThrottlerStorage(process, { prefix }));
    const model = new Map<string, { totalHits: number; isBlocked: boolean }>();
    let count = 0;
    const hit = (name: string, limit: number): Step => {
      // A block does not end during the test, so the clients change.
      const key = `${name} ${Math.floor((count += 1) / 30)}`;
      const { totalHits = 0, isBlocked = false } = model.get(key) ?? {};
      if (!isBlocked) model.set(key, { totalHits: totalHits + 1, isBlocked: totalHits >= limit });
      const record = pick(both, random).increment(key, hourMs, limit, hourMs, 'default');
      const actual = record.then(({ totalHits, isBlocked }) => ({ totalHits, isBlocked }));
      return [`limit ${limit}`, actual, model.get(key)];
    };
    return [4, 4, 4, 9].map((limit) => (name) => hit(name, limit));
  },

  async Keyv(process, prefix, random) {
    const both = await times(2, () => stores.createKeyvStore(process, { prefix }));
    const byNamespace = { x: new Map<string, number>(), y: new Map<string, number>() };
    /** The namespace changes between the calls. */
    const step =
      (make: (store: (typeof both)[number], model: Map<string, number>, key: string) => Step) =>
      (key: string): Step => {
        const namespace = pick(['x', 'x', 'y'] as const, random);
        return make(Object.assign(pick(both, random), { namespace }), byNamespace[namespace], key);
      };
    /** Sometimes the key is in the second batch of a bulk call. */
    const bulk = (key: string): string[] => [
      ...Array<string>(below(8, random) === 0 ? 500 : 1).fill('c'),
      key,
    ];
    const get = step((store, model, key) => ['get', store.get(key), model.get(key)]);
    const set = step((store, model, key) => {
      model.set(key, below(1000, random));
      return ['set', store.set(key, model.get(key)), true];
    });
    return [
      ...[get, get, set, set],
      step((store, model, key) => ['has', store.has(key), model.has(key)]),
      step((store, model, key) => ['delete', store.delete(key), model.delete(key)]),
      step((store, model) => ['clear', store.clear(), model.clear()]),
      step((store, model) => {
        const [first] = [...model].toSorted(([x], [y]) => x.localeCompare(y));
        return ['iterator', firstOf(store.iterator()), first];
      }),
      step((store, model, key) => {
        const keys = bulk(key);
        return ['getMany', store.getMany(keys), keys.map((each) => model.get(each))];
      }),
      step((store, model, key) => {
        const entries = bulk(key).map((each) => ({ key: each, value: below(1000, random) }));
        for (const entry of entries) model.set(entry.key, entry.value);
        return ['setMany', store.setMany(entries), entries.map(() => true)];
      }),
      step((store, model, key) => {
        const keys = bulk(key);
        const existed = keys.map((each) => model.delete(each)).includes(true);
        return ['deleteMany', store.deleteMany(keys), existed];
      }),
    ];
  },
};

for (const [name, create] of Object.entries(models)) {
  simulated(`${name}: calls that are not awaited agree with a model`, async (t, process) => {
    for (const seed of [1, 2, 3]) {
      const random = seededRandom(seed);
      const steps = await create(process, `${seed}/`, random);
      const [actual, expected]: [Promise<unknown>[], unknown[]] = [[], []];
      for (let i = 0; i < 150; i += 1) {
        const key = pick(['a', 'a', 'b', 'c'], random);
        const [call, result, modeled] = pick(steps, random)(key);
        actual.push(result.then((value) => [call, key, value]));
        expected.push([call, key, modeled]);
        // The next call arrives while the earlier ones are in various stages.
        if (below(4, random) === 0) await process.sleep(below(8, random));
        if (below(30, random) === 0) await Promise.all(actual);
      }
      t.strictSame(await Promise.all(actual), expected, `seed ${seed}`);
    }
  });
}

simulated('a logout that is not awaited holds for the next request', async (t, process) => {
  const store = sessionStore(new EventEmitter() as BaseStore, sessionsOf(process));
  const users = await times(50, async (i) => {
    const id = `id ${i}`;
    await store.set(id, sessionFor(process, 1, 7));
    // Another request of the browser is ending.
    if (i % 2 === 0) void store.touch(id, sessionFor(process, 2));
    void store.destroy(id);
    const loaded = (await store.get(id)) ?? sessionFor(process, 1);
    await store.set(id, { ...loaded, ...{ page: '/' } });
    return (await store.get<{ user: number }>(id))?.user;
  });
  t.same(new Set(users), new Set([0]));
});

/** The simulated time of 200 concurrent calls of each kind, and that of ten sequential writes. */
async function durationsOn(process: JobProcess): Promise<Record<string, number>> {
  const [sessions, limits] = [sessionsOf(process), await limiter(process)];
  const throttler = await stores.createThrottlerStorage(process);
  const keyv = await stores.createKeyvStore(process);
  await sessions.set('id', sessionFor(process, 1));
  const durationOf = async (work: () => Promise<unknown>): Promise<number> => {
    const startMs = process.clock.monotonicMs();
    await work();
    return process.clock.monotonicMs() - startMs;
  };
  const tenWritesMs = await durationOf(async () => {
    for (let i = 0; i < 10; i += 1) await process.keys.set('key', i);
  });
  const calls: Record<string, (i: number) => Promise<unknown>> = {
    increment: () => limits.increment('ada'),
    'increment and decrement': (i) => (i % 2 ? limits.increment('bob') : limits.decrement('bob')),
    throttler: () => throttler.increment('ada', hourMs, 100, hourMs, 'default'),
    'get and touch': (i) =>
      i % 2 ? sessions.get('id') : sessions.touch('id', sessionFor(process, 2)),
    setMany: (value) => keyv.setMany([{ key: 'key', value }]),
  };
  const durations: Record<string, number> = { tenWrites: tenWritesMs };
  for (const [name, call] of Object.entries(calls))
    durations[name] = await durationOf(() => times(200, call));
  return durations;
}

t.test('concurrent calls on one name share their round trips', async (t) => {
  const runs: Record<string, number>[] = [];
  for (const seed of [1, 2, 3]) {
    const jobs = await JobCluster.start(seed);
    runs.push(await jobs.run(durationsOn(jobs.outside())));
  }
  // The simulated network sometimes delays a commit by as much as twenty writes take.
  const leastOf = (name: string) => Math.min(...runs.map((run) => run[name] ?? NaN));
  for (const name of Object.keys(runs[0] ?? {}).slice(1))
    t.ok(leastOf(name) < leastOf('tenWrites'), name);
});

simulated('concurrent reads of a session return separate objects', async (t, process) => {
  const sessions = sessionsOf(process);
  await sessions.set('id', sessionFor(process, 1));
  const [, first, second] = await Promise.all([
    sessions.touch('id', sessionFor(process, 3)),
    sessions.get('id'),
    sessions.get('id'),
  ]);
  t.not(first?.cookie, second?.cookie, 'each request gets its own session object');
});

simulated('closing waits for a call that is held behind another', async (t, process) => {
  const limits = await limiter(process);
  await limits.increment('ada');
  const calls = Promise.all([limits.decrement('ada'), limits.resetKey('ada')]);
  await process.jobs.close(1000);
  await t.resolves(calls);
});

simulated('an increment does not wait for the earlier ones of its client', async (t, process) => {
  const limits = await limiter(process);
  const increments = t.capture(
    process.keys,
    'increment',
    process.keys.increment.bind(process.keys),
  );
  const hits = times(200, () => limits.increment('ada'));
  t.equal(increments().length, 200);
  t.equal((await hits).at(-1)?.totalHits, 200);
});

/** Holds the next read of the process. The returned function fails it. */
function holdNextRead({ keys }: JobProcess): (error: Error) => void {
  const get = keys.get.bind(keys);
  let fail: (error: Error) => void = () => {};
  keys.get = () => {
    keys.get = get;
    return new Promise((_resolve, reject) => (fail = reject));
  };
  return (error) => fail(error);
}

simulated('a slow call delays only the calls on its names', async (t, process) => {
  const keyv = await stores.createKeyvStore(process);
  const other = Object.assign(await stores.createKeyvStore(process), { namespace: 'other' });
  const fail = holdNextRead(process);
  const slow = keyv.getMany(Array.from({ length: 600 }, (_, i) => `${i}`));
  const waiting = keyv.set('599', 'later');
  t.same(await Promise.all([keyv.set('a', 1), keyv.get('a')]), [true, 1]);
  const cleared = keyv.clear();
  t.same(await Promise.all([other.set('599', 1), other.has('599')]), [true, true]);
  t.equal(await process.keys.get('keyv//599'), undefined);
  fail(new Error('unreadable'));
  await t.rejects(slow, /unreadable/);
  t.same(await Promise.all([waiting, cleared, keyv.has('599')]), [true, undefined, false]);
});

simulated('an outage fails the waiting calls at once, and applies none', async (t, process) => {
  const limits = await limiter(process);
  await limits.increment('ada');
  const fail = holdNextRead(process);
  const calls = [limits.decrement('ada'), limits.resetKey('ada'), limits.increment('ada')];
  fail(new LogLogError('UNAVAILABLE', 'no leader', { outcome: 'unknown' }));
  t.match(await Promise.allSettled(calls), [
    { reason: { code: 'UNAVAILABLE' } },
    { reason: { code: 'UNAVAILABLE', outcome: 'none' } },
    { reason: { code: 'UNAVAILABLE', outcome: 'none' } },
  ]);
  t.has(await limits.increment('ada'), { totalHits: 2 });
});

simulated('the loop over an iterator can await other calls', async (t, process) => {
  const keyv = await stores.createKeyvStore(process);
  void keyv.setMany(['a', 'b'].map((key) => ({ key, value: key })));
  const deleted = [];
  for await (const [key] of keyv.iterator()) deleted.push(await keyv.delete(key));
  t.same(deleted, [true, true]);
});
