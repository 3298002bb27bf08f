/** Which node a process without a replica sends its writes to. */
import t from 'tap';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

async function start() {
  const jobs = await JobCluster.start(firstSeed);
  const process = jobs.outside();
  let target: string | undefined;
  for (const { id, service } of jobs.cluster.nodes) {
    const relay = service.relay.bind(service);
    Object.assign(service, {
      relay: (...call: Parameters<typeof relay>) => ((target = id), relay(...call)),
    });
  }
  /** Adds a job every second, and returns the node that received the last. */
  const addFor = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      await jobs.run(process.add({}));
      await jobs.cluster.clock.pass(1000);
    }
    return target;
  };
  return { jobs, process, addFor, leader: await jobs.cluster.leader() };
}

t.test('writes follow the leader', async (t) => {
  const { jobs, addFor, leader } = await start();
  t.equal(await addFor(7), leader.id);
  for (const { id } of jobs.cluster.others(leader)) {
    await jobs.run(jobs.admin.transfer(id));
    t.equal(await addFor(7), id);
  }
});

t.test('a leader that the process cannot reach is tried once', async (t) => {
  const { jobs, process, addFor, leader } = await start();
  await addFor(7);
  jobs.cluster.clients.cut(process.name, leader.address);
  t.not(await addFor(1), leader.id);
  const startMs = jobs.nowMs;
  await addFor(60);
  t.ok(jobs.nowMs - startMs < 64_000, 'no later write waits for it');
});
