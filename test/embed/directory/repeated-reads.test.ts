/** The owner of a single node answers a repeated `keys.get` in its own thread, and never with a stale value. In virtual time. */
import type { Test } from 'tap';
import t from 'tap';
import type { Keys } from '../../../index.js';
import {
  cachedBytesMax,
  cachedLengthMax,
  turnHitsMax,
  turnMsMax,
} from '../../../records/keys/key-cache.js';
import { isImmediate } from '../../support/immediate.js';
import { SimulatedDirectory } from './simulated-directory.js';

function test(
  name: string,
  body: (t: Test, world: SimulatedDirectory) => Promise<void>,
  size = 1,
): void {
  t.test(name, async (t) => {
    const world = await SimulatedDirectory.start(1, size);
    await world.cluster.clock.run(body(t, world));
    t.strictSame(world.errors, []);
  });
}

const valueOf = async (keys: Keys, key = 'a'): Promise<unknown> => (await keys.get(key))?.value;

/** Reads a key three times. Returns whether the last read needed no other thread. */
async function becomesCached(keys: Keys, key = 'a'): Promise<boolean> {
  await keys.get(key);
  await keys.get(key);
  return isCached(keys, key);
}

async function isCached(keys: Keys, key = 'a'): Promise<boolean> {
  const read = keys.get(key);
  const result = await isImmediate(read);
  await read;
  return result;
}

test('only the owner answers itself, from the third read on', async (t, world) => {
  const [{ keys }, other] = [(await world.open()).jobs, (await world.open()).jobs.keys];
  const { version } = await other.set('a', { n: 1 });
  const reads = [await isCached(keys), await isCached(keys), await isCached(keys)];
  t.strictSame(reads, [false, false, true]);
  t.strictSame(await keys.get('a'), { key: 'a', value: { n: 1 }, version, ttlMs: undefined });
  t.ok(await becomesCached(keys, 'absent'));
  t.notOk(await becomesCached(other));
  await other.set('b', 1);
  t.ok(await isCached(keys), 'a write of another key changes nothing');
});

test('a value that is read once is not cached, however often its key is written', async (t, world) => {
  const { keys } = (await world.open()).jobs;
  t.ok(await becomesCached(keys));
  for (const value of [1, 2, 3]) {
    await keys.set('a', value);
    t.equal(await valueOf(keys), value);
  }
  t.strictSame([await isCached(keys), await isCached(keys)], [false, true]);
});

test(
  'a member of a cluster asks its node',
  async (t, world) => void t.notOk(await becomesCached((await world.open()).jobs.keys)),
  3,
);

test('a thread of another release is asked', async (t, world) => {
  const first = await world.open();
  const next = await world.open();
  next.process.installedRelease = '1.1.0';
  await first.close();
  t.notOk(await becomesCached(next.jobs.keys));
  t.ok(next.process.isOwner);
});

test('every write is seen, whether awaited, not awaited, or made by another process', async (t, world) => {
  const [{ keys }, other] = [(await world.open()).jobs, (await world.open()).jobs.keys];
  const writes: readonly (readonly [(by: Keys) => Promise<unknown>, unknown])[] = [
    [(by) => by.set('a', 1), 1],
    [(by) => by.increment('a'), 2],
    [(by) => by.update<number>('a', (n = 0) => n + 1), 3],
    [(by) => by.set('a', 4, { keepTtl: true }), 4],
    [(by) => by.delete('a'), undefined],
  ];
  for (const way of ['awaited', 'not awaited', 'other process'])
    for (const [write, expected] of writes) {
      t.ok(await becomesCached(keys));
      const written = write(way === 'other process' ? other : keys);
      if (way !== 'not awaited') await written;
      t.equal(await valueOf(keys), expected, way);
      await written;
    }
});

test('a write between a read and its reply is not hidden', async (t, world) => {
  const [owner, other] = [await world.open(), (await world.open()).jobs.keys];
  const { keys } = owner.jobs;
  await other.set('a', 1);
  await keys.get('a');
  const read = valueOf(keys);
  // The request has left, and the reply waits for the application.
  await world.cluster.sleep(0.4);
  owner.process.clock.pause(1000);
  await world.cluster.sleep(100);
  await other.set('a', 2);
  t.equal(await read, 1);
  t.equal(await valueOf(keys), 2);
});

test('each caller gets a value of its own', async (t, world) => {
  const { keys } = (await world.open()).jobs;
  await Promise.all([keys.set('a', [1]), keys.set('b', Buffer.of(1))]);
  for (const key of ['a', 'b'])
    for (let count = 0; count < 5; count += 1) {
      const value = (await valueOf(keys, key)) as number[];
      t.equal(value[0], 1);
      value[0] = 2;
    }
});

