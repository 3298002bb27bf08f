/** Producers, workers and lock holders in the nodes and in other processes, under a random schedule of faults. */
import assert from 'node:assert/strict';
import { LogLogError } from '../../index.js';
import type { Lock } from '../../records/locks/locks.js';
import type { JobWithData } from '../../records/jobs/state/reads.js';
import { Refusal } from '../../records/core/refusal.js';
import type { Dice } from '../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import type { JobProcess } from './job-cluster.js';
import { JobCluster, queue } from './job-cluster.js';

const faultCount = 12;
const leaseMs = 3000;

/** The nodes stay within the 10 s beyond which a leader follows the others' clocks: a step of its time shortens leases. */
const nodeSkewMsMax = 3000;

/** A fourth would stop a replica, which faults.slow.ts covers. */
const corruptionsMax = 3;

interface Holder {
  readonly process: JobProcess;
  readonly lock: Lock;
}

export class FaultRun {
  readonly counts = { added: 0, completed: 0, lostJobLocks: 0, grants: 0, lostReplies: 0 };
  readonly #jobs: JobCluster;
  readonly #dice: Dice;
  readonly #outsiders: JobProcess[] = [];
  /** By the data of the job: its ID, or null if adding it has failed without effect. */
  readonly #added = new Map<string, string | null>();
  /** By token, whether the completion was accepted. */
  readonly #completions = new Map<string, { id: string; isAccepted: boolean }>();
  /** By job, the tokens whose claims were acknowledged, and when each was sent and answered. */
  readonly #claims = new Map<string, { token: string; sentMs: number; answeredMs: number }[]>();
  readonly #holders = new Set<Holder>();
  readonly #fences = new Map<string, number>();
  /** The last acquisition of each process. */
  readonly #grantedMs = new Map<JobProcess, number>();
  readonly #violations: unknown[] = [];
  #cutOff: JobProcess | undefined;
  #isHealed = false;
  #count = 0;
  #corruptions = 0;

