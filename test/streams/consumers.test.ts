/** What the consumers of a log and of a feed have in common. feed-consumers.test.ts has what only a feed does. */
import type { Test } from 'tap';
import t from 'tap';
import { MemoryDatabase } from '../client/memory-checkpoint.js';
import type { Sources } from './consumer-sources.js';
import { onEachSource } from './consumer-sources.js';
import { codeOf } from './simulated-streams.js';

const range = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
const quiet = { onError() {} };

function test(name: string, body: (t: Test, world: Sources) => Promise<void>): void {
  onEachSource(t, name, body);
}

test('one replica handles each entry, and another takes over', async (t, world) => {
  const [one, other] = [await world.replica(), await world.replica()];
  const seen: string[] = [];
  const first = await one.consume({}, ({ n }) => void seen.push(`a${n}`));
  await world.pause(1000);
  const second = await other.consume({}, ({ n }) => void seen.push(`b${n}`));
  await world.write([1, 2]);
  await second.caughtUp();
  t.same(seen, ['a1', 'a2'], 'a standby waits for the holder');
  // The replicas of the streams compare their state a minute after a change.
  await world.pause(130_000);
  const before = await world.logEnds();
  await world.pause(40_000);
  await Promise.all([first.caughtUp(), second.caughtUp()]);
  t.same(await world.logEnds(), before, 'idle replicas write nothing');
  await first.close();
  t.equal(await codeOf(first.caughtUp()), 'CLOSED');
  await world.write([3]);
  await second.caughtUp({ timeoutMs: 2000 });
  t.same(seen, ['a1', 'a2', 'b3']);
});

test('a replica replaces a holder that has died while it was idle', async (t, world) => {
  const dying = await world.replica();
  await dying.consume({}, () => {});
  await world.pause(30_000);
  dying.kill();
  const seen: number[] = [];
  const worker = await (await world.replica()).consume({}, ({ n }) => void seen.push(n));
  await world.pause(12_000);
  await world.write([1]);
  await worker.caughtUp({ timeoutMs: 500 });
  t.same(seen, [1]);
});

test('an entry that ends the process is found, counted and reported', async (t, world) => {
  await world.write(range(30));
  const [mails, attempts, errors]: [number[], number[], unknown[]] = [[], [], []];
  for (let run = 0; run < 5; run += 1) {
    const replica = await world.replica();
    await replica.consume(
      { leaseMs: 1000, onError: (error) => errors.push(error) },
      ({ n, attempt }) => {
        if (n < 21) return void mails.push(n);
        attempts.push(attempt);
        replica.kill();
        return new Promise(() => {});
      },
    );
    await world.pause(4000);
  }
  t.same(mails, [...range(20), ...range(20)]);
  t.same(attempts, [1, 1, 2, 3, 4]);
  t.match((await world.state()).failure, { attempts: 3, error: /may end the process/ });
  t.match(errors, [{ message: /2 holders in a row/ }, { message: /3 holders/ }]);
});

test('with a checkpoint, such an entry is found too, even if its process outlasts a save', async (t, world) => {
  await world.write(range(30));
  const checkpoint = new MemoryDatabase();
  for (let run = 0; run < 4; run += 1) {
    const replica = await world.replica();
    await replica.consume({ ...quiet, checkpoint, leaseMs: 1000 }, async ({ n, transaction }) => {
      if (n < 21) return transaction.insert(n);
      await world.pause(1200);
      replica.kill();
      return new Promise(() => {});
    });
    await world.pause(6000);
  }
  t.same(checkpoint.rows, range(20));
  t.match((await world.state()).failure, { attempts: 2, error: /may end the process/ });
});

