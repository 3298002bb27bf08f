/** All waits of a process share one long poll. */
import t from 'tap';
import { callOf } from '../../records/service/record-client.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { firstSeed, seeds } from '../support/seeds.js';
import type { JobProcess } from './job-cluster.js';
import { JobCluster } from './job-cluster.js';

const never = new AbortController().signal;

function awaitJob(process: JobProcess, queue: string, signal = never) {
  return process.jobs.wait(callOf('awaitJob', { queue, knownDueMs: 0 }), queue, signal);
}

/** Returns the queues whose wait has ended so far. */
function awaitMany(process: JobProcess, count: number): string[] {
  const ended: string[] = [];
  for (let index = 0; index < count; index += 1)
    void awaitJob(process, `q${index}`).then(() => ended.push(`q${index}`));
  return ended;
}

/** `edit` sees the payload of each call that reads. */
function intercept(jobs: JobCluster, edit: (json: string) => string): void {
  for (const { service } of jobs.cluster.nodes) {
    const relay = service.relay.bind(service);
    const edited: typeof relay = (call, signal) =>
      relay(
        call.appends ? call : { ...call, payload: Buffer.from(edit(String(call.payload))) },
        signal,
      );
    Object.assign(service, { relay: edited });
  }
}

t.test('the cost of waiting does not depend on the number of waits', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { clock } = jobs.cluster;
  let requests: string[] = [];
  intercept(jobs, (json) => (requests.push(json), json));
  const ended = awaitMany(jobs.outside(), 2500);
  await clock.pass(10_000);
  requests = [];
  await clock.pass(60_000);
  t.ok(requests.length <= 13, `${requests.length} calls in a minute`);
  await jobs.run(jobs.on('n1').add({ queue: 'q2400' }));
  await clock.pass(100);
  t.same(ended, ['q2400']);
  t.ok(
    requests.every(({ length }) => length < 100),
    'none repeats a wait',
  );
});

t.test('no wait is lost or ends early when replies are lost and nodes fail', async (t) => {
  for (const seed of seeds(2, 20)) {
    const jobs = await JobCluster.start(seed);
    const { clock } = jobs.cluster;
    const random = seededRandom(seed);
    const [process, producer] = [jobs.outside(), jobs.outside()];
    jobs.losesReply = ({ right }) => right === 'read' && random.fraction() < 0.2;
    const ended = awaitMany(process, 40);
    const added: string[] = [];
    for (let index = 0; index < 30; index += 1) {
      const cancelled = new AbortController();
      const given = awaitJob(process, `q${index}`, cancelled.signal);
      await clock.pass(3000 * random.fraction());
      cancelled.abort();
      t.equal(await given, undefined);
      if (index % 10 === 3) process.clock.pause(20_000);
      if (index % 10 === 7) {
        const { id } = await jobs.cluster.leader();
        jobs.crash(id);
        await jobs.run(jobs.restart(id));
      }
      added.push(`q${index}`);
      await jobs.run(producer.add({ queue: `q${index}` }));
    }
    await clock.pass(40_000);
    t.same(ended.toSorted(), added.toSorted(), `seed ${seed}`);
  }
});

t.test('waits fail after 30 seconds without a quorum', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const waiting = awaitJob(jobs.outside(), 'q');
  await jobs.cluster.clock.pass(1000);
  for (const id of jobs.ids) jobs.crash(id);
  await t.rejects(jobs.run(waiting), { code: 'UNAVAILABLE', outcome: 'none' });
});

t.test('waits leave a frozen node with the first write of their process', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const { clock } = jobs.cluster;
  const process = jobs.outside();
  await jobs.run(process.add({}));
  await clock.pass(6000);
  await jobs.run(process.add({}));
  const ended = awaitMany(process, 1);
  await clock.pass(100);
  (await jobs.cluster.leader()).pause(15_000);
  await jobs.run(process.add({ queue: 'q0' }));
  await clock.pass(1000);
  t.same(ended, ['q0']);
});
