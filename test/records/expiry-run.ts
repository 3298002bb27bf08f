/** Sessions and counters that expire, used through every replica while clocks jump, leaders change and replies are lost. */
import assert from 'node:assert/strict';
import { LogLogError } from '../../index.js';
import type { Dice } from '../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { ExpiryChecker, ttlMs } from './expiry-checker.js';
import type { JobProcess } from './job-cluster.js';
import { JobCluster } from './job-cluster.js';

const sessions = ['session/1', 'session/2', 'session/3', 'session/4'];
const counters = ['hits/1', 'hits/2'];

/** On both sides of the 10 s beyond which a leader follows the clocks of the others. */
const skewsMsMax = [ttlMs, 5000, 60_000];

export class ExpiryRun {
  readonly checker = new ExpiryChecker();
  readonly counts = { faults: 0, lostReplies: 0 };
  readonly #jobs: JobCluster;
  readonly #dice: Dice;
  readonly #violations: unknown[] = [];
  readonly #callers: { process: JobProcess; ended: Promise<void> }[] = [];
  #isOver = false;

  /** Injects each fault twice, and throws if an invariant is violated. */
  static async run(seed: number): Promise<Record<string, number>> {
    const jobs = await JobCluster.start(seed);
    const run = new ExpiryRun(jobs, diceOf(seededRandom(seed)));
    const { below } = run.#dice;
    for (const id of jobs.ids) run.#use(jobs.on(id));
    for (let count = 0; count < 2; count += 1) run.#use(jobs.outside(run.#skewMs()));
    jobs.losesReply = () => below(15) === 0 && (run.counts.lostReplies += 1) > 0;
    const faults = [...run.#faults(), ...run.#faults()];
    while (faults.length > 0) {
      await jobs.cluster.clock.pass(2 * ttlMs + below(2 * ttlMs));
      const { id } = await jobs.cluster.leader();
      for (const fault of faults.splice(below(faults.length), 1)) await jobs.run(fault(id));
      run.counts.faults += 1;
      assert.ifError(run.#violations[0]);
    }
    await jobs.run(run.#check());
    return { ...run.checker.counts, ...run.counts };
  }

  private constructor(jobs: JobCluster, dice: Dice) {
    this.#jobs = jobs;
    this.#dice = dice;
  }

  #skewMs(): number {
    const { below, pick } = this.#dice;
    return pick([-1, 1]) * below(pick(skewsMsMax));
  }

  #use(process: JobProcess): void {
    const { below, pick } = this.#dice;
    const { checker } = this;
    const { keys } = process;
    const repeat = async (pauseMsMax: number, call: () => Promise<void>) => {
      while (!this.#isOver) {
        await process.sleep(below(pauseMsMax));
        await call().catch((error: unknown) => {
          const isOutage = error instanceof LogLogError && error.code === 'UNAVAILABLE';
          if (process.isAlive && !isOutage) this.#violations.push(error);
        });
      }
    };
    // Writes are rare, so that most keys expire while the time of the log stands still.
    const loops = [
      repeat(300, () => checker.get(keys, pick([...sessions, ...counters]))),
      repeat(4 * ttlMs, () => checker.set(keys, pick(sessions), below(2) === 0)),
      repeat(4 * ttlMs, () => checker.increment(keys, pick(counters))),
    ];
    for (const ended of loops) this.#callers.push({ process, ended });
  }

  #faults(): ((leader: string) => Promise<unknown>)[] {
    const jobs = this.#jobs;
    const { cluster, ids } = jobs;
    const { below, pick } = this.#dice;
    const othersThan = (id: string) => ids.filter((each) => each !== id);
    const outageMs = () => 2000 + below(3000);
    const crash = async (victims: readonly string[]) => {
      for (const id of victims) jobs.crash(id, below(1000));
      await cluster.sleep(below(3000));
      const restarts = victims.map(async (id) => {
        await jobs.restart(id, { skewMs: this.#skewMs(), losesStore: below(3) === 0 });
        this.#use(jobs.on(id));
      });
      await Promise.all(restarts);
    };
    return [
      (leader) => crash([leader]),
      () => crash(ids),
      async (leader) => {
        cluster.peers.isolate(leader, othersThan(leader));
        await cluster.sleep(outageMs());
        cluster.peers.heal();
      },
      async (leader) => cluster.node(leader).pause(outageMs()),
      async (leader) => cluster.node(leader).clock.jump(this.#skewMs()),
      async (leader) => cluster.node(pick(othersThan(leader))).clock.jump(ttlMs + below(60_000)),
      async () => jobs.jump(this.#skewMs()),
    ];
  }

  async #check(): Promise<void> {
    const jobs = this.#jobs;
    jobs.losesReply = () => false;
    this.#isOver = true;
    await Promise.all(
      this.#callers.flatMap(({ process, ended }) => (process.isAlive ? [ended] : [])),
    );
    assert.ifError(this.#violations[0]);
    this.checker.checkCounters();
    await jobs.checkReplicas();
  }
}
