/** Processes of one data directory increment keys while its owners close and are killed, in virtual time. */
import t from 'tap';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import type { Application } from '../../embed/directory/simulated-directory.js';
import { SimulatedDirectory } from '../../embed/directory/simulated-directory.js';

const takeovers = 10;

/** Each process increments a key of its own and the shared one, in one command. */
interface Counter {
  readonly app: Application;
  readonly key: string;
  sent: number;
  acknowledged: number;
  isRunning: boolean;
}

async function simulate(world: SimulatedDirectory, seed: number) {
  const { below } = diceOf(seededRandom(seed));
  const counters: Counter[] = [];
  const totals: number[] = [];
  const failures: string[] = [];
  const running = () => counters.filter(({ isRunning }) => isRunning);
  const increment = async (counter: Counter) => {
    const { keys } = counter.app.jobs;
    const expected = (counter.sent += 1);
    try {
      const [own, total] = await Promise.all([
        keys.increment(counter.key),
        keys.increment('total'),
      ]);
      if (own.value !== expected)
        failures.push(`increment ${expected} of ${counter.key} returned ${own.value}`);
      counter.acknowledged += 1;
      totals.push(total.value);
    } catch (error) {
      if (counter.isRunning) failures.push(String(error));
    }
  };
  const start = async () => {
    const app = await world.open();
    counters.push({
      app,
      key: `process/${app.process.pid}`,
      sent: 0,
      acknowledged: 0,
      isRunning: true,
    });
  };
  for (let count = 0; count < 3; count += 1) await start();
  for (let count = 0; count < takeovers; count += 1) {
    await Promise.all(running().map(increment));
    const owner = running().find(({ app }) => app.process.isOwner);
    if (owner === undefined) throw new Error('the directory has no owner');
    // The increments overlap, so the fault finds them unsent, in the log, and applied but unanswered.
    const calls: Promise<void>[] = [];
    for (let step = 5 + below(30); step > 0; step -= 1) {
      void increment(owner);
      for (const other of running()) if (other !== owner) calls.push(increment(other));
      await world.cluster.sleep(below(20) / 10);
    }
    owner.isRunning = false;
    if (below(4) === 0) await owner.app.close();
    else owner.app.process.kill();
    await Promise.all([...calls, start()]);
  }
  const { keys } = (await world.open()).jobs;
  const valueOf = async (key: string) => (await keys.get<number>(key))?.value ?? 0;
  const stored = await Promise.all(
    counters.map(async ({ key, sent, acknowledged }) => ({
      key,
      sent,
      acknowledged,
      value: await valueOf(key),
    })),
  );
  return { failures, totals, stored, total: await valueOf('total') };
}

for (const seed of seeds(2, 30)) {
  const size = seed % 2 === 0 ? 3 : 1;
  t.test(`seed ${seed}: increments count once in a directory of ${size} nodes`, async (t) => {
    const world = await SimulatedDirectory.start(seed, size);
    const { failures, totals, stored, total } = await world.cluster.clock.run(
      simulate(world, seed),
    );
    t.strictSame([...failures, ...world.errors], []);
    t.equal(world.owners.length, takeovers + 1);
    const wrong = stored.filter(
      ({ value, sent, acknowledged }) => value < acknowledged || value > sent,
    );
    t.strictSame(wrong, [], 'only the increments of an ended process are uncertain');
    t.equal(
      total,
      stored.reduce((sum, { value }) => sum + value, 0),
    );
    t.equal(new Set(totals).size, totals.length, `${totals.length} acknowledged totals differ`);
  });
}