test('a handler that hangs is reported, and attemptMs aborts it', async (t, world) => {
  await world.write([1]);
  const [replica, errors] = [await world.replica(), [] as unknown[]];
  const onError = (error: unknown) => errors.push(error);
  const hanging = await replica.consume({ onError }, () => new Promise(() => {}));
  await world.pause(65_000);
  t.match((await world.state()).failure, { error: /has been running for more than/ });
  t.match(errors, [{ message: /set attemptMs/ }]);
  await t.rejects(hanging.caughtUp({ timeoutMs: 100 }), {
    code: 'DEADLINE',
    message: /has been running/,
  });
  await hanging.close({ timeoutMs: 0 });

  const [checkpoint, signals] = [new MemoryDatabase(), [] as AbortSignal[]];
  const worker = await replica.consume({ ...quiet, checkpoint, attemptMs: 500 }, (delivery) => {
    delivery.transaction.insert(delivery.attempt);
    return signals.push(delivery.signal) === 1 ? new Promise(() => {}) : undefined;
  });
  await worker.caughtUp();
  t.same([checkpoint.rows, signals.map(({ aborted }) => aborted)], [[2], [true, false]]);
});

test('a script rejects with the error of a handler that keeps failing', async (t, world) => {
  await world.write([1, 2]);
  const [replica, failure, attempts] = [await world.replica(), new Error('no'), [] as number[]];
  const script = replica.consume({ ...quiet, follow: false }, ({ n, attempt }) => {
    if (n === 1) return;
    attempts.push(attempt);
    throw failure;
  });
  t.equal(await script.catch((error: unknown) => error), failure);
  t.same(attempts, [1, 2, 3]);
  await replica.consume({ follow: false }, ({ n }) => void attempts.push(-n));
  t.same(attempts, [1, 2, 3, -2]);
});

test('a script reports a holder that keeps failing, and then rejects', async (t, world) => {
  await world.write([1]);
  const [holder, other, errors] = [await world.replica(), await world.replica(), [] as unknown[]];
  await holder.consume(quiet, () => Promise.reject(new Error('no mail server')));
  const options = { follow: false, onError: (error: unknown) => errors.push(error) };
  const handled: number[] = [];
  const script = () => other.consume(options, ({ n }) => void handled.push(n));
  const stuck = { code: 'CONDITION_FAILED', message: /is stuck at .*no mail server.*cursors show/ };
  await t.rejects(script(), stuck);
  t.match(errors, [stuck]);
  t.same([errors.length, handled], [1, []]);

  holder.kill();
  await script();
  t.same(handled, [1], 'the failure of a dead holder does not end a script');
});

test('attemptMs also ends a commit that hangs, and finds its entry', async (t, world) => {
  await world.write(range(6));
  const [checkpoint, failures] = [new MemoryDatabase(), [] as unknown[]];
  checkpoint.blocking = 4;
  const onError = (error: unknown, delivery?: { n: number }) => failures.push([delivery?.n, error]);
  const replica = await world.replica();
  const options = { checkpoint, attemptMs: 500, follow: false, onError };
  const script = replica.consume(options, ({ n, transaction }) => transaction.insert(n));
  const late = { code: 'DEADLINE', message: /transaction has not finished within attemptMs/ };
  await t.rejects(script, late);
  t.match(failures, [
    [4, late],
    [4, late],
  ]);
  t.same([checkpoint.rows, checkpoint.blocked], [[1, 2, 3], 0]);
});

test('a second call on the same client replaces the first', async (t, world) => {
  const [replica, seen] = [await world.replica(), [] as string[]];
  await replica.consume({}, ({ n }) => void seen.push(`old ${n}`));
  await world.write([1]);
  await world.pause(1000);
  const worker = await replica.consume({}, ({ n }) => void seen.push(`new ${n}`));
  await world.write([2]);
  await worker.caughtUp({ timeoutMs: 2000 });
  t.same(seen, ['old 1', 'new 2']);
});

