/** Keys on nodes whose clocks are behind the log. */
import t from 'tap';
import { backUp, restore } from '../../testing/disaster-recovery.js';
import { firstSeed } from '../harness/seeds.js';
import { JobCluster } from './job-cluster.js';

const dayMs = 86_400_000;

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
