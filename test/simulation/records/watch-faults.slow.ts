/** Watches and updates of keys while nodes crash, fall behind and lose their stores, and replies are lost. */
import assert from 'node:assert/strict';
import t from 'tap';
import { LogLogError } from '../../../index.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import type { JobProcess } from '../../records/job-cluster.js';
import { JobCluster } from '../../records/job-cluster.js';
import { Watcher } from '../../records/watcher.js';

const prefixes = ['', 'a/', 'a/1', 'b/'];
const counter = 'a/permanent';

class WatchRun {
  readonly watchers: Watcher[] = [];
  /** The values that updates of the counter have returned, and the number whose outcome is unknown. */
  readonly counted: number[] = [];
  unknown = 0;
  isOver = false;
  readonly #jobs: JobCluster;
  readonly #dice: Dice;

  constructor(jobs: JobCluster, dice: Dice) {
    this.#jobs = jobs;
    this.#dice = dice;
  }

  watch(process: JobProcess): void {
    const { below, pick } = this.#dice;
    for (const pauseMsMax of [0, 400]) {
      const watcher = new Watcher(process, pick(prefixes));
      watcher.pause = () =>
        pauseMsMax > 0 && !this.isOver ? process.sleep(below(pauseMsMax)) : undefined;
      this.watchers.push(watcher);
    }
  }

  async write(process: JobProcess): Promise<void> {
    const { below, pick } = this.#dice;
    const { keys } = process;
    const count = async () => {
      this.unknown += 1;
      this.counted.push(await keys.update<number>(counter, (value = 0) => value + 1));
      this.unknown -= 1;
    };
    while (!this.isOver) {
      await process.sleep(below(300));
      const key = `${pick(['a', 'b'])}/${below(4)}`;
      const call = pick<() => Promise<unknown>>([
        () => keys.set(key, below(1000)),
        () => keys.set(key, below(1000), { ttlMs: 1 + below(2000) }),
        () => keys.delete(key),
        () => Promise.all([count(), count()]),
      ]);
      await call().catch((error: unknown) => {
        if (!(error instanceof LogLogError) || error.code !== 'UNAVAILABLE') throw error;
      });
    }
  }

  faults(): ((leader: string) => Promise<unknown>)[] {
    const jobs = this.#jobs;
    const { cluster, ids } = jobs;
    const { below, pick } = this.#dice;
    const othersThan = (id: string) => ids.filter((each) => each !== id);
    const crash = async (victims: readonly string[]) => {
      for (const id of victims) jobs.crash(id, below(1000));
      await cluster.sleep(below(3000));
      const restarts = victims.map(async (id) => {
        await jobs.restart(id, { skewMs: below(6000) - 3000, losesStore: below(3) === 0 });
        this.watch(jobs.on(id));
      });
      await Promise.all(restarts);
    };
    const isolate = async (id: string) => {
      cluster.peers.isolate(id, othersThan(id));
      await cluster.sleep(2000 + below(10_000));
      cluster.peers.heal();
    };
    return [
      (leader) => crash([leader]),
      () => crash(ids),
      isolate,
      (leader) => isolate(pick(othersThan(leader))),
      async (leader) => cluster.node(leader).pause(2000 + below(6000)),
      async () => jobs.corrupt(pick(ids)),
    ];
  }
}

for (const seed of seeds(2, 100))
  t.test(`seed ${seed}: watches never go back and reach the latest state`, async (t) => {
    const dice = diceOf(seededRandom(seed));
    const jobs = await JobCluster.start(seed);
    const run = new WatchRun(jobs, dice);
    const outside = [jobs.outside(), jobs.outside(), jobs.outside()];
    for (const process of [...jobs.ids.map((id) => jobs.on(id)), ...outside]) run.watch(process);
    const writing = Promise.all(outside.slice(1).map((process) => run.write(process)));
    jobs.losesReply = () => dice.below(30) === 0;
    for (const faults = run.faults(); faults.length > 0;) {
      await jobs.cluster.clock.pass(1000 + dice.below(3000));
      const { id } = await jobs.cluster.leader();
      for (const fault of faults.splice(dice.below(faults.length), 1)) await jobs.run(fault(id));
    }
    await jobs.cluster.clock.pass(3000);
    [run.isOver, jobs.losesReply] = [true, () => false];
    await jobs.run(writing);
    await jobs.cluster.clock.pass(20_000);

    for (const { failure } of run.watchers)
      if (failure instanceof assert.AssertionError) throw failure;
    const alive = run.watchers.filter(({ process }) => process.isAlive);
    await jobs.run(Promise.all(alive.map((watcher) => watcher.checkView())));
    t.ok(alive.some(({ changes }) => changes.some((change) => change.endsWith('gone'))));
    const total = Number((await jobs.run(jobs.outside().keys.get(counter)))?.value);
    t.equal(new Set(run.counted).size, run.counted.length, 'no update is lost');
    t.ok(
      total >= run.counted.length && total <= run.counted.length + run.unknown,
      'none is repeated',
    );
    await jobs.run(jobs.checkReplicas());
  });
