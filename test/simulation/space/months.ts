/**
 * Months of churn, expiry, limits, consumer groups and schedules on three small disks, with crashes and damaged stores.
 * Each day is a few simulated seconds of work, after which all wall clocks are set forward.
 */
import assert from 'node:assert/strict';
import { Streams } from '../../../index.js';
import type { StreamWorker } from '../../../index.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { all } from '../../streams/simulated-streams.js';
import { contentOf, isIntact, KiB, MiB, SmallCluster } from './small-cluster.js';

const dayMs = 86_400_000;
const liveMax = 24;
const capBytes = 32 * KiB;

/** Per log: the minimum garbage of a snapshot and what arrives during one, a segment, and the reserve files. */
const slackBytes = 2 * MiB;

/** Each stays once it exists, and does not grow with use: the tokens of deleted groups, the lineages, and the total of the outages. */
const permanentKeys = new Set(['groups-deleted', 'lineages', 'outages']);

export interface MonthsOptions {
  readonly seed: number;
  readonly days: number;
  readonly isTiered: boolean;
}

interface Live {
  readonly length: number;
  /** The day on which its TTL may end. */
  readonly expiresOn: number;
}

export class Months {
  crashes = 0;
  writtenBytes = 0;
  readonly #small: SmallCluster;
  readonly #dice: Dice;
  readonly #live = new Map<string, Live>();
  readonly #jobs = new Set<number>();
  readonly #ticks = new Set<number>();
  readonly #workers = new Map<string, StreamWorker[]>();
  #day = 0;
  #count = 0;

