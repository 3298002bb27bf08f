/** Processes of one data directory start, exit, block, stop, yield and are killed at random, under load. */
import t from 'tap';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { queue } from '../../records/job-cluster.js';
import { all, json, messagesOf } from '../../streams/simulated-streams.js';
import type { Application } from '../../embed/directory/simulated-directory.js';
import { SimulatedDirectory } from '../../embed/directory/simulated-directory.js';

type Kind = 'stream' | 'log' | 'job';

class Run {
  readonly world: SimulatedDirectory;
  readonly running = new Set<Application>();
  readonly acknowledged: Record<Kind, string[]> = { stream: [], log: [], job: [] };
  readonly failures: string[] = [];
  /** What each process has read live. */
  readonly seen = new Map<Application, string[]>();
  readonly loads = new Map<Application, Promise<unknown>>();
  isLoaded = true;
  lastFence = 0;
  /** The minor release of new processes. */
  release = 0;
  #count = 0;

  constructor(world: SimulatedDirectory) {
    this.world = world;
  }

  async start(): Promise<void> {
    const app = await this.world.open({}, `1.${this.release}.0`);
    const { streams, client, jobs } = app;
    if (this.seen.size === 0) await streams.create('s', json);
    this.running.add(app);
    const seen: string[] = [];
    this.seen.set(app, seen);
    void this.#note(app, async () => {
      for await (const { messages } of streams.read<string>('s', { follow: true }))
        seen.push(...messages);
    });
    const loads = [
      this.#repeat(app, 'stream', 3, (value) => streams.append('s', [value])),
      this.#repeat(app, 'log', 1, (value) => client.append(value)),
      this.#repeat(app, 'job', 1, (name) => jobs.add({ name })),
      this.#repeat(app, undefined, 1, () =>
        jobs.locks.request('lock', ({ fence, signal }) => {
          if (fence <= this.lastFence && !signal.aborted) this.failures.push('a fence went back');
          this.lastFence = Math.max(this.lastFence, fence);
        }),
      ),
    ];
    this.loads.set(app, Promise.all(loads));
  }

  async #repeat(
    app: Application,
    kind: Kind | undefined,
    width: number,
    call: (value: string) => Promise<unknown>,
  ) {
    while (this.isLoaded && this.running.has(app)) {
      const calls = Array.from({ length: width }, () =>
        this.#note(app, async () => {
          const value = `v${(this.#count += 1)}`;
          await call(value);
          if (kind !== undefined) this.acknowledged[kind].push(value);
        }),
      );
      await Promise.all(calls);
      await app.jobs.sleep(this.world.cluster.random.fraction() * 600);
    }
  }

  async #note(app: Application, call: () => Promise<void>): Promise<void> {
    await call().catch(
      (error: unknown) => this.running.has(app) && this.failures.push(String(error)),
    );
  }
}

async function simulate(seed: number, size: number) {
  const world = await SimulatedDirectory.start(seed, size);
  const { cluster } = world;
  const { below, pick } = diceOf(seededRandom(seed));
  const run = new Run(world);
  const test = async () => {
    for (let count = 0; count < 3; count += 1) await run.start();
    for (let fault = 0; fault < 12; fault += 1) {
      await cluster.sleep(below(2) === 0 ? below(1500) : 1500);
      const apps = [...run.running];
      const app = (below(4) > 0 && apps.find(({ process }) => process.isOwner)) || pick(apps);
      // Most faults strike while a write is on its way.
      const { length } = run.acknowledged.stream;
      for (let step = 0; step < 500 && run.acknowledged.stream.length === length; step += 1)
        await cluster.sleep(2);
      const others = apps.filter((each) => each !== app);
      const burst = others.map(async (other, index) => {
        const value = `burst ${fault} ${index}`;
        await other.streams.append('s', [value]);
        run.acknowledged.stream.push(value);
      });
      for (const each of burst) each.catch((error: unknown) => run.failures.push(String(error)));
      await cluster.sleep(below(60) / 10);
      const kind = below(11);
      if (kind >= 8) {
        // The owner yields to the new release, also while its application is blocked.
        if (kind === 8) app.process.clock.pause(below(4000));
        run.release += 1;
        await run.start();
      } else if (kind === 0) app.process.clock.pause(below(4000));
      else if (kind === 1) app.process.stop(below(4000));
      else {
        run.running.delete(app);
        if (kind < 4) void app.close();
        else app.process.kill();
        await run.start();
      }
      await Promise.allSettled(burst);
    }
    run.isLoaded = false;
    await Promise.all([...run.running].flatMap((app) => run.loads.get(app) ?? []));
    await cluster.sleep(5000);
    const { streams, client, jobs } = pick([...run.running]);
    const names: string[] = [];
    for (let id = 1; ; id += 1) {
      const found = await jobs.read('job', { queue, id: String(id) });
      if (found === null) break;
      names.push(found.job.name);
    }
    const entries = (await all(client.read())).map(({ data }) => data.toString());
    return {
      stream: await messagesOf(streams.read<string>('s')),
      log: entries.filter((entry) => /^v\d+$/.test(entry)),
      job: names,
    };
  };
  return { run, stored: await cluster.clock.run(test()) };
}

for (const seed of seeds(2, 30)) {
  const size = seed % 2 === 0 ? 3 : 1;
  t.test(`seed ${seed}: the directory is one of ${size} nodes`, async (t) => {
    const { run, stored } = await simulate(seed, size);
    t.strictSame(run.failures, [], 'no call of a surviving process fails');
    t.strictSame(run.world.errors, [], 'there is one writer');
    for (const kind of ['stream', 'log', 'job'] as const) {
      const values = new Set(stored[kind]);
      t.equal(values.size, stored[kind].length, `${kind}: nothing is stored twice`);
      const lost = run.acknowledged[kind].filter((value) => !values.has(value));
      t.strictSame([lost, values.size > 10], [[], true], `${kind}: nothing is lost`);
    }
    for (const app of run.running)
      t.strictSame(run.seen.get(app), stored.stream, 'a live reader has everything');
  });
}
