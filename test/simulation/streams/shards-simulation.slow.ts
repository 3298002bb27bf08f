/** Writers and live readers of tiered, sharded streams, while shards move, nodes are killed and replies are lost. */
import assert from 'node:assert/strict';
import t from 'tap';
import { LogLogError, Streams } from '../../../index.js';
import { waitsPerNodeMax } from '../../../host/router.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { codeOf, json, messagesOf } from '../../streams/simulated-streams.js';

const faults = 4;

class Run {
  readonly #sharded: ShardedCluster;
  readonly #dice: Dice;
  /** Those that are never killed. */
  #gateways: Streams[] = [];
  #isOver = false;

  constructor(sharded: ShardedCluster, seed: number) {
    this.#sharded = sharded;
    this.#dice = diceOf(seededRandom(seed));
  }

  async all(): Promise<void> {
    const sharded = this.#sharded;
    this.#gateways = [
      sharded.on('n1'),
      sharded.on('n2'),
      await sharded.outside('a'),
      await sharded.outside('b', true),
    ];
    await Streams.enableTiering(sharded.admin);
    const logs = await this.#shardDuringCreate();
    const paths = ['c/1', 'c/2', 'c/3'];
    for (const path of paths) await this.#any().create(path, json);
    await Promise.all([this.#disturb(logs), ...paths.map((path) => this.#use(path))]);
    await sharded.cluster.sleep(5000);
    for (const { name, nodes } of (await sharded.admin.logs.list()).logs) {
      assert.deepEqual(await sharded.hostsOf(name), nodes);
      assert.notEqual(
        await sharded.admin.log(name).cursor('archive/streams').position(),
        undefined,
      );
    }
  }

  #any(): Streams {
    return this.#dice.pick(this.#gateways);
  }

  /** After the first attempt the logs exist, and the route and the create are milliseconds apart. */
  async #shardDuringCreate(): Promise<string[]> {
    for (let attempt = 1; ; attempt += 1) {
      const sharding = this.#any().shard('c/', { logs: 2 });
      const outcome = codeOf(sharding);
      await this.#sharded.cluster.sleep(this.#dice.below(5 * attempt));
      await this.#any().create('c/race');
      assert.match(await outcome, /^(ok|STREAM_CONFLICT)$/);
      assert.equal(await this.#any().delete('c/race'), true);
      if ((await outcome) === 'ok') return sharding;
    }
  }

  async #disturb(logs: readonly string[]): Promise<void> {
    const sharded = this.#sharded;
    const { cluster, admin } = sharded;
    const { below, pick } = this.#dice;
    sharded.losesReply = () => below(20) === 0;
    for (let count = 0; count < faults; count += 1) {
      const nodes = cluster.nodes.map(({ id }) => id);
      while (nodes.length > 3) nodes.splice(below(nodes.length), 1);
      // A node that has just been killed is refused as a target.
      const moved = codeOf(admin.logs.move(pick(logs), nodes));
      await cluster.sleep(below(2000));
      const victim = pick(['n3', 'n4', 'n5']);
      if (below(3) === 0) cluster.node(victim).pause(below(3000));
      else {
        sharded.kill(victim);
        await cluster.sleep(below(3000));
        await sharded.restart(victim);
      }
      assert.match(await moved, /^(ok|CHANGE_REJECTED|UNAVAILABLE)$/);
      await cluster.sleep(3000);
    }
    sharded.losesReply = () => false;
    this.#isOver = true;
  }

  /** Even numbers have a producer and must succeed. Odd ones may have an unknown outcome. */
  async #use(path: string): Promise<void> {
    const readers = Promise.all(
      this.#gateways.map((streams) => messagesOf(streams.read<number>(path, { follow: true }))),
    );
    const acknowledged: number[] = [];
    const unknown = new Set<number>();
    for (let n = 0; !this.#isOver; n += 1) {
      const producer = n % 2 === 0 ? { id: 'p', epoch: 0, sequence: n / 2 } : undefined;
      try {
        const { nextOffset } = await this.#any().append(path, [n], { producer });
        acknowledged.push(n);
        assert.ok(
          ((await this.#any().inspect(path))?.nextOffset ?? '') >= nextOffset,
          'a read is stale',
        );
      } catch (error) {
        if (
          producer !== undefined ||
          !(error instanceof LogLogError) ||
          error.outcome !== 'unknown'
        )
          throw error;
        unknown.add(n);
      }
      await this.#sharded.cluster.sleep(this.#dice.below(600));
    }
    await this.#any().pipe(path, []);
    const stored = await messagesOf(this.#any().read<number>(path));
    assert.deepEqual(
      stored.filter((n) => !unknown.delete(n)),
      acknowledged,
    );
    for (const seen of await readers) assert.deepEqual(seen, stored);
  }
}

t.test('nothing is lost, duplicated or reordered', async (t) => {
  for (const seed of seeds(1, 2)) {
    const archive = { archive: 's3://bucket/shards', archiveIntervalMs: 1000 };
    const sharded = await ShardedCluster.start(seed, { hotBytes: 100 }, archive);
    await t.resolves(sharded.cluster.clock.run(new Run(sharded, seed).all()), `seed ${seed}`);
  }
});

t.test('readers of a stream share a call, and those beyond the limit poll', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const { clock } = sharded.cluster;
  const streams = await clock.run(sharded.outside('readers'));
  const paths = Array.from({ length: waitsPerNodeMax + 10 }, (_, i) => `s/${i}`);
  await clock.run(Promise.all(paths.map((path) => sharded.on('n1').create(path, json))));
  const readers = [...paths, ...paths].map((path) =>
    messagesOf(streams.read(path, { follow: true })),
  );
  await clock.pass(1500);
  let calls = 0;
  sharded.losesReply = () => ++calls < 0;
  await clock.pass(2000);
  t.equal(calls, 20);
  await clock.run(Promise.all(paths.map((path) => streams.append(path, [1], { close: true }))));
  t.equal((await clock.run(Promise.all(readers))).flat().length, readers.length);
});