test('a blocked owner that has yielded does not answer itself', async (t, world) => {
  const owner = await world.open();
  await owner.jobs.keys.set('a', 1);
  t.ok(await becomesCached(owner.jobs.keys));
  // In a turn that has lasted too long, no read is cached.
  await world.cluster.sleep(1);
  owner.process.clock.pause(20_000);
  await (await world.open({}, '1.1.0')).jobs.keys.set('a', 2);
  t.ok(owner.process.attachment.isOwner, 'it has not heard of the handover');
  t.equal(await valueOf(owner.jobs.keys), 2);
});

test('a blocked owner whose thread has died does not answer itself', async (t, world) => {
  const [owner, other] = [await world.open(), await world.open()];
  await owner.jobs.keys.set('a', 1);
  t.ok(await becomesCached(owner.jobs.keys));
  // In a turn that has lasted too long, no read is cached.
  await world.cluster.sleep(1);
  owner.process.clock.pause(20_000);
  owner.process.killWorker();
  await other.jobs.keys.set('a', 2);
  t.ok(owner.process.attachment.isOwner, 'it has not heard of the death');
  const read = owner.jobs.keys.get('a').catch(() => undefined);
  t.notOk(await isImmediate(read));
});

test('the TTL of a cached key runs down, and the key expires on time', async (t, world) => {
  const { keys } = (await world.open()).jobs;
  await keys.set('a', 1, { ttlMs: 10_000 });
  t.ok(await becomesCached(keys));
  await world.cluster.sleep(5000);
  t.ok(await isCached(keys));
  t.equal(Math.round(((await keys.get('a'))?.ttlMs ?? 0) / 100), 50);
  await world.cluster.sleep(4000);
  t.notOk(await becomesCached(keys));
  await world.cluster.sleep(1000);
  t.equal(await keys.get('a'), undefined);
});

test('a slow read does not shorten a TTL', async (t, world) => {
  const { process, jobs } = await world.open();
  await jobs.keys.set('a', 1, { ttlMs: 60_000 });
  await jobs.keys.get('a');
  process.clock.pause(20_000);
  await jobs.keys.get('a');
  t.equal(Math.round(((await jobs.keys.get('a'))?.ttlMs ?? 0) / 1000), 40);
});

test('a step of the wall clock ends a cached key, even if it is reversed', async (t, world) => {
  const [owner, other] = [await world.open(), (await world.open()).jobs.keys];
  const { keys } = owner.jobs;
  // The sweep takes the earliest keys first, and only some with each command.
  await Promise.all(Array.from({ length: 5000 }, (_, n) => keys.set(`${n}`, n, { ttlMs: 50_000 })));
  await keys.set('a', 1, { ttlMs: 60_000 });
  t.ok(await becomesCached(keys));
  owner.process.clock.jump(3_600_000);
  t.notOk(await isCached(keys));
  owner.process.clock.jump(-3_600_000);
  t.ok(await becomesCached(keys));
  const { clock } = world.cluster.node('n1');
  clock.jump(3_600_000);
  await other.set('b', 1);
  clock.jump(-3_600_000);
  t.equal(await keys.get('a'), undefined);
});

test('a loop of reads lets timers run, also if it computes between them', async (t, world) => {
  const { process, jobs } = await world.open();
  await becomesCached(jobs.keys);
  const hitsInTurn = async (work: () => void): Promise<number> => {
    await world.cluster.sleep(1);
    let count = 0;
    for (; count <= turnHitsMax && (await isCached(jobs.keys)); count += 1) work();
    return count;
  };
  t.equal(await hitsInTurn(() => {}), turnHitsMax);
  let nowMs = Math.ceil(process.clock.monotonicMs());
  t.capture(process.clock, 'monotonicMs', () => nowMs);
  t.equal(await hitsInTurn(() => (nowMs += 1)), turnMsMax + 1);
});

test('the cache is bounded', async (t, world) => {
  const { keys } = (await world.open()).jobs;
  await keys.set('long', 'x'.repeat(cachedLengthMax));
  t.notOk(await becomesCached(keys, 'long'));
  t.ok(await becomesCached(keys));
  const names = Array.from({ length: cachedBytesMax / 1000 }, (_, n) => `${n}`.padEnd(500));
  for (let count = 0; count < 2; count += 1) await Promise.all(names.map((key) => keys.get(key)));
  t.notOk(await isCached(keys));
});

test('a cached read fails like any other', async (t, world) => {
  const { jobs } = await world.open();
  t.ok(await becomesCached(jobs.keys));
  await t.rejects(jobs.keys.get('a', { signal: AbortSignal.abort() }), { code: 'CANCELLED' });
  await t.rejects(jobs.keys.get('a', { ttlMs: 1 } as never), { code: 'INVALID_ARGUMENT' });
  await jobs.jobs.close(0);
  await t.rejects(jobs.keys.get('a'), { code: 'CLOSED' });
});