test('a checkpoint applies each entry once, in shared transactions, through failures', async (t, world) => {
  await world.write(range(100));
  const checkpoint = Object.assign(new MemoryDatabase(), { forbidden: 70 });
  const failed = new Set<number | undefined>();
  let poison = 40;
  const onError = (_: unknown, delivery?: { n: number }) => void failed.add(delivery?.n);
  const worker = await (
    await world.replica()
  ).consume({ checkpoint, onError }, ({ n, transaction }) => {
    transaction.insert(n);
    if (n === poison) throw new Error('poison');
  });
  await world.pause(5000);
  t.same([checkpoint.rows, [...failed]], [range(39), [40]], 'the failing entry is isolated');
  t.ok(checkpoint.commits <= 3, `${checkpoint.commits} commits`);
  poison = 0;
  await world.pause(20_000);
  t.same([checkpoint.rows, [...failed]], [range(69), [40, 70]], 'also if only the commit fails');
  Object.assign(checkpoint, { forbidden: undefined, isDown: true });
  await world.pause(20_000);
  t.match((await world.state()).failure, { isGeneral: true, error: /database is down/ });
  Object.assign(checkpoint, { isDown: false, lostReplies: 2 });
  await worker.caughtUp({ timeoutMs: 200_000 });
  t.same(checkpoint.rows, range(100));
  await world.pause(1000);
  t.match(await world.state(), { lagBytes: 0, hasCheckpoint: true, failure: undefined });
});

test('concurrent calls of caughtUp share their polls, and each sees its own write', async (t, world) => {
  const checkpoint = new MemoryDatabase();
  const reads = t.capture(checkpoint, 'read', checkpoint.read.bind(checkpoint));
  const worker = await (
    await world.replica()
  ).consume({ checkpoint }, async ({ n, transaction }) => {
    await world.pause(20);
    transaction.insert(n);
  });
  await world.write(range(10));
  const impatient = codeOf(worker.caughtUp({ timeoutMs: 10 }));
  const early = Promise.all(range(100).map(() => worker.caughtUp()));
  await world.pause(100);
  await world.write(range(40).slice(10));
  await worker.caughtUp();
  t.same([checkpoint.rows, await impatient], [range(40), 'DEADLINE']);
  await early;
  t.ok(reads.calls.length < 100, `${reads.calls.length} reads`);
});

test('deleting the position rebuilds a projection, while it runs or in a script', async (t, world) => {
  await world.write([1, 2]);
  const checkpoint = new MemoryDatabase();
  const start = async (options = {}) =>
    (await world.replica()).consume({ checkpoint, ...options }, ({ n, transaction }) =>
      transaction.insert(n),
    );
  const workers = [await start(), await start()];
  for (const worker of workers) {
    await worker.caughtUp();
    await world.pause(2000);
    checkpoint.clear();
    await worker.caughtUp();
    t.same(checkpoint.rows, [1, 2]);
  }
  await Promise.all(workers.map((worker) => worker.close()));
  checkpoint.clear();
  await start({ follow: false });
  t.same(checkpoint.rows, [1, 2]);
});

test("a missing position begins at from, and 'end' means the time of the call", async (t, world) => {
  const [position] = await world.write([1, 2]);
  for (const [from, rows] of [
    [position, [2, 3]],
    ['end', [4]],
  ] as const) {
    const checkpoint = Object.assign(new MemoryDatabase(), { isDown: true });
    const replica = await world.replica();
    const worker = await replica.consume({ ...quiet, checkpoint, from }, ({ n, transaction }) =>
      transaction.insert(n),
    );
    await world.write([rows.at(-1) ?? 0]);
    checkpoint.isDown = false;
    await worker.caughtUp();
    t.same(checkpoint.rows, rows);
    await worker.close();
  }
});

