/** The summary of a job store, without a log. */
import assert from 'node:assert/strict';
import t from 'tap';
import { callOf, resultOf } from '../../records/service/record-client.js';
import { reuseFactor, summaryHandler } from '../../records/service/summary-service.js';
import { sliceKeysMax, summarize } from '../../records/service/summary.js';
import { applyCommand } from '../../records/machine.js';
import { fieldBytesMax } from '../../records/core/limits.js';
import type { OperationName, RequestOf, ResultOf } from '../../records/operations.js';
import { Transaction } from '../../records/core/transaction.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import type { JobSummary } from '../../proto/job-summary.js';
import { jobSummaryService, listedLocksMax, listedQueuesMax } from '../../proto/job-summary.js';
import { Relays } from '../../server/node/relays.js';
import { VirtualClock } from '../../testing/virtual-clock.js';
import type { NewJob } from './job-cluster.js';
import { queue } from './job-cluster.js';
import { contentOf } from './store-invariants.js';

const token = 'token';

class Store {
  readonly values: KeyValueStore;
  nowMs = 1_700_000_000_000;
  pauses = 0;
  #sequence = 0;

  static async open(): Promise<Store> {
    return new Store(await KeyValueStore.open(null));
  }

  constructor(values: KeyValueStore) {
    this.values = values;
  }

