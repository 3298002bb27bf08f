/** Jobs and locks on simulated clusters: under faults, while idle, and through weeks of churn. */
import assert from 'node:assert/strict';
import t from 'tap';
import { sessionMs } from '../../../records/machine.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { firstSeed, seeds } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { FaultRun } from '../../records/fault-run.js';
import type { JobProcess } from '../../records/job-cluster.js';
import { JobCluster, queue } from '../../records/job-cluster.js';
import { keysOf } from '../../records/store-invariants.js';
import { machineLog, machineStatus } from '../../support/machine-log.js';

const [minuteMs, dayMs] = [60_000, 86_400_000];
const KiB = 2 ** 10;

/** Heartbeats are most of the work of an idle simulation. */
const slowHeartbeats = { electionTimeoutMs: 10_000 };

t.test('under faults, jobs are completed once and locks are exclusive', async (t) => {
  for (const seed of seeds(1, 2)) {
    const counts = await FaultRun.run(seed);
    t.ok(counts.completed > 0 && counts.grants > 0, `seed ${seed}: ${JSON.stringify(counts)}`);
  }
});

t.test('waiting workers and stalled checks write nothing for over an hour', async (t) => {
  const jobs = await JobCluster.start(firstSeed, slowHeartbeats);
  const pass = async (minutes: number) => {
    for (let count = 0; count < minutes; count += 1) await jobs.cluster.clock.pass(minuteMs);
  };
  const completed: string[] = [];
  const work = async (process: JobProcess) => {
    for (;;) {
      const id = await process.claim('token', 30_000);
      if (id === undefined) await process.awaitJob();
      else completed.push(await process.complete(id, 'token').then(() => id));
    }
  };
  const checkStalled = async (process: JobProcess) => {
    for (; ; await process.sleep(30_000))
      await process.read('recoverStalled', { queue, stallsMax: 1 });
  };
  for (const process of [jobs.on('n1'), jobs.outside()]) {
    void Promise.all([work(process), checkStalled(process), process.jobs.presence.set({}, 'w')]);
    await jobs.run(process.locks.request('a', () => process.add({})));
  }
  await pass(sessionMs / minuteMs + 5);
  const end = await jobs.run(machineLog(jobs.admin).end());
  await pass(sized(65, 120));
  t.same(await jobs.run(machineLog(jobs.admin).end()), end);
  await jobs.run(jobs.outside().add({}));
  await jobs.cluster.clock.pass(1000);
  t.same(completed.toSorted(), ['1', '2', '3']);
});

/** Each step is a new process, with new sessions. Returns the bytes of data that were added. */
async function liveThroughDay(jobs: JobCluster, { below }: Dice, day: number): Promise<number> {
  const data = 'x'.repeat(20 * KiB);
  for (let step = 0; step < 3; step += 1) {
    const process = jobs.outside();
    const id = `flow ${day} ${step}`;
    const deduplication = { id, ttl: 1 + below(2 * dayMs) };
    const child = { data, parent: { queue, id } };
    await process.add({ id, hasChildren: true }, child, child, { data, deduplication });
    for (let claimed; (claimed = await process.claim('token', 30_000)) !== undefined;) {
      await process.write('addLog', { queue, id: claimed, row: 'started' });
      await process.complete(claimed, 'token', { count: 5 });
    }
    await process.write('trimEvents', { queue, keep: 10 });
    // The process dies while it holds this lock.
    await new Promise(
      (resolve) => void process.locks.request(id, () => new Promise(() => resolve(null))),
    );
    jobs.kill(process);
  }
  return 9 * data.length;
}

for (const hasStreams of sized([true], [false, true])) {
  const shared = hasStreams ? ', in a log shared with streams' : '';
  t.test(`keys and the log follow the live jobs of relayed clients${shared}`, async (t) => {
    const dice = diceOf(seededRandom(firstSeed));
    const jobs = await JobCluster.start(firstSeed);
    const { cluster, ids } = jobs;
    const streams = hasStreams ? await jobs.run(jobs.openStreams('n1')) : undefined;
    const logBytes = async () => {
      const statuses = await Promise.all(cluster.nodes.map(machineStatus));
      return Math.max(...statuses.map(({ firstOffset, endOffset }) => endOffset - firstOffset));
    };
    let [writtenBytes, keysMax, bytesMax] = [0, 0, 0];
    for (let day = 0; day < 28; day += 1) {
      writtenBytes += await jobs.run(liveThroughDay(jobs, dice, day));
      if (streams !== undefined) {
        await jobs.run(streams.create('day'));
        await jobs.run(streams.append('day', Buffer.alloc(100 * KiB)));
        await jobs.run(streams.delete('day'));
      }
      await cluster.clock.pass(3000);
      keysMax = Math.max(keysMax, ...ids.map((id) => jobs.storeOf(id)?.size ?? 0));
      bytesMax = Math.max(bytesMax, await logBytes());
      if (day % 7 === 6) {
        const id = dice.pick(['n2', 'n3']);
        jobs.crash(id, day);
        await jobs.run(jobs.restart(id, { losesStore: dice.below(2) === 0 }));
        // The time of a day must not pass as an outage.
        await cluster.clock.pass(8000);
      }
      jobs.jump(dayMs);
      await cluster.clock.pass(2000);
    }
    t.ok(keysMax < 120, `at most ${keysMax} keys`);
    t.ok(bytesMax < 2048 * KiB, `at most ${bytesMax} bytes, of ${writtenBytes}`);

    const last = jobs.outside();
    await jobs.run(last.write('pause', { queue, isPaused: true }));
    assert.ok((await jobs.run(last.write('obliterate', { queue }))).isDone);
    for (let half = 0; half < 2; half += 1) await cluster.clock.pass(sessionMs / 2 + minuteMs);
    t.same(
      ids.map((id) => jobs.storeOf(id)).map((store) => store && keysOf(store)),
      ids.map(() => ['root']),
      'every node has found the store, which is empty',
    );
    const leftBytes = await logBytes();
    t.ok(leftBytes < 256 * KiB, `${leftBytes} bytes of log remain`);
    await jobs.run(jobs.checkReplicas());
  });
}
