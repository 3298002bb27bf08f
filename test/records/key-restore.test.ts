/** Keys after a procedure that takes the log back to an earlier state, on a simulated cluster. */
import t from 'tap';
import type { Keys } from '../../index.js';
import { backUp, recover, restore } from '../../testing/disaster-recovery.js';
import type { Dice } from '../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

const hourMs = 3_600_000;

/** Versions follow the time of the log, so the outage must be longer than the difference between the clocks. */
const outageMs = 10_000;

/** Saves the state of the node, and returns the procedure that goes back to it once all nodes have crashed. */
type Save = (jobs: JobCluster, id: string) => Promise<() => Promise<void>>;

const procedures: Record<string, Save> = {
  async 'the restore of a backup'({ cluster }, id) {
    const backup = await backUp(cluster, cluster.node(id));
    return () => restore(cluster, cluster.node(id), backup);
  },
  async 'the recovery of a node that fell behind'(jobs, id) {
    jobs.crash(id);
    return () => recover(jobs.cluster, jobs.cluster.node(id));
  },
};

/** Returns the versions of the writes. */
async function writeAtRandom(keys: Keys, { below, pick }: Dice): Promise<number[]> {
  const versions: number[] = [];
  for (let round = 0; round < 8; round += 1) {
    const writes = Array.from({ length: 1 + below(12) }, async () => {
      const options = pick([{}, { ttlMs: hourMs }]);
      const value = pick([{ round }, 'é'.repeat(below(5000)), Buffer.alloc(below(5000), round)]);
      if (below(6) === 0) await keys.delete(`value/${below(20)}`);
      else if (below(3) === 0)
        versions.push((await keys.increment(`count/${below(5)}`, options)).version);
      else versions.push((await keys.set(`value/${below(20)}`, value, options)).version);
    });
    await Promise.all(writes);
  }
  return versions;
}

async function entriesOf(keys: Keys): Promise<object[]> {
  const entries: object[] = [];
  for await (const { ttlMs, ...entry } of keys.list())
    entries.push({ ...entry, expires: ttlMs !== undefined });
  return entries;
}

for (const [name, save] of Object.entries(procedures)) {
  for (const seed of seeds(2, 20)) {
    t.test(`seed ${seed}: after ${name}, keys are whole and versions are new`, async (t) => {
      const dice = diceOf(seededRandom(seed));
      const jobs = await JobCluster.start(seed);
      const { cluster, ids } = jobs;
      const id = dice.pick(ids);
      const { keys } = jobs.on(dice.pick(ids.filter((each) => each !== id)));
      const versions = await jobs.run(writeAtRandom(keys, dice));
      if (seed % 2 === 0) await jobs.run(jobs.snapshot(id));
      versions.push(...(await jobs.run(writeAtRandom(keys, dice))));
      const { version: savedVersion } = await jobs.run(keys.set('document', 'saved'));
      const saved = await jobs.run(entriesOf(keys));
      await jobs.run(keys.set('short-lived', 1, { ttlMs: outageMs / 2 }));
      await cluster.settled();
      const goBack = await save(jobs, id);

      const { version: lostVersion } = await jobs.run(keys.set('document', 'lost'));
      versions.push(...(await jobs.run(writeAtRandom(keys, dice))));
      for (const node of cluster.nodes) if (node.isRunning) jobs.crash(node.id, seed);
      await cluster.clock.pass(outageMs);
      await goBack();
      await jobs.run(jobs.restart(id, { isAlone: true, losesStore: dice.below(2) === 0 }));

      const restored = jobs.on(id).keys;
      t.strictSame(await jobs.run(entriesOf(restored)), saved, 'only the short-lived key is gone');
      const { version } = await jobs.run(restored.set('document', 'new', { expect: savedVersion }));
      const later = [version, ...(await jobs.run(writeAtRandom(restored, dice)))];
      t.ok(
        Math.min(...later) > Math.max(lostVersion, ...versions),
        'versions exceed the lost ones',
      );
      const stale = restored.set('document', 'stale', { expect: lostVersion });
      await t.rejects(jobs.run(stale), { code: 'CONDITION_FAILED' });
      t.same(jobs.errors, []);
    });
  }
}
