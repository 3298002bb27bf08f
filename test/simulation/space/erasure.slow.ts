/** Erasures on a simulated cluster: beside traffic, through crashes, and when something holds the log. */
import t from 'tap';
import { Erasure } from '../../../cli/commands/erase/erasure.js';
import { Scope } from '../../../common/call-scope.js';
import { Machine } from '../../../index.js';
import { ageMsMin } from '../../../records/service/record-erasure.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { add } from '../../machine/machine-fixture.js';
import { JobCluster, queue } from '../../records/job-cluster.js';
import { contentOf } from '../../records/store-invariants.js';
import { firstSeed, seeds } from '../../support/seeds.js';

const secret = 'ada@example.com';
const start = (seed: number) => JobCluster.start(seed, { segmentBytesMax: 65_536 });

function erase({ admin, cluster }: JobCluster): Promise<unknown> {
  const scope = new Scope(cluster.clock, 'the erasure', { timeoutMs: 300_000 });
  return new Erasure(admin, scope.signal).run().finally(() => scope.end());
}

/** The files and the states that have the secret. */
function copiesIn(jobs: JobCluster): string[] {
  return jobs.cluster.nodes.flatMap(({ id, disk }) => {
    const store = jobs.storeOf(id);
    const hasSecret = store !== undefined && JSON.stringify(contentOf(store)).includes(secret);
    const files = disk.files().filter(({ path }) => disk.contentOf(path).includes(secret));
    return [...(hasSecret ? [id] : []), ...files.map(({ path }) => `${id} ${path}`)];
  });
}

async function deleteSecrets(jobs: JobCluster): Promise<void> {
  const process = jobs.outside();
  await process.keys.set(secret, secret);
  await process.keys.set(`expiring/${secret}`, 1, { ttlMs: 1 });
  const large = secret.repeat(200);
  await process.add({ id: 'reused', name: secret }, { id: 'live' });
  await process.claim(large.slice(0, 100), 60_000);
  const ending = { state: 'completed', returnValue: large, keep: { count: 0 } } as const;
  const held = { queue, id: 'reused', token: large.slice(0, 100), nowMs: process.clock.wallMs() };
  await process.write('finish', { ...held, ...ending });
  await process.add({ id: 'reused' });
  await process.keys.delete(secret);
  // This session keeps the ID as the outcome of its last batch.
  await jobs.outside().add({ id: secret, delay: 60_000 });
  await process.write('remove', { queue, id: secret });
}

for (const seed of seeds(6, 60)) {
  t.test(`seed ${seed}: success means that no node has a copy`, async (t) => {
    const jobs = await start(seed);
    const { below, pick } = diceOf(seededRandom(seed));
    const scenario = async (): Promise<void> => {
      const writer = jobs.outside();
      for (let at = 0; at < 20; at += 1) await writer.keys.set(`filler/${at}`, 'x'.repeat(20_000));
      await deleteSecrets(jobs);
      t.ok(copiesIn(jobs).length >= 3);
      let [isErasing, count] = [true, 0];
      const traffic = async (): Promise<void> => {
        for (; isErasing; await writer.sleep(100))
          count = (await writer.keys.increment('count')).value;
      };
      const crash = async (id: string): Promise<void> => {
        await jobs.cluster.sleep(ageMsMin - 300 + below(700));
        jobs.crash(id, seed);
        await jobs.cluster.sleep(below(3000));
        await jobs.restart(id);
      };
      const others = Promise.all([traffic(), seed % 2 === 0 && crash(pick(jobs.ids))]);
      await erase(jobs);
      t.same(copiesIn(jobs), []);
      isErasing = false;
      await others;
      t.equal((await writer.keys.get('count'))?.value, count);
      const page = await writer.read('readEvents', { queue, after: { timeMs: 0, number: 0 } });
      t.same(
        'events' in page && page.events.map(({ event }) => `${event[0]} ${event[2]}`),
        ['added live', 'waiting live', 'added reused', 'waiting reused'],
        'live jobs keep their events',
      );
      await jobs.checkReplicas();
    };
    await jobs.run(scenario());
  });
}

t.test('a closed machine and a consumer are named, and hold nothing once resolved', async (t) => {
  const jobs = await start(firstSeed);
  const scenario = async (): Promise<void> => {
    const options = { name: 'counter', apply: add };
    const machine = await Machine.open(jobs.admin, options);
    await machine.submit('5');
    await machine.close();
    const audit = jobs.admin.log('_machines').cursor('audit');
    await audit.save(0);
    await deleteSecrets(jobs);
    const failure = await erase(jobs).catch((error: unknown) => error);
    t.match(failure, { code: 'CONDITION_FAILED', message: /cursor "audit" at offset 0 holds/ });
    t.match(failure, { message: /state machine counter of log _machines has not begun/ });
    await audit.remove();
    await using running = await Machine.open(jobs.admin, options);
    await erase(jobs);
    t.same(copiesIn(jobs), []);
    t.equal(await running.submit('1'), 6);
  };
  await jobs.run(scenario());
});

t.test('what a reset or salvage has set aside is named', async (t) => {
  const jobs = await start(firstSeed);
  const scenario = async (): Promise<void> => {
    await deleteSecrets(jobs);
    const { disk } = jobs.cluster.node('n3');
    for (const path of ['/data/set-aside-1', '/data/logs/_previous-0123456789abcdef']) {
      await disk.makeDirectory(path);
      await t.rejects(erase(jobs), {
        message: new RegExp(`${path} has data that a .*; delete it`),
      });
      await disk.removeTree(path);
    }
    await t.resolves(erase(jobs));
  };
  await jobs.run(scenario());
});

t.test('a node whose disk hangs is named', async (t) => {
  const jobs = await start(firstSeed);
  const scenario = async (): Promise<void> => {
    await deleteSecrets(jobs);
    jobs.cluster.node('n3').disk.stallWrites();
    await t.rejects(erase(jobs), { message: /deleted data remains: node n3/ });
  };
  await jobs.run(scenario());
});

t.test('full disks are named, without advice to destroy a running node', async (t) => {
  const jobs = await start(firstSeed);
  const scenario = async (): Promise<void> => {
    await deleteSecrets(jobs);
    for (const { disk } of jobs.cluster.nodes) disk.full = true;
    const failure = String(await erase(jobs).catch((error: unknown) => error));
    t.match(failure, /disk/);
    t.notMatch(failure, /is down|destroy/);
  };
  await jobs.run(scenario());
});
