/** The state machine of jobs and locks, without a log. */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import t from 'tap';
import { callOf, resultOf } from '../../../records/service/record-client.js';
import { applyCommand, perform, sessionMs } from '../../../records/machine.js';
import type { Claim } from '../../../records/jobs/state/claiming.js';
import { prefixes } from '../../../records/core/store-keys.js';
import { keysMax, skippedSlotsMax, stepsMax } from '../../../records/core/limits.js';
import type { NewJob } from '../../../records/jobs/state/new-job.js';
import type { OperationName, RequestOf, ResultOf } from '../../../records/operations.js';
import type { Outcome } from '../../../records/core/refusal.js';
import { Refusal } from '../../../records/core/refusal.js';
import { Transaction } from '../../../records/core/transaction.js';
import { newestVersion } from '../../../records/core/versions.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { LevelDisk } from '../../../machine/level/level-disk.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { queueNames, RandomCalls } from '../../records/random-calls.js';
import { checkStore, contentOf, keysOf } from '../../records/store-invariants.js';

const [queue = ''] = queueNames;

class Replica {
  store: KeyValueStore;
  timeMs = 1_700_000_000_000;
  term = 1;
  version = newestVersion;
  #sequence = 0;

  static async open(): Promise<Replica> {
    return new Replica(await KeyValueStore.open(null));
  }

  constructor(store: KeyValueStore) {
    this.store = store;
  }

  apply(command: unknown, { timeMs, term, version }: Replica = this): readonly Outcome[] {
    const bytes = Buffer.isBuffer(command) ? command : Buffer.from(JSON.stringify(command) ?? '');
    const { store } = this;
    const { outcomes } = store.transact(() => applyCommand(store, bytes, timeMs, version, term));
    void store.advance(store.applied + 1);
    return JSON.parse(JSON.stringify(outcomes)) as Outcome[];
  }

