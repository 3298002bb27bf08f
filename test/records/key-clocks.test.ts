/** The expiry and the versions of keys, also on nodes whose clocks are behind the log. */
import t from 'tap';
import { backUp, restore } from '../../testing/disaster-recovery.js';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

const [hourMs, dayMs] = [3_600_000, 86_400_000];

t.test('a restore reuses no version although the time of the log stands still', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { cluster } = jobs;
  const set = (value: string, options = {}) =>
    jobs.run(jobs.on('n1').keys.set('a', value, options));
  for (const jumpMs of [dayMs, -dayMs]) {
    jobs.jump(jumpMs);
    await cluster.clock.pass(3000);
    await set('saved');
  }
  await cluster.settled();
  const backup = await backUp(cluster, cluster.node('n1'));
  const lost = await set('lost');
  for (const id of jobs.ids) jobs.crash(id);
  await restore(cluster, cluster.node('n1'), backup);
  await jobs.run(jobs.restart('n1', { isAlone: true, losesStore: true }));
  t.not((await set('new')).version, lost.version);
  await t.rejects(set('stale', { expect: lost.version }), { code: 'CONDITION_FAILED' });
});

t.test('a follower that restarts with a slow clock returns no expired key', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { cluster } = jobs;
  const leader = (await cluster.leader()).id;
  const id = jobs.ids.find((each) => each !== leader) ?? '';
  await jobs.run(jobs.on(id).keys.set('a', 1, { ttlMs: 5000 }));
  await cluster.clock.pass(2000);
  jobs.crash(id);
  await cluster.clock.pass(10_000);
  await jobs.run(jobs.restart(id, { skewMs: -60_000 }));
  t.equal(await jobs.run(jobs.on(id).keys.get('a')), undefined);
});

/** One write with the clocks an hour ahead. The time of the log then stands still for that long. */
async function stall(jobs: JobCluster): Promise<void> {
  const { keys } = jobs.on('n1');
  await jobs.run(keys.set('earlier', 1, { ttlMs: 60_000 }));
  jobs.jump(hourMs);
  await jobs.cluster.clock.pass(3000);
  await jobs.run(keys.set('ahead', 1));
  jobs.jump(-hourMs);
  await jobs.cluster.clock.pass(3000);
}

t.test('after the clocks were set back, a TTL runs at the normal rate', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { clock } = jobs.cluster;
  await stall(jobs);
  const onEach = (key: string) =>
    jobs.run(Promise.all(jobs.ids.map(async (id) => (await jobs.on(id).keys.get(key))?.value)));
  await jobs.run(jobs.on('n2').keys.set('short', 1, { ttlMs: 2000 }));
  const startMs = jobs.nowMs;
  // Continuous commands must not slow the time down.
  while (jobs.nowMs < startMs + 1500) await jobs.run(jobs.on('n3').keys.increment('busy'));
  t.same(await onEach('short'), [1, 1, 1]);
  await clock.pass(700);
  t.same(await onEach('short'), [undefined, undefined, undefined]);
  t.same(await onEach('earlier'), [undefined, undefined, undefined], 'no expired key returns');
  await jobs.run(jobs.on('n1').keys.set('idle', 1, { ttlMs: 1000 }));
  await clock.pass(40_000);
  t.notOk(jobs.storeOf('n1')?.has('kidle'), 'an idle log is swept');
  await jobs.run(jobs.checkReplicas());
});

t.test('a TTL is right across the end of the standstill', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { keys } = jobs.on('n1');
  jobs.jump(20_000);
  await jobs.cluster.clock.pass(3000);
  await jobs.run(keys.set('ahead', 1));
  jobs.jump(-20_000);
  await jobs.run(keys.set('a', 1, { ttlMs: 100_000 }));
  const startMs = jobs.nowMs;
  for (let step = 0; step < 6; step += 1) {
    await jobs.cluster.clock.pass(7000);
    await jobs.run(jobs.on(step % 2 ? 'n1' : 'n2').keys.increment('busy'));
    const { ttlMs = 0 } = (await jobs.run(keys.get('a'))) ?? {};
    t.ok(Math.abs(ttlMs + jobs.nowMs - startMs - 100_000) < 200, `${ttlMs} ms are left`);
  }
});

t.test('correcting a clock that was set back does not count the time again', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { keys } = jobs.on('n1');
  await jobs.run(keys.set('a', 1, { ttlMs: 100_000 }));
  const startMs = jobs.nowMs;
  for (const jumpMs of [-hourMs, hourMs]) {
    jobs.jump(jumpMs);
    await jobs.cluster.clock.pass(20_000);
    await jobs.run(keys.increment('busy'));
    const { ttlMs = 0 } = (await jobs.run(keys.get('a'))) ?? {};
    t.ok(Math.abs(ttlMs + jobs.nowMs - startMs - 100_000) < 200, `${ttlMs} ms are left`);
  }
});

t.test('a key from a replica that has restarted during the standstill lives its TTL', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  await stall(jobs);
  await jobs.cluster.clock.pass(60_000);
  jobs.crash('n2');
  await jobs.cluster.clock.pass(60_000);
  await jobs.run(jobs.restart('n2'));
  await jobs.run(jobs.on('n2').keys.set('a', 1, { ttlMs: 10_000 }));
  await jobs.cluster.clock.pass(500);
  await jobs.run(jobs.on('n1').keys.increment('other'));
  t.ok(await jobs.run(jobs.on('n1').keys.get('a')));
});

t.test('keepTtl keeps the end of a key exactly', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { keys } = jobs.outside();
  const endOf = (key: string) => jobs.storeOf('n1')?.get<{ untilMs?: number }>(`k${key}`)?.untilMs;
  const set = async (key: string, value: number, options: object) => {
    await jobs.run(keys.set(key, value, options));
    return (await jobs.run(jobs.on('n1').keys.get(key)))?.value;
  };
  await set('a', 0, { keepTtl: true, ttlMs: 2000 });
  const endMs = endOf('a');
  t.ok(endMs, 'ttlMs applies to an absent key');
  for (let value = 1; value < 20; value += 1) await set('a', value, { keepTtl: true, ttlMs: 9999 });
  t.same([await set('a', 20, { keepTtl: true }), endOf('a')], [20, endMs]);
  await t.rejects(set('a', 21, { keepTtl: true, expect: 1 }), { code: 'CONDITION_FAILED' });
  await jobs.cluster.clock.pass(2000);
  t.equal(await jobs.run(keys.get('a')), undefined);
  t.same(
    [await set('a', 22, { keepTtl: true }), endOf('a')],
    [22, undefined],
    'an end that has passed is not kept',
  );
  await t.rejects(set('a', 1, { keepTtl: 'yes' }), { code: 'INVALID_ARGUMENT' });
});
