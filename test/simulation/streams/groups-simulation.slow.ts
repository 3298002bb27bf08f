/** Consumer groups under faults: their state with random commands, and their workers on tiered, sharded streams. */
import assert from 'node:assert/strict';
import t from 'tap';
import { Streams } from '../../../index.js';
import type { KeyValues } from '../../../machine/store/key-values.js';
import { applyCommand } from '../../../streams/state/apply.js';
import { keyOf, queuePrefix, tallyOf } from '../../../streams/state/work-items.js';
import type { Group } from '../../../streams/state/groups.js';
import { groupsIn } from '../../../streams/state/groups.js';
import { encodeCommand, limitsVersion } from '../../../streams/state/stream-command.js';
import { dataPrefix, streamAt } from '../../../streams/state/stream-record.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { simulate } from '../../../testing/simulate.js';
import { firstSeed, runs, seeds } from '../../support/seeds.js';
import type { Handled } from '../../streams/deliveries.js';
import { checkDeliveries } from '../../streams/deliveries.js';
import { LocalStreams } from '../../streams/local-streams.js';
import { checkStep, queuesIn } from '../../streams/queue-invariants.js';
import { itemsOf, groupCommand, randomCommands } from '../../streams/random-commands.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { all, codeOf, json } from '../../streams/simulated-streams.js';

function checkGroup(store: KeyValues, group: Group): void {
  const items = itemsOf(store, group);
  for (const queue of ['ready', 'suspect', 'parked'] as const) {
    const keys = [...store.entries({ prefix: queuePrefix(group, queue) })].map(
      ([key]) => key.split('/').at(-1) ?? '',
    );
    assert.deepEqual(
      keys.sort(),
      items
        .filter((item) => item.queue === queue)
        .map(keyOf)
        .sort(),
    );
  }
  for (const { path, id, position, letter, removedTail } of items) {
    if ((letter ?? removedTail) !== undefined) continue;
    const stream = streamAt(store, path);
    assert.ok(
      stream?.id === id && !stream.isGone && position <= stream.tail,
      `the cursor of ${path} has its stream`,
    );
  }
  const letters = [...store.entries({ prefix: `${dataPrefix(group.id)}d/` })].length;
  assert.deepEqual(
    [items.filter(({ letter }) => letter !== undefined).length, tallyOf(store, group).letters],
    [letters, letters],
  );
}

t.test(
  'cursors match their streams and account for every byte on every replica, through snapshots, trims, deletes and restores',
  async (t) => {
    let latest: KeyValues | undefined;
    let next: ReturnType<typeof randomCommands> | undefined;
    const seen = new Set<string>();
    await simulate({
      machine: () => ({
        name: 'streams',
        apply(given) {
          const before = queuesIn(given.store);
          // The machine of an application receives no terms, so the offset stands in for the elections.
          const term = 1 + Math.floor(given.offset / 10_000);
          const applied = applyCommand({ ...given, version: limitsVersion, term });
          checkStep(before, given.store, given.command, applied);
          return applied;
        },
      }),
      command(dice) {
        if (latest === undefined)
          return encodeCommand({ op: 'touch', path: '', isRead: false }, Buffer.alloc(0));
        next ??= randomCommands(diceOf(seededRandom(firstSeed)));
        return dice.below(2) === 0
          ? groupCommand(dice, latest, true)
          : encodeCommand(...next(latest));
      },
      check(store) {
        latest = store;
        for (const group of groupsIn(store)) {
          checkGroup(store, group);
          for (const { queue, letter } of itemsOf(store, group))
            seen.add(letter === undefined ? queue : 'letter');
        }
      },
      seed: firstSeed,
      runs: runs(1, 4),
    });
    t.same([...seen].sort(), ['letter', 'parked', 'ready', 'suspect']);
  },
);

t.test('the same holds for many more commands on one store', async (t) => {
  const seen = new Set<string>();
  for (const seed of seeds(2, 2)) {
    const dice = diceOf(seededRandom(seed));
    const local = await LocalStreams.open(limitsVersion);
    const { store } = local;
    const next = randomCommands(dice);
    for (let count = 0; count < 2000; count += 1) {
      local.timeMs += dice.below(300);
      const entry =
        dice.below(2) === 0 ? groupCommand(dice, store, true) : encodeCommand(...next(store));
      const before = queuesIn(store);
      checkStep(before, store, entry, local.applyEntry(entry));
      for (const { items, tally } of before) {
        if (tally.missedBytes > 0) seen.add('missed');
        if ([...items.values()].some(({ removedTail }) => removedTail !== undefined))
          seen.add('removed');
      }
    }
  }
  t.same([...seen].sort(), ['missed', 'removed']);
});

const paths = ['c/plain', 'c/s/1', 'c/s/2', 'c/s/3', 'c/s/4'];
const poison = { path: 'c/s/1', value: 5 };

