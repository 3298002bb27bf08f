/** A lease measures the time during which its holder could have renewed it. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import type { Lock } from '../../../records/locks/locks.js';
import { firstSeed, seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { application } from '../../records/application.js';
import type { JobProcess } from '../../records/job-cluster.js';
import { JobCluster, queue } from '../../records/job-cluster.js';

function holdForever(process: JobProcess, leaseMs: number, name = 'a'): Promise<Lock> {
  const granted = deferred<Lock>();
  const forever = (lock: Lock) => new Promise(() => granted.resolve(lock));
  process.locks.request(name, { leaseMs }, forever).catch((error: Error) => granted.reject(error));
  return granted.promise;
}

/** Each returns whether the lease of a killed holder has ended. */
const kinds = {
  async lock(jobs: JobCluster, leaseMs: number) {
    const holder = jobs.outside();
    await jobs.run(holdForever(holder, leaseMs));
    jobs.kill(holder);
    return () => jobs.run(jobs.outside().locks.request('a', { ifAvailable: true }, Boolean));
  },
  async job(jobs: JobCluster, leaseMs: number) {
    const holder = jobs.outside();
    await jobs.run(holder.add({}).then(() => holder.claim('token', leaseMs)));
    jobs.kill(holder);
    const recover = () => jobs.outside().read('recoverStalled', { queue, stallsMax: 1 });
    return async () => (await jobs.run(recover())).ids.length === 1;
  },
};

async function restartAll(jobs: JobCluster): Promise<void> {
  for (const id of jobs.ids) jobs.crash(id);
  await jobs.cluster.clock.pass(60_000);
  await jobs.run(Promise.all(jobs.ids.map((id) => jobs.restart(id))));
  await jobs.run(Promise.all(jobs.ids.map((id) => jobs.on(id).jobs.ready())));
}

for (const [kind, abandon] of Object.entries(kinds)) {
  t.test(`an expired ${kind} lease stays expired after a failover`, async (t) => {
    const jobs = await JobCluster.start(firstSeed);
    await jobs.run(Promise.all(jobs.ids.map((id) => jobs.on(id).jobs.ready())));
    const hasEnded = await abandon(jobs, 6000);
    await jobs.cluster.clock.pass(17_000);
    jobs.crash((await jobs.cluster.leader()).id);
    t.ok(await hasEnded());
  });

  t.test(`a ${kind} lease counts the time between crashes of a quiet cluster`, async (t) => {
    for (const [terms, expected] of [
      [1, false],
      [4, true],
    ] as const) {
      const jobs = await JobCluster.start(firstSeed);
      const hasEnded = await abandon(jobs, 20_000);
      for (let term = 0; term < terms; term += 1) {
        await jobs.cluster.clock.pass(8000);
        await restartAll(jobs);
      }
      t.equal(await hasEnded(), expected, `after ${terms} times 8 s with a leader`);
    }
  });

  t.test(`nothing is written after the last ${kind} lease has ended`, async (t) => {
    const jobs = await JobCluster.start(firstSeed);
    await abandon(jobs, 6000);
    await jobs.cluster.clock.pass(15_000);
    const commandMs = () => jobs.run(jobs.on('n1').read('lastEvent', {}));
    const before = await commandMs();
    await jobs.cluster.clock.pass(300_000);
    t.same(await commandMs(), before);
  });
}

t.test('clients keep short leases while the leader is frozen', async (t) => {
  for (const seed of seeds(5, 50)) {
    const jobs = await JobCluster.start(seed);
    const held = [4000, 4500, 5000].map((ms) => holdForever(jobs.outside(), ms, `${ms}`));
    const locks = await jobs.run(Promise.all(held));
    await jobs.cluster.clock.pass(12_000 + 331 * (seed % 7));
    (await jobs.cluster.leader()).pause(15_000);
    await jobs.cluster.clock.pass(25_000);
    t.same(
      locks.map(({ signal }) => signal.aborted),
      [false, false, false],
      `seed ${seed}`,
    );
  }
});

t.test('a lease runs while no process has the directory open', async (t) => {
  const directory = await temporaryDirectory(t);
  const first = await application(t, { directory });
  for (const leaseMs of [1500, 60_000])
    await new Promise((held) => {
      void first.loglog.locks.request(`${leaseMs}`, { leaseMs }, () => new Promise(held));
    });
  await first.close();
  await sleep(1600);
  const { locks } = (await application(t, { directory })).loglog;
  const isFree = (name: string) => locks.request(name, { ifAvailable: true }, Boolean);
  t.same([await isFree('1500'), await isFree('60000')], [true, false]);
});