  do<Name extends OperationName>(name: Name, request: RequestOf<Name>): ResultOf<Name> {
    const { values, nowMs } = this;
    const calls = [callOf(name, request)];
    const command = JSON.stringify({ session: 'test', sequence: (this.#sequence += 1), calls });
    const applied = values.transact(() => applyCommand(values, Buffer.from(command), nowMs, 1, 1));
    assert.ok(applied.outcomes[0]);
    return resultOf<Name>(applied.outcomes[0]);
  }

  add(...jobs: NewJob[]): void {
    const usual = { queue, name: 'job', data: '{}', options: '{}', timestamp: this.nowMs };
    this.do('add', { jobs: jobs.map((job) => ({ ...usual, ...job })), nowMs: this.nowMs });
  }

  claim(): string {
    const { nowMs } = this;
    return this.do('claim', { queue, worker: { token, lockMs: 1000 }, nowMs }).claimed?.id ?? '';
  }

  /** Moves the jobs that are due to `waiting`, as the claim of a paused queue does. */
  promoteDue(): void {
    this.do('pause', { queue, isPaused: true });
    this.claim();
    this.do('pause', { queue, isPaused: false });
  }

  readonly reading = (): Transaction => new Transaction(this.values, this.nowMs, 1);

  summary(): Promise<JobSummary> {
    return summarize({ reading: this.reading, pause: async () => void (this.pauses += 1) });
  }

  async waitAfter(elapsedMs: number): Promise<number | undefined> {
    this.nowMs += elapsedMs;
    return (await this.summary()).queues[0]?.oldestWaitMs;
  }
}

const inQueues = (count: number, job: NewJob = {}): NewJob[] =>
  Array.from({ length: count }, (_, index) => ({ ...job, queue: `bull:q${1000 + index}` }));

t.test('it counts every state and every key, and changes nothing', async (t) => {
  const store = await Store.open();
  store.add({}, {}, {}, {}, {}, { priority: 1 }, { delay: 5000 }, { hasChildren: true });
  for (const state of ['completed', 'failed'] as const)
    store.do('finish', { queue, id: store.claim(), token, nowMs: store.nowMs, state, keep: {} });
  store.claim();
  store.do('pause', { queue, isPaused: true });
  const before = contentOf(store.values);
  const { queues, otherQueues, keys } = await store.summary();
  const unfinished = { waiting: 2, prioritized: 1, delayed: 1, active: 1, 'waiting-children': 1 };
  const counts = { ...unfinished, completed: 1, failed: 1 };
  t.same(queues, [{ name: queue, paused: true, counts, oldestWaitMs: 0 }]);
  t.same([otherQueues.count, keys, contentOf(store.values)], [0, store.values.size, before]);
});

t.test('a delay does not count as waiting, before or after the promotion', async (t) => {
  const store = await Store.open();
  store.add({ delay: 60_000, options: '{"delay":60000}' });
  t.equal(await store.waitAfter(59_000), 0);
  t.equal(await store.waitAfter(3000), 2000, 'due, but no worker has promoted it');
  store.promoteDue();
  t.match((await store.summary()).queues, [{ counts: { waiting: 1 }, oldestWaitMs: 2000 }]);
});

t.test('the job of a scheduler waits from its scheduled time', async (t) => {
  const store = await Store.open();
  store.add({ id: `repeat:daily:${store.nowMs + 60_000}`, scheduler: 'daily', delay: 60_000 });
  store.nowMs += 61_000;
  store.promoteDue();
  t.equal(await store.waitAfter(0), 1000);
});

for (const [type, delays] of [
  ['fixed', [10_000, 10_000, 10_000]],
  ['exponential', [10_000, 20_000, 40_000]],
] as const) {
  t.test(`neither earlier attempts nor a backoff of type ${type} count`, async (t) => {
    const store = await Store.open();
    store.add({ options: JSON.stringify({ backoff: { type, delay: 10_000 } }) });
    for (const delay of delays) {
      const id = store.claim();
      store.do('postpone', { queue, id, token, nowMs: store.nowMs, delay, isAttempt: true });
      store.nowMs += delay;
      store.promoteDue();
      t.equal(await store.waitAfter(700), 700);
    }
    store.claim();
    store.nowMs += 1000;
    store.do('recoverStalled', { queue, stallsMax: 1 });
    t.equal(await store.waitAfter(0), 1000, 'a stall has no backoff');
  });
}

t.test('the oldest job is found behind newer ones', async (t) => {
  const orders: [string, NewJob, NewJob][] = [
    ['first in, first out', {}, {}],
    ['last in, first out', { lifo: true }, { lifo: true }],
    ['overtaken', {}, { lifo: true }],
    ['less urgent', { priority: 9 }, { priority: 1 }],
    ['more urgent', { priority: 1 }, { priority: 9 }],
    ['prioritized, behind jobs without a priority', { priority: 5 }, {}],
  ];
  for (const [name, oldest, newer] of orders) {
    const store = await Store.open();
    store.add(oldest);
    store.nowMs += 5000;
    store.add(newer, newer, { priority: 3 });
    t.equal(await store.waitAfter(1000), 6000, name);
  }
});

t.test('options that BullMQ would not write are ignored', async (t) => {
  for (const options of ['{', 'null', '{"delay":"soon"}', '{"delay":-5,"backoff":null}']) {
    const store = await Store.open();
    store.add({ options });
    t.equal(await store.waitAfter(1000), 1000, options);
  }
});

t.test('the busiest queues are listed, and the others are totalled', async (t) => {
  const store = await Store.open();
  store.add({ queue: 'bull:y' });
  store.nowMs += 9000;
  store.add(...inQueues(1000), { queue: 'bull:z' }, { queue: 'bull:z' });
  const { queues, otherQueues } = await store.summary();
  const first = inQueues(listedQueuesMax - 1).map((job) => job.queue);
  t.same(
    queues.map(({ name }) => name),
    [...first, 'bull:z'],
  );
  const count = 1002 - listedQueuesMax;
  t.match(otherQueues, { count, counts: { waiting: count, active: 0 }, oldestWaitMs: 9000 });
  t.equal(store.pauses, Math.floor(1002 / sliceKeysMax));
});

t.test('large jobs end a slice early', async (t) => {
  const store = await Store.open();
  store.add(...inQueues(40, { options: JSON.stringify('x'.repeat(fieldBytesMax - 2)) }));
  t.equal((await store.summary()).queues.length, 40);
  t.ok(store.pauses >= 4);
});

t.test('locks are listed by their waiters, without expired requests', async (t) => {
  const store = await Store.open();
  const request = (name: string, leaseMs: number) => store.do('requestLock', { name, leaseMs });
  for (let index = 0; index < 30; index += 1) request(`idle ${index}`, 9000);
  request('abandoned', 1000);
  const name = 'a/1😀/';
  for (const leaseMs of [1000, 5000, 1000]) request(name, leaseMs);
  for (let index = 0; index < 2 * sliceKeysMax; index += 1) request(name, 9000);
  store.nowMs += 2000;
  const { locks, otherLocks } = await store.summary();
  t.same(locks[0], { name, waiters: 2 * sliceKeysMax, leaseLeftMs: 3000 });
  t.same([locks.length, otherLocks], [listedLocksMax, { count: 31 - listedLocksMax, waiters: 0 }]);
});

t.test('a slow count is shared and reused, and a failed one is not', async (t) => {
  const [store, clock, closing] = [await Store.open(), new VirtualClock(), new AbortController()];
  store.add(...inQueues(sliceKeysMax + 1));
  let [readings, isRebuilding] = [0, false];
  const reading = (): Transaction => {
    readings += 1;
    if (isRebuilding) throw new Error('rebuilding');
    return store.reading();
  };
  const pauseMs = 100;
  clock.soon = (run) => void clock.after(pauseMs, run);
  const relays = new Relays(() => {});
  const machine = { barrier: async () => {} };
  relays.register(
    jobSummaryService,
    summaryHandler(clock, async () => ({ machine, reading })),
  );
  const ask = () => relays.callLocal(jobSummaryService);
  const askIn = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve)).then(ask);
  const askAfter = (ms: number) => clock.run(askIn(ms));
  await askAfter(0);
  const perCount = readings;
  await askAfter(reuseFactor * pauseMs - 1);
  t.equal(readings, perCount);
  await clock.run(Promise.all([askIn(1), askIn(pauseMs / 2)]));
  t.equal(readings, 2 * perCount, 'concurrent callers share a count');
  isRebuilding = true;
  await t.rejects(askAfter(1000), /rebuilding/);
  isRebuilding = false;
  t.match(String(await askAfter(0)), 'bull:q1000');

  const request = { service: jobSummaryService, appends: false, payload: Buffer.alloc(0) };
  const refusal = { code: 'INVALID_ARGUMENT' };
  await t.rejects(relays.call({ log: 'other' }, request, closing.signal), refusal, 'another log');
  await t.rejects(
    relays.call({ log: undefined }, { ...request, appends: true }, closing.signal),
    refusal,
  );
});