  commandOf(calls: unknown[]): object {
    return { session: 'test', sequence: (this.#sequence += 1), calls };
  }

  do<Name extends OperationName>(name: Name, request: RequestOf<Name>): ResultOf<Name> {
    const [outcome] = this.apply(this.commandOf([callOf(name, request)]));
    assert.ok(outcome);
    return resultOf<Name>(outcome);
  }

  add(...jobs: Partial<RequestOf<'add'>['jobs'][number]>[]): (string | null)[] {
    const usual = { queue, name: 'job', data: '{}', options: '{}', timestamp: this.timeMs };
    return this.do('add', { jobs: jobs.map((job) => ({ ...usual, ...job })), nowMs: this.timeMs });
  }

  claim(token: string): string | undefined {
    const worker = { token, lockMs: 1000 };
    return this.do('claim', { queue, worker, nowMs: this.timeMs }).claimed?.id;
  }

  complete(id: string, token: string): void {
    this.do('finish', { queue, id, token, state: 'completed', keep: {}, nowMs: this.timeMs });
  }

  /** Returns the keys that remain when every queue is obliterated and the sessions have expired. */
  empty(): string[] {
    for (const key of keysOf(this.store, prefixes.queueByName)) {
      const request = { queue: key.slice(prefixes.queueByName.length) };
      this.do('pause', { ...request, isPaused: true });
      while (!this.do('obliterate', { ...request, force: true }).isDone) checkStore(this.store);
    }
    this.timeMs += sessionMs;
    for (let sweeps = 0; sweeps < 5; sweeps += 1) this.apply({});
    checkStore(this.store);
    // A mutated lease may last for millennia, and a key forever.
    return keysOf(this.store).filter((key) => !/^(x.{9,11})?[lk]/.test(key));
  }
}

async function restored(from: KeyValueStore): Promise<KeyValueStore> {
  const store = await KeyValueStore.open(null);
  await store.restore(Readable.from([Buffer.concat([...from.copy()])]), from.applied);
  return store;
}

function digestOf(store: KeyValueStore): string {
  for (const steps = store.digest(); ;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

function refusalOf(operation: () => unknown): string | undefined {
  try {
    operation();
    return undefined;
  } catch (error) {
    if (error instanceof Refusal) return error.reason;
    throw error;
  }
}

function withoutSessions({ store }: Replica): string {
  return JSON.stringify(contentOf(store).filter(([key]) => !key.startsWith(prefixes.session)));
}

/** `control` receives only the operations that were not refused. */
async function randomRun(seed: number, succeeded: Set<unknown>): Promise<string[]> {
  const dice = diceOf(seededRandom(seed));
  const random = new RandomCalls(dice);
  const [main, reloaded, control] = [
    await Replica.open(),
    await Replica.open(),
    await Replica.open(),
  ];
  for (let step = 0; step < 150; step += 1) {
    // Each run passes through all versions, so that a later one meets the records of the earlier ones.
    main.version = 1 + Math.floor((step / 150) * newestVersion);
    random.nowMs = main.timeMs += dice.below(30) === 0 ? 70_000 : dice.below(1000);
    if (dice.below(30) === 0) main.term += 1;
    const valid = Array.from({ length: 1 + dice.below(8) }, () => random.next());
    const calls = valid.map((call) => (dice.below(8) === 0 ? random.mutated(call) : call));
    const command = main.commandOf(calls);
    const outcomes = main.apply(command);
    assert.equal(outcomes.length, calls.length);
    assert.deepEqual(reloaded.apply(command, main), outcomes);
    const accepted = calls.filter((_, index) => outcomes[index]?.refused === undefined);
    control.apply({ ...command, calls: accepted }, main);
    for (const [index, outcome] of outcomes.entries()) {
      const call = calls[index];
      assert.doesNotMatch(JSON.stringify(outcome), /failed unexpectedly/, JSON.stringify(call));
      const read = perform(new Transaction(main.store, main.timeMs, main.version), call);
      if (outcome.refused !== undefined && read.refused !== undefined) continue;
      succeeded.add(valid[index]?.[0]);
      const { claimed, fence } = Object(Object(outcome).value) as Claim & { fence?: number };
      if (claimed !== undefined) random.claims.push(claimed);
      if (fence !== undefined) random.fences.push(fence);
    }
    checkStore(main.store);
    assert.ok(withoutSessions(main) === withoutSessions(control), 'a refusal changed the state');
    if (dice.below(4) > 0) continue;
    assert.equal(digestOf(reloaded.store), digestOf(main.store));
    reloaded.store = await restored(reloaded.store);
  }
  return main.empty();
}

t.test('random operations keep the store consistent, deterministic and removable', async (t) => {
  const succeeded = new Set<unknown>();
  for (const seed of seeds(6, 12))
    t.same(await randomRun(seed, succeeded), ['root'], `seed ${seed}`);
  t.ok(succeeded.size > 40, `${succeeded.size} kinds of operation succeeded`);
});

t.test('a store that is reopened from disk spends the same work budgets', async (t) => {
  const directory = await temporaryDirectory(t, () => reopened.store.close());
  const open = async () => KeyValueStore.open(await LevelDisk.open(directory, 'jobs'));
  const [main, reopened] = [await Replica.open(), new Replica(await open())];
  const apply = main.apply.bind(main);
  main.apply = (command) => {
    const outcomes = apply(command);
    assert.deepEqual(reopened.apply(command, main), outcomes);
    return outcomes;
  };
  const random = new RandomCalls(diceOf(seededRandom(seeds(1, 1)[0] ?? 1)));
  main.add(
    { id: 'x', hasChildren: true },
    ...Array.from({ length: stepsMax + 100 }, (_, index) => ({
      delay: 1,
      parent: { queue, id: 'x' },
      deduplication: { id: `é${index}`, ttl: 2 ** 40 },
    })),
  );
  for (let round = 0; round < 3; round += 1) {
    await reopened.store.close();
    reopened.store = await open();
    random.nowMs = main.timeMs += 1000;
    main.apply(main.commandOf(Array.from({ length: 20 }, () => random.next())));
    t.equal(digestOf(reopened.store), digestOf(main.store));
  }
  t.same(main.empty(), ['root']);
  t.equal(digestOf(reopened.store), digestOf(main.store));
});

t.test('a malformed command has no outcomes, and changes only the time', async (t) => {
  const replica = await Replica.open();
  const command = { session: 's', sequence: 1, calls: [callOf('pause', { queue })] };
  const json = JSON.stringify(command);
  const commands = [
    ...Array.from(json, (_, length) => Buffer.from(json.slice(0, length))),
    Buffer.from([0xff, 0]),
    Buffer.from('['.repeat(100_000)),
    null,
    ...[{ session: 1 }, { session: '\ud800' }, { sequence: -1 }, { calls: {} }].map((change) => ({
      ...command,
      ...change,
    })),
    { ...command, calls: Array.from({ length: 1001 }, () => command.calls[0]) },
  ];
  t.same(
    commands.flatMap((each) => replica.apply(each)),
    [],
  );
  t.same(keysOf(replica.store), ['root']);
});

t.test('a repeated batch takes effect once, and a superseded one never', async (t) => {
  const replica = await Replica.open();
  const job = { queue, name: 'job', data: '{}', options: '{}', timestamp: 0 };
  const command = replica.commandOf([callOf('add', { jobs: [job], nowMs: 0 })]);
  t.same(replica.apply(command), [{ value: ['1'] }]);
  replica.timeMs += 2 * sessionMs;
  replica.term += 1;
  replica.apply({});
  t.same(replica.apply(command), [{ value: ['1'] }], 'also after a long outage');
  t.same(replica.add({}), ['2']);
  t.same(replica.apply(command), []);
});

t.test('only the current lock completes a job, and an outage does not expire it', async (t) => {
  const replica = await Replica.open();
  replica.add({ id: 'x' });
  replica.claim('first');
  replica.timeMs += 60_000;
  replica.term += 1;
  t.same(replica.do('recoverStalled', { queue, stallsMax: 1 }).ids, []);
  replica.timeMs += 1000;
  t.equal(
    refusalOf(() => replica.complete('x', 'first')),
    'missingLock',
  );
  t.same(replica.do('recoverStalled', { queue, stallsMax: 1 }).ids, ['x']);
  replica.claim('second');
  t.equal(
    refusalOf(() => replica.complete('x', 'first')),
    'lockMismatch',
  );
  replica.complete('x', 'second');
  t.equal(
    refusalOf(() => replica.complete('x', 'second')),
    'missingLock',
  );
});

t.test('fences increase within one millisecond', async (t) => {
  const replica = await Replica.open();
  const request = () => replica.do('requestLock', { name: 'm', leaseMs: 1000 })?.fence ?? 0;
  const first = request();
  replica.do('releaseLock', { name: 'm', fence: first });
  t.ok(request() > first);
});

t.test('a job does not replace its own parent', async (t) => {
  const replica = await Replica.open();
  const deduplication = { id: 'k', replace: true };
  replica.add({ id: 'x', delay: 1000, deduplication });
  t.equal(
    refusalOf(() => replica.add({ parent: { queue, id: 'x' }, deduplication })),
    'missingParent',
  );
  checkStore(replica.store);
});

t.test('obliterating a queue removes the deduplication IDs that outlive their jobs', async (t) => {
  const replica = await Replica.open();
  const [id] = replica.add({ deduplication: { id: 'k', ttl: 2 ** 40 } });
  replica.claim('t');
  const ending = { state: 'completed', keep: { count: 0 }, nowMs: replica.timeMs } as const;
  replica.do('finish', { queue, id: id ?? '', token: 't', ...ending });
  t.same(replica.empty(), ['root']);
});

t.test('the job of a scheduler with the longest ID can be completed', async (t) => {
  const replica = await Replica.open();
  const upsert = (id: string) =>
    replica.do('upsertScheduler', {
      queue,
      id,
      settings: { name: 'job', data: '{}', options: '{}', every: 1000 },
      next: { options: '{}' },
      nowMs: replica.timeMs,
    });
  t.throws(() => upsert('s'.repeat(1024)), /at most 1000 bytes/);
  const { id } = upsert('s'.repeat(1000));
  replica.complete(replica.claim('t') ?? '', 't');
  t.equal(replica.do('stateOf', { queue, id }), 'completed');
});

t.test('from version 2 on, a deferred failure does not count against a limiter', async (t) => {
  const claimsIn = async (version: number) => {
    const replica = Object.assign(await Replica.open(), { version });
    replica.add({ id: 'stalled' }, { id: 'next' });
    replica.claim('t');
    replica.timeMs += 1000;
    replica.do('recoverStalled', { queue, stallsMax: 0 });
    const worker = { token: 't', lockMs: 1000, limiter: { max: 1, duration: 1000 } };
    return [1, 2].map(() => replica.do('claim', { queue, worker, nowMs: 0 }).claimed?.id);
  };
  t.same(await claimsIn(1), ['stalled', undefined]);
  t.same(await claimsIn(2), ['stalled', 'next']);
});

function upsertEverySecond(replica: Replica, offset?: number): number {
  const settings = { name: 'job', data: '{}', options: '{}', every: 1000, offset };
  const request = { queue, id: 's', settings, next: { options: '{}' }, nowMs: replica.timeMs };
  return replica.do('upsertScheduler', request).delay;
}

t.test('from version 2 on, a new scheduler skips several times that have a job', async (t) => {
  const withJobs = async (version: number, length: number) => {
    const replica = Object.assign(await Replica.open(), { version });
    const idAt = (slot: number) => `repeat:s:${replica.timeMs + slot * 1000}`;
    replica.add(...Array.from({ length }, (_, slot) => ({ id: idAt(slot) })));
    return () => upsertEverySecond(replica);
  };
  t.equal(refusalOf(await withJobs(1, 2)), 'slotsBusy');
  t.equal((await withJobs(2, skippedSlotsMax))(), skippedSlotsMax * 1000);
  t.equal(refusalOf(await withJobs(2, skippedSlotsMax + 1)), 'slotsBusy');
});

t.test('from version 2 on, a scheduler that has fallen behind takes its new offset', async (t) => {
  const delayIn = async (version: number) => {
    const replica = Object.assign(await Replica.open(), { version });
    upsertEverySecond(replica, 700);
    replica.timeMs += 5000;
    replica.claim('t');
    return upsertEverySecond(replica, 300);
  };
  t.same([await delayIn(1), await delayIn(2)], [700, 300]);
});

t.test('from version 2 on, a deduplication ID ends when it does on Redis', async (t) => {
  type Options = Omit<NonNullable<NewJob['deduplication']>, 'id'>;
  const ttl = 2 ** 40;
  /** In each version: whether the ID is free after adding `before`, completing one job, and adding `after`. */
  const isFreeAfter = async (before: Options[], after: Options[] = []) => {
    const results = [];
    for (const version of [1, 2]) {
      const replica = Object.assign(await Replica.open(), { version });
      const add = (options: Options) =>
        replica.add({ delay: 1, deduplication: { id: 'k', ...options } });
      before.forEach(add);
      replica.timeMs += 1;
      const ending = { state: 'completed', keep: { count: 0 }, nowMs: replica.timeMs } as const;
      replica.do('finish', { queue, id: replica.claim('t') ?? '', token: 't', ...ending });
      after.forEach(add);
      results.push(replica.add({ id: 'new', deduplication: { id: 'k' } })[0] === 'new');
    }
    return results;
  };
  t.same(await isFreeAfter([{ ttl }, { replace: true }]), [false, true], 'replaced without a TTL');
  const keptLast = { extend: true, keepLastIfActive: true };
  t.same(await isFreeAfter([{ ttl }, keptLast]), [true, false], 'extended without a TTL');
  t.same(await isFreeAfter([{ ttl }], [{ ttl, ...keptLast }]), [false, true], 'its job is gone');
});

t.test('a parent from version 1 is released by children of both versions', async (t) => {
  const replica = Object.assign(await Replica.open(), { version: 1 });
  const parent = { queue, id: 'parent' };
  replica.add({ id: 'parent', hasChildren: true }, { parent });
  replica.version = 2;
  replica.add({ parent });
  const states = [1, 2].map(() => {
    replica.complete(replica.claim('t') ?? '', 't');
    return replica.do('stateOf', parent);
  });
  t.same(states, ['waiting-children', 'waiting']);
});

t.test('a command cannot store copies of a large job as its outcomes', async (t) => {
  const replica = await Replica.open();
  replica.add({ id: 'x', data: 'x'.repeat(2 ** 20) });
  const calls = Array.from({ length: 20 }, () => callOf('job', { queue, id: 'x' }));
  const outcomes = replica.apply(replica.commandOf(calls));
  t.same([...new Set(outcomes.map(({ refused }) => refused))], ['invalid']);
});

t.test('a full store refuses jobs and log rows, and still hands out jobs', async (t) => {
  const replica = await Replica.open();
  replica.add({});
  replica.do('setKey', { key: 'old', json: '1' });
  Object.defineProperty(replica.store, 'size', { value: keysMax });
  const full = { code: 'RESOURCE_EXHAUSTED' };
  t.throws(() => replica.add({}), full);
  t.throws(() => replica.do('incrementKey', { key: 'new', by: 1 }), full);
  t.equal(replica.do('incrementKey', { key: 'old', by: 1 }).json, '2');
  t.throws(() => replica.do('addLog', { queue, id: '1', row: 'row' }), full);
  t.equal(
    replica.do('claim', { queue, worker: { token: 't', lockMs: 1 }, nowMs: 0 }).claimed?.id,
    '1',
  );
});
