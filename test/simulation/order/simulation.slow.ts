/** Calls that are not awaited keep their order through takeovers, elections and the failure of nodes. */
import t from 'tap';
import { Streams } from '../../../index.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { Application } from '../../embed/directory/simulated-directory.js';
import { SimulatedDirectory } from '../../embed/directory/simulated-directory.js';
import { seeds } from '../../support/seeds.js';
import { JobCluster, JobProcess } from '../../records/job-cluster.js';
import { OrderedCalls } from './ordered-calls.js';

const faults = 6;

/** Keeps every process calling, so that a fault finds calls unsent, in the log, and applied but unanswered. */
async function load(all: () => OrderedCalls[], sleep: (ms: number) => Promise<void>, ms: number) {
  for (let spentMs = 0, step = 0; spentMs < ms; step += 1) {
    for (const calls of all()) if (calls.backlog < 400) calls.step();
    const pauseMs = Math.min(0.4 * 1.3 ** step, 120);
    await sleep(pauseMs);
    spentMs += pauseMs;
  }
}

async function inDirectory(world: SimulatedDirectory, seed: number): Promise<OrderedCalls[]> {
  const { below } = diceOf(seededRandom(seed));
  const sleep = (ms: number) => world.cluster.sleep(ms);
  const running = new Map<Application, OrderedCalls>();
  const all = () => [...running.values()];
  let release = 0;
  const start = async () => {
    const app = await world.open({}, `1.${release}.0`);
    const { pid } = app.process;
    running.set(app, new OrderedCalls(app.jobs.keys, app.streams, `p${pid}`, 100 * seed + pid));
  };
  for (let count = 0; count < 3; count += 1) await start();
  for (let fault = 0; fault < faults; fault += 1) {
    await Promise.all(all().map((calls) => calls.finish()));
    await load(all, sleep, 2 + below(20));
    const owner = [...running.keys()].find(({ process }) => process.isOwner);
    if (owner === undefined) throw new Error('the directory has no owner');
    const kind = (seed + fault) % 3;
    // In the first case, the owner yields to the later release, and its own calls continue.
    if (kind === 0) release += 1;
    else running.delete(owner);
    if (kind === 1) void owner.close();
    if (kind === 2) owner.process.kill();
    const started = start();
    // A process that is blocked learns of the handover late.
    if (kind !== 2) [...running.keys()][below(2)]?.process.clock.pause(below(3) * 600);
    await Promise.all([started, load(all, sleep, 1500)]);
  }
  await Promise.all(all().map((calls) => calls.finish()));
  return all();
}

async function inCluster(jobs: JobCluster, seed: number): Promise<OrderedCalls[]> {
  const { cluster } = jobs;
  const { below, pick } = diceOf(seededRandom(seed));
  const sleep = (ms: number) => cluster.sleep(ms);
  const [gateway] = await Promise.all(jobs.ids.map((id) => jobs.openStreams(id)));
  const all: OrderedCalls[] = [];
  for (const name of ['a', 'b']) {
    const clock = new ProcessClock(cluster.clock, 0);
    const client = cluster.client(name, clock);
    const streams = await Streams.open(client, { replica: false });
    // The process learns the routes now, so its first appends to a shard are misdirected.
    await streams.create(`first/${name}`);
    const { keys } = new JobProcess(name, clock, client);
    all.push(new OrderedCalls(keys, streams, name, 100 * seed + all.length, ['plain/', 'shard/']));
  }
  await gateway?.shard('shard/', { logs: 1 });
  for (let fault = 0; fault < faults / 2; fault += 1) {
    await load(() => all, sleep, 20 + below(40));
    const id = below(2) === 0 ? (await cluster.leader()).id : pick(jobs.ids);
    const crashes = below(3) > 0;
    if (crashes) jobs.crash(id, seed);
    else cluster.node(id).pause(14_000);
    await load(() => all, sleep, 1500);
    await Promise.all(all.map((calls) => calls.finish()));
    if (crashes) await jobs.restart(id).then(() => jobs.openStreams(id));
    await sleep(15_000);
  }
  return all;
}

for (const seed of seeds(2, 30)) {
  t.test(`seed ${seed}: the processes of a data directory`, async (t) => {
    const world = await SimulatedDirectory.start(seed, seed % 2 === 0 ? 3 : 1);
    const all = await world.cluster.clock.run(inDirectory(world, seed));
    t.strictSame([...all.flatMap(({ violations }) => violations), ...world.errors], []);
    t.ok(world.owners.length > faults && all.some(({ checked }) => checked > 200));
  });

  t.test(`seed ${seed}: the clients of a cluster`, async (t) => {
    const jobs = await JobCluster.start(seed);
    const all = await jobs.run(inCluster(jobs, seed));
    t.strictSame([...all.flatMap(({ violations }) => violations), ...jobs.errors], []);
    t.ok(all.every(({ checked }) => checked > 200));
  });
}