  /** Throws if an invariant is violated. */
  static async run(seed: number): Promise<FaultRun['counts']> {
    const jobs = await JobCluster.start(seed);
    const run = new FaultRun(jobs, diceOf(seededRandom(seed)));
    for (const id of jobs.ids) run.#use(jobs.on(id));
    for (let count = 0; count < 3; count += 1) run.#startOutsider();
    jobs.losesReply = () => run.#dice.below(15) === 0 && (run.counts.lostReplies += 1) > 0;
    for (let count = 0; count < faultCount; count += 1) await jobs.run(run.#disturb());
    await jobs.run(run.#check());
    return run.counts;
  }

  private constructor(jobs: JobCluster, dice: Dice) {
    this.#jobs = jobs;
    this.#dice = dice;
  }

  #startOutsider(): void {
    const process = this.#jobs.outside(this.#dice.below(120_000) - 60_000);
    this.#outsiders.push(process);
    this.#use(process);
  }

  #use(process: JobProcess): void {
    const { below } = this.#dice;
    const repeat = async (pauseMsMax: number, step: () => Promise<unknown>) => {
      for (;;) {
        await process.sleep(below(pauseMsMax));
        await step().catch((error: unknown) => {
          const isOutage = error instanceof LogLogError && error.code === 'UNAVAILABLE';
          if (process.isAlive && !isOutage) this.#violations.push(error);
        });
      }
    };
    void repeat(4000, () => this.#produce(process));
    void repeat(1500, () => this.#work(process));
    void repeat(10_000, () => process.read('recoverStalled', { queue, stallsMax: 1000 }));
    void repeat(4000, () => this.#lock(process));
    void repeat(4000, () => this.#lock(process));
  }

  async #produce(process: JobProcess): Promise<void> {
    if (this.#isHealed) return;
    const data = String((this.#count += 1));
    try {
      const [id] = await process.add({ data });
      assert.ok(id);
      this.#added.set(data, id);
      this.counts.added += 1;
    } catch (error) {
      if (error instanceof LogLogError && error.outcome === 'none') this.#added.set(data, null);
      throw error;
    }
  }

  async #work(process: JobProcess): Promise<void> {
    const { below } = this.#dice;
    const [token, sentMs] = [`token ${(this.#count += 1)}`, this.#jobs.nowMs];
    const id = await process.claim(token, leaseMs);
    if (id === undefined) return process.awaitJob();
    const claim = { token, sentMs, answeredMs: this.#jobs.nowMs };
    this.#claims.set(id, [...(this.#claims.get(id) ?? []), claim]);
    // Some workers hang until another has their job, and some renew their lock.
    await process.sleep(below(15) === 0 && !this.#isHealed ? below(3 * leaseMs) : below(300));
    if (below(4) === 0) {
      const request = { queue, locks: [{ id, token }], lockMs: leaseMs };
      await process.write('extendLocks', request, process.jobs.workers);
      await process.sleep(below(leaseMs / 2));
    }
    try {
      await process.complete(id, token);
      this.#completions.set(token, { id, isAccepted: true });
      this.counts.completed += 1;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      this.#completions.set(token, { id, isAccepted: false });
      this.counts.lostJobLocks += 1;
    }
  }

  async #lock(process: JobProcess): Promise<void> {
    const { below, pick } = this.#dice;
    const waiting = new AbortController();
    if (below(5) === 0) process.clock.after(below(3000), () => waiting.abort());
    const options = {
      leaseMs: pick([leaseMs, 2 * leaseMs]),
      ifAvailable: below(5) === 0,
      signal: waiting.signal,
    };
    await process.locks
      .request(pick(['a', 'b']), options, (lock) => lock && this.#hold({ process, lock }))
      .catch((error: unknown) => {
        if (!(error instanceof LogLogError && error.code === 'CANCELLED')) throw error;
      });
  }

  async #hold(holder: Holder): Promise<void> {
    const { process, lock } = holder;
    const { below } = this.#dice;
    assert.equal(lock.signal.aborted, false);
    assert.ok(lock.fence > (this.#fences.get(lock.name) ?? 0), 'the fence has increased');
    for (const other of this.#holders) {
      if (other.lock.name !== lock.name || !other.process.isAlive) continue;
      // A paused process notices when its timers run again.
      other.process.clock.after(0, () => {
        if (this.#holders.has(other) && !other.lock.signal.aborted)
          this.#violations.push(`${other.process.name} and ${process.name} both hold a lock`);
      });
    }
    this.#fences.set(lock.name, lock.fence);
    this.#grantedMs.set(process, this.#jobs.nowMs);
    this.counts.grants += 1;
    this.#holders.add(holder);
    await process.sleep(below(8) === 0 ? below(2 * leaseMs) : below(200));
    while (this.#cutOff === process) await process.sleep(100);
    this.#holders.delete(holder);
  }

  async #disturb(): Promise<void> {
    const jobs = this.#jobs;
    const { cluster, ids } = jobs;
    const { below, pick } = this.#dice;
    const durationMs = below(8) === 0 ? 35_000 : below(8000);
    const [id, outsider] = [pick(ids), pick(this.#outsiders)];
    const crash = async (victims: readonly string[]) => {
      for (const victim of victims) jobs.crash(victim, below(1000));
      await cluster.sleep(durationMs);
      const restarts = victims.map(async (victim) => {
        const skewMs = below(2 * nodeSkewMsMax) - nodeSkewMsMax;
        await jobs.restart(victim, { skewMs, losesStore: below(3) === 0 });
        this.#use(jobs.on(victim));
      });
      await Promise.all(restarts);
    };
    const during = (fault: () => void) => () => {
      fault();
      return cluster.sleep(durationMs);
    };
    if (below(2) === 0) jobs.snapshot(pick(ids)).catch(() => undefined);
    if (below(4) === 0 && (this.#corruptions += 1) <= corruptionsMax) jobs.corrupt(pick(ids));
    await cluster.sleep(below(20));
    await pick([
      () => crash([id]),
      () => crash(pick([ids, ids.filter((each) => each !== id)])),
      during(() =>
        cluster.peers.isolate(
          id,
          ids.filter((each) => each !== id),
        ),
      ),
      during(() => cluster.node(id).pause(durationMs)),
      during(() => outsider.clock.pause(durationMs)),
      () => this.#cutOffHolder(),
      async () => {
        this.#outsiders.splice(this.#outsiders.indexOf(outsider), 1);
        jobs.kill(outsider);
        this.#startOutsider();
      },
    ])();
    cluster.peers.heal();
    cluster.clients.heal();
    await cluster.sleep(below(6000));
  }

  /** It keeps running its callback beyond the lease. */
  async #cutOffHolder(): Promise<void> {
    const { cluster } = this.#jobs;
    const find = () => [...this.#holders].find(({ process }) => process.isAlive)?.process;
    while ((this.#cutOff = find()) === undefined) await cluster.sleep(20);
    const direction = this.#dice.pick(['request', 'reply'] as const);
    for (const { address } of cluster.nodes)
      cluster.clients.cutOneWay(this.#cutOff.name, address, direction);
    await cluster.sleep(3 * leaseMs);
    this.#cutOff = undefined;
  }

  async #check(): Promise<void> {
    const jobs = this.#jobs;
    const healedMs = jobs.nowMs;
    this.#isHealed = true;
    jobs.losesReply = () => false;
    const reader = jobs.outside();
    const processes = [...this.#outsiders, ...jobs.ids.map((id) => jobs.on(id))];
    await Promise.all(processes.map((process) => process.jobs.producers.settled()));
    const of = (['waiting', 'active', 'completed'] as const).map((index) => ({ index }));
    let [waiting, active, completed] = [1, 1, 0];
    const isStarved = (process: JobProcess) => (this.#grantedMs.get(process) ?? 0) <= healedMs;
    while (waiting !== 0 || active !== 0 || processes.some(isStarved)) {
      assert.deepEqual(this.#violations, []);
      assert.ok(jobs.nowMs < healedMs + 180_000, 'all jobs finish, and every process gets a lock');
      await jobs.cluster.sleep(1000);
      [waiting = 0, active = 0, completed = 0] = await reader.read('count', { queue, of });
    }
    const ids = Array.from({ length: completed }, (_, index) => String(index + 1));
    const found = await Promise.all(ids.map((id) => reader.read('job', { queue, id })));
    this.#checkJobs(found.flatMap((each) => each ?? []));
    await jobs.checkReplicas();
    assert.deepEqual(this.#violations, []);
  }

  #checkJobs(stored: readonly JobWithData[]): void {
    const idsByData = new Map(stored.map(({ job, data }) => [data, job.id]));
    assert.equal(idsByData.size, stored.length, 'no job was added twice');
    for (const [data, id] of this.#added) assert.equal(idsByData.get(data) ?? null, id);
    const results = new Map(stored.map(({ job }) => [job.id, job.returnValue]));
    for (const [token, { id, isAccepted }] of this.#completions)
      assert.equal(results.get(id) === token, isAccepted, `the completion of ${id} by ${token}`);
    for (const { job } of stored) {
      assert.deepEqual([job.state, job.attemptsMade], ['completed', 1]);
      const claims = this.#claims.get(job.id) ?? [];
      const winner = claims.find(({ token }) => token === job.returnValue);
      assert.ok(
        winner && claims.every(({ sentMs }) => sentMs <= winner.answeredMs),
        `job ${job.id} was completed by its last claimant`,
      );
    }
  }
}
