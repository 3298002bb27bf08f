/** Calls after the log has lost the snapshot of keys, locks and jobs, and some nodes have lost their stores. */
import t from 'tap';
import { appendRecord, machineLog } from '../support/machine-log.js';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

async function withLostStores(lost: readonly string[]): Promise<JobCluster> {
  const jobs = await JobCluster.start(firstSeed, { segmentBytesMax: 64 * 1024 });
  const { admin, cluster } = jobs;
  await jobs.run(jobs.outside().keys.set('a', 1));
  await jobs.run(cluster.sleep(1000));
  // A running replica would repair its cursor.
  for (const id of jobs.ids) jobs.crash(id);
  await jobs.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await jobs.run(admin.cursor('machine/loglog/jobs').remove());
  for (let count = 0; count < 5; count += 1)
    await jobs.run(appendRecord(admin, Buffer.alloc(40_000)));
  const { end } = await jobs.run(machineLog(admin).end());
  await jobs.run(machineLog(admin).trim(end));
  await jobs.run(cluster.sleep(1000));
  for (const node of cluster.nodes) node.kill();
  await jobs.run(Promise.all(lost.map((id) => jobs.restart(id, { losesStore: true }))));
  await jobs.run(cluster.sleep(5000));
  return jobs;
}

const failure = { code: 'UNAVAILABLE', message: /the log no longer has the jobs/ };

t.test(
  'calls fail with the cause, long before their deadline, if every store is lost',
  async (t) => {
    const jobs = await withLostStores(['n1', 'n2', 'n3']);
    for (const { keys } of [jobs.outside(), jobs.on('n1')]) {
      for (const call of [() => keys.get('a'), () => keys.set('a', 2)]) {
        const startMs = jobs.nowMs;
        await t.rejects(jobs.run<unknown>(call()), failure);
        t.ok(jobs.nowMs - startMs < 5000);
      }
    }
  },
);

t.test('a call waits for a node that is down, which may have the last copy', async (t) => {
  const jobs = await withLostStores(['n1', 'n2']);
  const startMs = jobs.nowMs;
  await t.rejects(jobs.run(jobs.outside().keys.get('a')), { code: 'UNAVAILABLE' });
  t.ok(jobs.nowMs - startMs >= 30_000);
});
