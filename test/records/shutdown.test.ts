/** What a signal waits for, in simulated time. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import { quiet } from '../../common/logger.js';
import { Backend } from '../../records/jobs/bullmq/backend.js';
import { OrderedConnection } from '../../records/jobs/bullmq/ordered-connection.js';
import { openRecords } from '../../records/open-records.js';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

async function signalledDuringJob() {
  const jobs = await JobCluster.start(firstSeed);
  const warnings: unknown[] = [];
  const logger = { ...quiet, warn: (...warning: unknown[]) => void warnings.push(warning) };
  const opened = openRecords(jobs.cluster.client(), logger, {
    host: 'host',
    pid: 1,
    program: 'test',
  });
  const client = opened.locks[internal];
  const connection = new OrderedConnection(client, client.workers);
  const worker = new Backend(connection, 'work', { lockDuration: 600_000 }, true);
  await jobs.run(
    jobs
      .on('n1')
      .add({ id: 'long' })
      .then(() => worker.moveToActive('token')),
  );
  const startMs = jobs.nowMs;
  const closed = opened.finish(new AbortController().signal).then(async () => {
    await opened.close();
    return Math.round((jobs.nowMs - startMs) / 1000);
  });
  return { jobs, worker, closed, warnings };
}

t.test('the instance stays open while the application is closing its worker', async (t) => {
  const { jobs, worker, closed, warnings } = await signalledDuringJob();
  await worker.disconnectBlocking();
  await jobs.cluster.clock.pass(95_000);
  await jobs.run(worker.moveToCompleted({ id: 'long', opts: {} }, 1, false, 'token', true));
  t.equal(await jobs.run(closed), 95);
  t.same(warnings, []);
});

t.test('otherwise it closes after 30 seconds, and names the job', async (t) => {
  const { jobs, closed, warnings } = await signalledDuringJob();
  t.equal(await jobs.run(closed), 30);
  t.same(warnings, [
    [{ jobs: ['bull:work:long'], count: 1 }, 'closing while jobs are running; they will run again'],
  ]);
});

t.test(
  'it waits for the lock requests behind a holder of its process, but for no other',
  async (t) => {
    const jobs = await JobCluster.start(firstSeed);
    const { locks, ...records } = openRecords(jobs.cluster.client(), quiet, {
      host: 'host',
      pid: 1,
      program: 'test',
    });
    const ended: number[] = [];
    void jobs.outside().locks.request('leader', () => new Promise(() => {}));
    await jobs.cluster.clock.pass(1000);
    void locks.request('leader', () => {});
    for (const turn of [1, 2, 3])
      void locks.request('work', () => jobs.cluster.sleep(2000).then(() => ended.push(turn)));
    await jobs.cluster.clock.pass(1000);
    const startMs = jobs.nowMs;
    await jobs.run(records.finish(new AbortController().signal));
    t.same([ended, Math.round((jobs.nowMs - startMs) / 1000)], [[1, 2, 3], 5]);
  },
);