  /** Throws if an invariant is violated. */
  static async run({ seed, days, isTiered }: MonthsOptions): Promise<Months> {
    const archive = { archive: 's3://bucket/months', archiveIntervalMs: 1000 };
    const small = await SmallCluster.start({
      seed,
      size: 3,
      volumeBytes: 16 * MiB,
      ...(isTiered && { node: archive, hotBytes: 256 * KiB }),
    });
    const months = new Months(small, diceOf(seededRandom(seed)));
    await small.run(small.on().shard('chats/', { logs: 1 }));
    if (isTiered) await small.run(Streams.enableTiering(small.admin));
    await small.cluster.clock.pass(5000);
    const newKeys = months.#keyCounts();
    await small.run(months.#begin());
    for (let day = 0; day < days; day += 1) await small.run(months.#liveThroughDay());
    await small.run(months.#deleteEverything());
    await small.cluster.clock.pass(120_000);
    assert.deepEqual(months.#keyCounts(), newKeys, 'the stores have the keys of a new node');
    for (const id of small.ids)
      assert.ok(small.usedBytes(id) < 1.25 * MiB, `${id} still uses ${small.usedBytes(id)} bytes`);
    assert.deepEqual(
      small.logged.filter((line) => /diverged|stopped|disk is full/.test(line)),
      [],
    );
    return months;
  }

  private constructor(small: SmallCluster, dice: Dice) {
    this.#small = small;
    this.#dice = dice;
  }

  get #any(): Streams {
    return this.#small.on(this.#dice.pick(this.#small.ids));
  }

  #keyCounts(): number[][] {
    return this.#small.ids.map((id) =>
      this.#small
        .stores(id)
        .map((disk) => [...disk.keys()].filter((key) => !permanentKeys.has(key)).length),
    );
  }

  async #begin(): Promise<void> {
    await this.#any.create('jobs/all', { contentType: 'application/json' });
    await this.#any.create('chats/capped', { maxBytes: capBytes });
    for (const id of this.#small.ids) await this.#startWorkers(id);
  }

  async #startWorkers(id: string): Promise<void> {
    const streams = this.#small.on(id);
    this.#workers.set(id, [
      await streams.consume<{ job: number }>(
        'work',
        { prefix: 'jobs/', trim: true },
        ({ messages }) => {
          for (const { job } of messages) this.#jobs.delete(job);
        },
      ),
      await streams.schedule('daily', '0 3 * * *', ({ time }) => this.#ticks.add(time.getTime()), {
        // A simulated day can be over before a ticker has looked at the clock.
        missed: 'all',
      }),
    ]);
  }

  async #liveThroughDay(): Promise<void> {
    const { cluster, ids } = this.#small;
    const { below, pick } = this.#dice;
    for (let left = 2 + below(5); left > 0; left -= 1) await this.#write();
    // Right after the writes, a snapshot or trim is often under way.
    await cluster.sleep(below(30));
    if (below(5) === 0) await this.#crash(below(4) === 0 ? ids : [pick(ids)]);
    else if (below(15) === 0) pick(this.#small.stores(pick(ids))).corrupt();
    await cluster.sleep(1500);
    await this.#check();
    this.#day += 1;
    for (const { clock } of cluster.nodes) clock.jump(dayMs);
    for (const [path, { expiresOn }] of this.#live)
      if (expiresOn <= this.#day) this.#live.delete(path);
    await cluster.sleep(1200);
  }

  async #write(): Promise<void> {
    const { below, pick } = this.#dice;
    const streams = this.#any;
    const path = `${pick(['files', 'chats'])}/${(this.#count += 1)}`;
    const length = 1 + below(150 * KiB);
    const ttlDays = below(3) === 0 ? 1 + below(3) : Infinity;
    await streams.create(path, ttlDays < Infinity ? { ttlSeconds: ttlDays * 86_400 } : {});
    await streams.append(path, contentOf(path, length));
    this.#live.set(path, { length, expiresOn: this.#day + ttlDays });
    this.#jobs.add(this.#count);
    await streams.append('jobs/all', { job: this.#count, body: 'x'.repeat(4000) });
    await streams.append('chats/capped', contentOf('capped', 10 * KiB));
    this.writtenBytes += length + 14 * KiB;
    if (this.#live.size <= liveMax) return;
    const victim = pick([...this.#live.keys()]);
    this.#live.delete(victim);
    await streams.delete(victim);
  }

  async #crash(ids: readonly string[]): Promise<void> {
    const small = this.#small;
    this.crashes += 1;
    for (const id of ids) small.crash(id, this.#count);
    if (ids.length === 1 && this.#dice.below(3) === 0) small.loseStores(ids[0] ?? '');
    await small.cluster.sleep(this.#dice.below(3000));
    await Promise.all(ids.map((id) => small.restart(id, {}, this.#day * dayMs)));
    for (const id of ids) await this.#startWorkers(id);
  }

  async #check(): Promise<void> {
    const small = this.#small;
    // Reading a stream would renew its TTL.
    const permanent = [...this.#live].filter(([, { expiresOn }]) => expiresOn === Infinity);
    for (const [path, { length }] of permanent.filter(() => this.#dice.below(4) === 0))
      assert.ok(await isIntact(this.#any, path, length), `${path} is intact on day ${this.#day}`);
    const listed = new Set((await all(this.#any.list())).map(({ path }) => path));
    for (const path of this.#live.keys()) assert.ok(listed.has(path), `${path} exists`);
    const liveBytes = [...this.#live.values()].reduce((sum, { length }) => sum + length, capBytes);
    for (const id of small.ids) {
      const used = `${id} uses ${small.usedBytes(id)} bytes for ${liveBytes} on day ${this.#day}`;
      assert.ok(small.usedBytes(id) < 4 * liveBytes + 2 * slackBytes, used);
    }
    for (const counts of this.#keyCounts())
      assert.ok(Math.max(...counts) < 8 * liveMax, `${counts.join()} keys on day ${this.#day}`);
  }

  async #deleteEverything(): Promise<void> {
    await this.#small.cluster.sleep(60_000);
    assert.deepEqual([...this.#jobs], [], 'every job has run');
    assert.equal(this.#ticks.size, this.#day, 'every tick has run');
    await Promise.all([...this.#workers.values()].flat().map((worker) => worker.close()));
    const streams = this.#any;
    for (const [path, { length }] of this.#live)
      assert.ok(await isIntact(streams, path, length), `${path} is intact at the end`);
    for (const { name } of await streams.groups.list()) await streams.groups.delete(name);
    for (const { path } of await all(streams.list())) await streams.delete(path);
  }
}