test('a consumer that gains a checkpoint must say where it begins', async (t, world) => {
  const [checkpoint, replica] = [new MemoryDatabase(), await world.replica()];
  const run = (options = {}) =>
    replica.consume({ checkpoint, follow: false, ...options }, ({ n, transaction }) =>
      transaction.insert(n),
    );
  await world.write([1, 2]);
  await replica.consume({ follow: false }, () => {});
  await world.write([3]);
  const error = await run().catch((refusal: unknown) => refusal);
  t.match(error, { code: 'CONDITION_FAILED' });
  await run({ from: /pass from: '(.+?)'/.exec(String(error))?.[1] });
  t.same(checkpoint.rows, [3]);
  checkpoint.clear();
  await run();
  t.same(checkpoint.rows, [1, 2, 3], 'a rebuild needs no option');
});

test('the holder moves its checkpoint for an operator, and no other can', async (t, world) => {
  const positions = await world.write([1, 2, 3]);
  const checkpoint = new MemoryDatabase();
  const worker = await (
    await world.replica()
  ).consume({ ...quiet, checkpoint }, ({ n, transaction }) => {
    if (n === 2) throw new Error('poison');
    transaction.insert(n);
  });
  await world.pause(3000);
  await world.set(positions[1] ?? '');
  await worker.caughtUp();
  t.same(checkpoint.rows, [1, 3]);
  await world.pause(2000);
  await world.set(positions[1] ?? '');
  await worker.caughtUp();
  t.same(checkpoint.rows, [1, 3, 3], 'also backwards');
  await world.pause(2000);
  checkpoint.isDown = true;
  await t.rejects(world.set('start'), { code: 'UNAVAILABLE', outcome: 'unknown' });
  await world.pause(5000);
  checkpoint.isDown = false;
  await worker.caughtUp();
  await worker.close();
  await t.rejects(world.set('start'), { code: 'CONDITION_FAILED', message: /start the consumer/ });
  t.same(checkpoint.rows, [1, 3, 3]);
});

test('a move that the checkpoint has not followed leaves the cursor where it was', async (t, world) => {
  const [checkpoint, replica] = [new MemoryDatabase(), await world.replica()];
  const worker = await replica.consume({ ...quiet, checkpoint }, () => {});
  await worker.caughtUp();
  checkpoint.isDown = true;
  await world.write([1, 2]);
  await world.pause(3000);
  const { lagBytes } = await world.state();
  t.ok(lagBytes > 0);
  for (const cause of [() => {}, () => replica.kill()]) {
    cause();
    await t.rejects(world.set('end'), { code: 'UNAVAILABLE' });
    for (let second = 0; second < 15; second += 1) {
      if ((await world.state()).lagBytes < lagBytes) t.fail(`moved after ${second} s`);
      await world.pause(1000);
    }
  }
  checkpoint.isDown = false;
  await (
    await world.replica()
  ).consume({ checkpoint, follow: false }, ({ n, transaction }) => transaction.insert(n));
  t.same(checkpoint.rows, [1, 2]);
});

test('a position of another cluster stops the consumer, and nothing changes', async (t, world) => {
  const [position = ''] = await world.write([1]);
  const checkpoint = new MemoryDatabase();
  const errors: unknown[] = [];
  const foreign = world.foreign(position);
  checkpoint.positions.set(`${world.key} c`, foreign);
  const options = { checkpoint, onError: (error: unknown) => errors.push(error) };
  const replica = await world.replica();
  const worker = await replica.consume(options, ({ n, transaction }) => transaction.insert(n));
  t.equal(await codeOf(worker.caughtUp()), 'WRONG_CLUSTER');
  await world.pause(3000);
  t.match(
    [errors[0], (await world.state()).failure],
    [
      { code: 'WRONG_CLUSTER', message: /empty data directory.*delete the position/ },
      { isGeneral: true },
    ],
  );
  t.equal(await codeOf(replica.consume({ ...options, follow: false }, () => {})), 'WRONG_CLUSTER');
  t.same([checkpoint.commits, [...checkpoint.positions.values()]], [0, [foreign]]);
  await world.pause(60_000);
  checkpoint.clear();
  await worker.caughtUp({ timeoutMs: 2000 });
  t.same(checkpoint.rows, [1]);
});
