/** Reads of keys while no command can be written. */
import t from 'tap';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

async function setRoom({ cluster }: JobCluster, roomBytes: number): Promise<void> {
  for (const { disk } of cluster.nodes) disk.roomBytes = roomBytes;
  await cluster.clock.pass(3000);
}

/** The keys that a `get` of each and a `list` find in one turn, without waiting for a timeout. */
async function found(jobs: JobCluster, id: string): Promise<string[][]> {
  const { keys } = jobs.on(id);
  const listed = async (): Promise<string[]> => {
    const names: string[] = [];
    for await (const { key } of keys.list()) names.push(key);
    return names;
  };
  const got = async (): Promise<string[]> => {
    const names = ['brief', 'lasting'];
    const values = await Promise.all(names.map((name) => keys.get(name)));
    return names.filter((_, i) => values[i] !== undefined);
  };
  const late = jobs.cluster.sleep(2000).then(() => [['too late']]);
  return jobs.run(Promise.race([Promise.all([got(), listed()]), late]));
}

const onlyLasting = [['lasting'], ['lasting']];

async function fullCluster(): Promise<JobCluster> {
  const jobs = await JobCluster.start(firstSeed);
  const { keys } = jobs.on('n1');
  await jobs.run(keys.set('lasting', 1));
  await jobs.run(keys.set('brief', 1, { ttlMs: 10_000 }));
  await jobs.cluster.clock.pass(2000);
  await setRoom(jobs, 0);
  return jobs;
}

t.test('an expired key is absent, and the others are found', async (t) => {
  const jobs = await fullCluster();
  await jobs.cluster.clock.pass(10_000);
  for (const id of jobs.ids) t.same(await found(jobs, id), onlyLasting, id);
  await jobs.cluster.clock.pass(60_000);
  t.same(await found(jobs, 'n1'), onlyLasting, 'also after its command has timed out');
});

t.test('a replica answers its first read after a restart', async (t) => {
  const jobs = await fullCluster();
  const leader = (await jobs.cluster.leader()).id;
  const id = jobs.ids.find((each) => each !== leader) ?? '';
  jobs.crash(id);
  await jobs.cluster.clock.pass(10_000);
  await jobs.run(jobs.restart(id));
  await jobs.cluster.clock.pass(3000);
  t.same(await found(jobs, id), onlyLasting);
});

t.test('the time of the log decides again when there is space', async (t) => {
  const jobs = await fullCluster();
  const leader = (await jobs.cluster.leader()).id;
  const id = jobs.ids.find((each) => each !== leader) ?? '';
  jobs.crash(id);
  await jobs.cluster.clock.pass(10_000);
  await jobs.run(jobs.restart(id, { skewMs: -60_000 }));
  await jobs.cluster.clock.pass(3000);
  t.same((await found(jobs, id))[0], ['brief', 'lasting'], 'a slow clock hides the expiry');
  await setRoom(jobs, 2 ** 30);
  t.same(await found(jobs, id), onlyLasting);
});
