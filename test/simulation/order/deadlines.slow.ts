/** A call has one deadline, and a pause of its own process does not count against it. */
import t from 'tap';
import { Streams } from '../../../index.js';
import type { Application } from '../../embed/directory/simulated-directory.js';
import { SimulatedDirectory } from '../../embed/directory/simulated-directory.js';
import { firstSeed } from '../../support/seeds.js';
import { JobCluster } from '../../records/job-cluster.js';
import { codeOf, text, textOf } from '../../streams/simulated-streams.js';

type Calls = Pick<Application, 'streams'> & { readonly jobs: Pick<Application['jobs'], 'keys'> };

/** Each kind of call, also behind others. */
function callsOf({ streams, jobs: { keys } }: Calls): Promise<unknown>[] {
  return [
    keys.set('k', 1),
    keys.get('k'),
    keys.set('k', 2, { expect: null }).catch(unlessMismatch),
    keys.get('k'),
    keys.get('other'),
    keys.delete('k'),
    ...Array.from({ length: 300 }, () => streams.append('s', 'x')),
    streams.inspect('s'),
    streams.append('s', 'y'),
  ];
}

function unlessMismatch(error: Error & { readonly code: string }): void {
  if (error.code !== 'CONDITION_FAILED') throw error;
}

/** The distinct codes, and the seconds until the last call has settled. */
async function outcomeOf(app: Calls, nowMs: () => number): Promise<[string[], number]> {
  const startMs = nowMs();
  const codes = await Promise.all(callsOf(app).map(codeOf));
  return [[...new Set(codes)], (nowMs() - startMs) / 1000];
}

for (const delayMs of [0, 10_000, 40_000])
  t.test(`calls ${delayMs} ms after the owner was suspended fail within 31 s`, async (t) => {
    const world = await SimulatedDirectory.start(firstSeed, 1);
    const test = async () => {
      const [owner, used, unused] = [await world.open(), await world.open(), await world.open()];
      await used.streams.create('s', text);
      await used.jobs.keys.set('k', 0);
      owner.process.stop(600_000);
      await world.cluster.sleep(delayMs);
      return Promise.all([used, unused].map((app) => outcomeOf(app, () => world.nowMs)));
    };
    for (const [codes, seconds] of await world.cluster.clock.run(test())) {
      t.same(codes, ['UNAVAILABLE']);
      t.ok(seconds > 28 && seconds <= 31.1, `${seconds} s`);
    }
  });

t.test('the calls of an owner whose disk hangs fail within 31 s, and work afterward', async (t) => {
  const world = await SimulatedDirectory.start(firstSeed, 1);
  const test = async () => {
    const owner = await world.open();
    await owner.streams.create('s', text);
    await owner.jobs.keys.set('k', 0);
    await world.cluster.sleep(60_000);
    t.same(world.warnings, [], 'an idle node is not taken for a blocked one');
    owner.process.blockWorker(100_000);
    for (const round of [1, 2]) {
      const [codes, seconds] = await outcomeOf(owner, () => world.nowMs);
      t.same(codes, ['UNAVAILABLE']);
      t.ok(seconds > 28 && seconds <= 31.1, `round ${round}: ${seconds} s`);
    }
    t.match(world.warnings, [/does not respond; check the disk/]);
    await world.cluster.sleep(30_000);
    await Promise.all([owner.jobs.keys.set('k', 'last'), owner.streams.append('s', 'z')]);
    await world.cluster.sleep(5000);
    t.equal(
      (await owner.jobs.keys.get('k'))?.value,
      'last',
      'no failed write overtakes a later one',
    );
    t.match(await textOf(owner.streams.read('s')), /^x*z$/);
    t.ok(owner.process.isOwner);
  };
  await world.cluster.clock.run(test());
});

t.test('calls to a cluster whose nodes have stopped responding fail within 31 s', async (t) => {
  const cluster = await JobCluster.start(firstSeed);
  const test = async () => {
    await Promise.all(cluster.ids.map((id) => cluster.openStreams(id)));
    const streams = await Streams.open(cluster.cluster.client('app'), { replica: false });
    const app = { streams, jobs: cluster.outside() };
    await Promise.all([streams.create('s', text), app.jobs.keys.set('k', 0)]);
    for (const node of cluster.cluster.nodes) node.pause(600_000);
    return outcomeOf(app, () => cluster.nowMs);
  };
  const [codes, seconds] = await cluster.run(test());
  t.same(codes, ['UNAVAILABLE']);
  t.ok(seconds > 28 && seconds <= 31.1, `${seconds} s`);
});

for (const who of ['the owner', 'a process whose owner dies meanwhile'])
  t.test(`the calls of ${who} continue after it was suspended for 2 minutes`, async (t) => {
    const world = await SimulatedDirectory.start(firstSeed, 1);
    const test = async () => {
      const owner = await world.open();
      const app = who === 'the owner' ? owner : await world.open();
      await app.streams.create('s', text);
      await app.jobs.keys.set('k', 0);
      const calls = [...callsOf(app), app.client.append('entry')];
      await world.cluster.sleep(0.5);
      app.process.stop(120_000);
      if (app !== owner) owner.process.kill();
      await Promise.all(calls);
      return textOf(app.streams.read('s'));
    };
    t.equal(await world.cluster.clock.run(test()), `${'x'.repeat(300)}y`);
  });
