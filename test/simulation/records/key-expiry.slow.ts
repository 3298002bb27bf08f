/** The expiry of keys on simulated clusters: under faults, in an idle log, and over months. */
import assert from 'node:assert/strict';
import t from 'tap';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { firstSeed, seeds } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { ExpiryRun } from '../../records/expiry-run.js';
import { JobCluster } from '../../records/job-cluster.js';
import { contentOf } from '../../records/store-invariants.js';
import { machineStatus } from '../../support/machine-log.js';

const [minuteMs, dayMs] = [60_000, 86_400_000];
const KiB = 2 ** 10;

/** Whether the store of each node contains the text, whatever its layout. */
function tracesOf(jobs: JobCluster, text: string): (boolean | undefined)[] {
  const stores = jobs.ids.map((id) => jobs.storeOf(id));
  return stores.map((store) => store && JSON.stringify(contentOf(store)).includes(text));
}

for (const seed of seeds(2, 20)) {
  t.test(`seed ${seed}: under faults, a key expires on time and never returns`, async (t) => {
    const counts = await ExpiryRun.run(seed);
    const { hits = 0, expiries = 0, lostReplies = 0 } = counts;
    t.ok(hits > 0 && expiries > 0 && lostReplies > 0, JSON.stringify(counts));
  });
}

t.test('a replica with a fast clock does not expire a key before the others', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const leader = await jobs.cluster.leader();
  const [fast = '', slow = ''] = jobs.ids.filter((id) => id !== leader.id);
  const exists = async (id: string) => (await jobs.run(jobs.on(id).keys.get('a'))) !== undefined;
  await jobs.run(jobs.on(leader.id).keys.set('a', 1, { ttlMs: 20_000 }));
  jobs.cluster.node(fast).clock.jump(dayMs);
  jobs.cluster.node(slow).clock.jump(-dayMs);
  t.same([await exists(fast), await exists(slow)], [true, true]);
  await jobs.cluster.clock.pass(20_000);
  t.same([await exists(slow), await exists(fast)], [false, false]);
});

t.test('an expired key leaves every store without a further call', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const process = jobs.outside();
  const { keys } = process;
  await jobs.run(Promise.all(jobs.ids.map((id) => jobs.on(id).keys.get('open the replica'))));
  // More than one command sweeps.
  const names = Array.from({ length: 1500 }, (_, index) => `expiring/${index}`);
  await jobs.run(Promise.all(names.map((name) => keys.set(name, 'expiring', { ttlMs: 5000 }))));
  for (const options of [{ ttlMs: 5000 }, { ttlMs: dayMs }])
    await jobs.run(keys.set('renewed', 1, options));
  for (const options of [{ ttlMs: 5000 }, {}]) await jobs.run(keys.set('permanent', 1, options));
  jobs.kill(process);
  await jobs.cluster.clock.pass(1000);
  t.same(tracesOf(jobs, 'expiring'), [true, true, true]);
  await jobs.cluster.clock.pass(minuteMs);
  t.same(tracesOf(jobs, 'expiring'), [false, false, false]);
  const left: string[] = [];
  const list = async () => {
    for await (const { key } of jobs.outside().keys.list()) left.push(key);
  };
  await jobs.run(list());
  t.same(left, ['permanent', 'renewed']);
  await jobs.run(jobs.checkReplicas());
});

t.test('over months, the store and the log follow the live keys', async (t) => {
  const { below, pick } = diceOf(seededRandom(firstSeed));
  const jobs = await JobCluster.start(firstSeed);
  const { cluster, ids } = jobs;
  const [days, keysPerDay, lifeDaysMax] = [sized(90, 365), 40, 3];
  const value = 'x'.repeat(2 * KiB);
  let [recordsMax, logBytesMax] = [0, 0];
  for (let day = 0; day < days; day += 1) {
    const process = jobs.outside();
    const { keys } = process;
    const writes = Array.from({ length: keysPerDay }, (_, index) => {
      const [key, ttlMs] = [`user/${day}/${index}`, 1 + below(lifeDaysMax * dayMs)];
      return index % 2 === 0 ? keys.set(key, value, { ttlMs }) : keys.increment(key, { ttlMs });
    });
    await jobs.run(Promise.all(writes));
    // Each renewal moves the expiry, and must leave nothing behind.
    const renewed = await jobs.run(keys.get('renewed'));
    assert.equal(renewed?.value, day === 0 ? undefined : day - 1);
    await jobs.run(
      keys.set('renewed', day, { ttlMs: 2 * dayMs, expect: renewed?.version ?? null }),
    );
    jobs.kill(process);
    if (day % 15 === 14) {
      const id = pick(ids);
      jobs.crash(id, day);
      await jobs.run(jobs.restart(id, { losesStore: below(2) === 0 }));
      await cluster.clock.pass(8000);
    }
    const statuses = await Promise.all(cluster.nodes.map(machineStatus));
    logBytesMax = Math.max(
      logBytesMax,
      ...statuses.map((each) => each.endOffset - each.firstOffset),
    );
    recordsMax = Math.max(recordsMax, ...ids.map((id) => jobs.storeOf(id)?.size ?? 0));
    jobs.jump(dayMs);
    await cluster.clock.pass(3000);
  }
  // A key takes at most two records, and the keys of one more day may await the sweep.
  t.ok(
    recordsMax < 2 * keysPerDay * (lifeDaysMax + 1),
    `at most ${recordsMax} records, for ${days * keysPerDay} keys`,
  );
  const writtenBytes = (days * keysPerDay * value.length) / 2;
  t.ok(logBytesMax < 2048 * KiB, `at most ${logBytesMax} bytes of log, of ${writtenBytes}`);
  jobs.jump(lifeDaysMax * dayMs);
  await cluster.clock.pass(minuteMs);
  await jobs.run(jobs.checkReplicas());
  t.same(tracesOf(jobs, 'user/'), [false, false, false]);
});
