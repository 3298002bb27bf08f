/** Single faults against locks and sessions, in simulated time. */
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import { LogLogError } from '../../../index.js';
import type { Lock, LockOptions } from '../../../records/locks/locks.js';
import { Endpoint, holdMs } from '../../../records/service/endpoint.js';
import { sessionMs } from '../../../records/machine.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';
import type { JobProcess } from '../../records/job-cluster.js';
import { JobCluster, queue } from '../../records/job-cluster.js';

const leaseMs = 10_000;

/** Holds the lock until `release` is called. */
function hold(process: JobProcess, options: Omit<LockOptions, 'ifAvailable'> = {}) {
  const [granted, released] = [deferred<Lock>(), deferred<void>()];
  const holding = process.locks.request('a', options, (lock) => {
    granted.resolve(lock);
    return released.promise;
  });
  holding.catch((error: Error) => granted.reject(error));
  return { granted: granted.promise, release: () => released.resolve() };
}

function cutOff({ cluster }: JobCluster, process: JobProcess): void {
  for (const { address } of cluster.nodes) cluster.clients.cut(process.name, address);
}

t.test('waiters are served in order, also across a failover', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const leader = await jobs.cluster.leader();
  const [one, other] = [jobs.on(jobs.cluster.others(leader)[0].id), jobs.outside()];
  const holder = hold(one);
  await jobs.run(holder.granted);
  const served: number[] = [];
  const requests: Promise<unknown>[] = [];
  for (const [index, process] of [other, one, one, jobs.outside(), other, one].entries()) {
    requests.push(process.locks.request('a', () => served.push(index)));
    await jobs.cluster.clock.pass(500);
  }
  jobs.crash(leader.id);
  await jobs.cluster.clock.pass(3 * leaseMs);
  holder.release();
  await jobs.run(Promise.all(requests));
  t.same(served, [0, 1, 2, 3, 4, 5]);
});

t.test(
  "a killed holder's lock is free within its lease, whatever the waiter's clock",
  async (t) => {
    for (const skewMs of [0, -3_600_000, 3_600_000]) {
      const jobs = await JobCluster.start(firstSeed);
      const [follower] = jobs.cluster.others(await jobs.cluster.leader());
      follower.clock.jump(skewMs);
      const holder = jobs.outside();
      const { fence } = await jobs.run(hold(holder).granted);
      const waiter = hold(jobs.on(follower.id));
      await jobs.cluster.clock.pass(2 * leaseMs);
      jobs.kill(holder);
      const killedMs = jobs.nowMs;
      t.ok((await jobs.run(waiter.granted)).fence > fence);
      const waitedMs = jobs.nowMs - killedMs;
      // The margin is for two round trips.
      t.ok(waitedMs > leaseMs / 2 && waitedMs < leaseMs + 100, `${waitedMs} simulated ms`);
    }
  },
);

t.test('time without a leader expires neither a lock nor the lock of a job', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const [holder, rival] = [jobs.outside(), jobs.outside()];
  await jobs.run(holder.add({ id: 'x' }));
  await jobs.run(holder.claim('token', leaseMs));
  const { signal } = await jobs.run(hold(holder).granted);
  for (const id of jobs.ids) jobs.crash(id);
  await jobs.cluster.clock.pass(10 * leaseMs);
  t.ok(signal.aborted, 'the holder cannot tell an outage from a partition');
  await jobs.run(Promise.all(jobs.ids.map((id) => jobs.restart(id))));
  t.equal(await jobs.run(rival.locks.request('a', { ifAvailable: true }, (lock) => lock)), null);
  t.match(await jobs.run(rival.read('recoverStalled', { queue, stallsMax: 1 })), {
    ids: { length: 0 },
  });
  await t.resolves(jobs.run(holder.complete('x', 'token')));
});

t.test('a callback that did not get the lock can wait for it', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const holder = hold(jobs.outside());
  await jobs.run(holder.granted);
  const { locks } = jobs.outside();
  const nested = locks.request('a', { ifAvailable: true }, (lock) =>
    lock === null ? locks.request('a', () => 'waited') : 'available',
  );
  await jobs.cluster.clock.pass(1000);
  holder.release();
  t.equal(await jobs.run(nested), 'waited');
});

t.test('a waiter that joins again does not block the later ones of its process', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const holder = hold(jobs.on('n1'));
  await jobs.run(holder.granted);
  const process = jobs.outside();
  const served: string[] = [];
  const requests = Promise.all([
    process.locks.request('a', { leaseMs: 1000 }, () => served.push('expired')),
    process.locks.request('a', { leaseMs: 60_000 }, () => served.push('kept')),
  ]);
  await jobs.cluster.clock.pass(1000);
  cutOff(jobs, process);
  await jobs.cluster.clock.pass(3000);
  jobs.cluster.clients.heal();
  await jobs.cluster.clock.pass(10_000);
  holder.release();
  await jobs.run(requests);
  t.same(served, ['kept', 'expired']);
});

t.test('a callback that outlives its lease does not block the lock', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const process = jobs.outside();
  const stale = await jobs.run(hold(process).granted);
  process.clock.pause(2 * leaseMs);
  await jobs.cluster.clock.pass(2 * leaseMs - 1000);
  const holder = hold(jobs.on('n1'));
  await jobs.run(holder.granted);
  await jobs.cluster.clock.pass(2000);
  const next = hold(process);
  await jobs.cluster.clock.pass(1000);
  holder.release();
  t.ok((await jobs.run(next.granted)).fence > stale.fence);
  t.ok(stale.signal.aborted);
});

t.test('a host reopens a replica that repeated damage has stopped', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const process = jobs.on('n1');
  // Together, they exceed the cache.
  const data = 'x'.repeat(30_000);
  const ids = ['a', 'b', 'c'];
  await jobs.run(process.add(...ids.map((id) => ({ id, data }))));
  for (let round = 0; round < 5; round += 1) {
    await jobs.cluster.clock.pass(1000);
    // The write evicts them.
    await jobs.run(process.add({ data }));
    jobs.corrupt('n1');
    const found = await jobs.run(Promise.all(ids.map((id) => process.read('job', { queue, id }))));
    t.ok(found.every((job) => job?.data === data));
  }
  t.match(jobs.errors.join(), /state machine stopped/);
});

t.test('a call is not repeated after a pause in which its session has expired', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: firstSeed });
  const clock = new ProcessClock(cluster.clock, 0);
  let attempts = 0;
  const endpoint = new Endpoint(cluster.client('process', clock), new AbortController().signal, {
    id: 'n1',
    isUsable: true,
    isOwner: false,
    route: {},
    onTakeover() {},
    async call() {
      if ((attempts += 1) > 1) return Buffer.from('{"outcomes":[]}');
      clock.pause(sessionMs);
      throw new LogLogError('UNAVAILABLE', 'the connection was lost', { outcome: 'unknown' });
    },
  });
  const call = endpoint.write(Buffer.from('{}'), undefined, holdMs);
  await t.rejects(cluster.clock.run(call), { code: 'UNAVAILABLE', outcome: 'unknown' });
  t.equal(attempts, 1);
});