class Run {
  readonly #sharded: ShardedCluster;
  readonly #dice: Dice;
  readonly #handled: Handled[] = [];
  readonly #workers: ProcessClock[] = [];
  #started = 0;
  #isOver = false;

  constructor(sharded: ShardedCluster, seed: number) {
    this.#sharded = sharded;
    this.#dice = diceOf(seededRandom(seed));
  }

  async all(): Promise<void> {
    const { cluster, admin } = this.#sharded;
    const streams = this.#sharded.on('n1');
    await Streams.enableTiering(admin);
    const logs = await streams.shard('c/s/', { logs: 2 });
    for (const path of paths) await streams.create(path, json);
    const written = Promise.all(paths.map((path) => this.#write(streams, path)));
    // The first appends are tiered before the group exists.
    await cluster.sleep(3000);
    for (const slot of [0, 1, 2]) await this.#startWorker(slot);
    await Promise.all([this.#disturbNodes(logs), this.#disturbWorkers(), this.#churn(streams)]);
    const counts = new Map(await written).set(poison.path, poison.value);
    await cluster.sleep(60_000);
    assert.deepEqual(checkDeliveries(this.#handled), counts);
    const [info] = await streams.groups.list();
    assert.deepEqual([info?.pending, info?.leased, info?.parked], [0, 0, 1]);
    assert.deepEqual(
      (await all(streams.groups.failures('g'))).map(({ path }) => path),
      [poison.path],
    );
    assert.equal((await streams.inspect('c/s/2'))?.bytes, 0);
  }

  async #write(streams: Streams, path: string): Promise<[string, number]> {
    let count = 0;
    while (!this.#isOver) {
      await streams.append(path, [count], { producer: { id: 'p', epoch: 0, sequence: count } });
      count += 1;
      await this.#sharded.cluster.sleep(this.#dice.below(400));
    }
    return [path, count];
  }

  /** A stream that is deleted while it is pending or leased. */
  async #churn(streams: Streams): Promise<void> {
    while (!this.#isOver) {
      await codeOf(streams.create('c/s/short', json).then(() => streams.append('c/s/short', [0])));
      await this.#sharded.cluster.sleep(this.#dice.below(1000));
      await codeOf(streams.delete('c/s/short'));
    }
  }

  async #startWorker(slot: number): Promise<void> {
    const { cluster } = this.#sharded;
    const { below } = this.#dice;
    const clock = new ProcessClock(cluster.clock, below(120_000) - 60_000);
    const client = cluster.client(`worker ${(this.#started += 1)}`, clock);
    const streams = await Streams.open(client, { replica: slot === 0, hotBytes: 100 });
    const options = {
      prefix: 'c/',
      trim: true,
      leaseMs: 1500,
      backoffMs: 20,
      attempts: 12,
      concurrency: 2,
      onError() {},
    };
    await streams.consume<number>('g', options, async ({ path, messages: [value = -1], fence }) => {
      if (below(3) === 0) await new Promise<void>((resolve) => clock.after(below(300), resolve));
      if (below(20) === 0 || (path === poison.path && value === poison.value))
        throw new Error('no');
      if (path !== 'c/s/short') this.#handled.push({ path, value, fence });
    });
    this.#workers[slot] = clock;
  }

  async #disturbWorkers(): Promise<void> {
    const { below } = this.#dice;
    while (!this.#isOver) {
      await this.#sharded.cluster.sleep(below(3000));
      const slot = below(3);
      if (below(2) === 0) this.#workers[slot]?.pause(below(4000));
      else {
        this.#workers[slot]?.end();
        await this.#startWorker(slot);
      }
    }
  }

  async #disturbNodes(logs: readonly string[]): Promise<void> {
    const sharded = this.#sharded;
    const { cluster, admin } = sharded;
    const { below, pick } = this.#dice;
    sharded.losesReply = () => below(30) === 0;
    for (let count = 0; count < 3; count += 1) {
      const nodes = cluster.nodes.map(({ id }) => id);
      while (nodes.length > 3) nodes.splice(below(nodes.length), 1);
      const moved = codeOf(admin.logs.move(pick(logs), nodes));
      await cluster.sleep(below(2000));
      const victim = pick(['n2', 'n3', 'n4', 'n5']);
      sharded.kill(victim);
      await cluster.sleep(below(3000));
      await sharded.restart(victim);
      await moved;
      await cluster.sleep(3000);
    }
    sharded.losesReply = () => false;
    this.#isOver = true;
  }
}

t.test(
  'workers miss and reorder nothing while they crash and stall, nodes fail, and shards move',
  async (t) => {
    for (const seed of seeds(1, 2)) {
      const archive = { archive: 's3://bucket/groups', archiveIntervalMs: 1000 };
      const sharded = await ShardedCluster.start(seed, { hotBytes: 100 }, archive);
      await t.resolves(sharded.cluster.clock.run(new Run(sharded, seed).all()), `seed ${seed}`);
    }
  },
);
