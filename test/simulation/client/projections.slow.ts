/**
 * Three replicas project a log and a feed into a database, through faults of the replicas, the cluster and the database, and
 * through rebuilds. At every step, each table is a prefix of what was written, and in the end it is all of it.
 */
import assert from 'node:assert/strict';
import t from 'tap';
import type { LogWorker } from '../../../index.js';
import { Streams } from '../../../index.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import type { Transaction } from '../../client/memory-checkpoint.js';
import { MemoryDatabase } from '../../client/memory-checkpoint.js';
import { seeds } from '../../support/seeds.js';

async function simulate(seed: number): Promise<number> {
  const cluster = await SimulatedCluster.start({ seed });
  const { below, pick } = diceOf(seededRandom(seed));
  const databases = [new MemoryDatabase(), new MemoryDatabase()] as const;
  const [ofLog, ofFeed] = databases;
  const admin = cluster.client('admin');
  const streams = await cluster.clock.run(Streams.open(admin));
  let [hasFaults, started, written] = [true, 0, 0];

  const start = () => {
    const [name, clock] = [`replica ${(started += 1)}`, new ProcessClock(cluster.clock, 0)];
    const client = cluster.client(name, clock);
    const options = { leaseMs: pick([1000, 3000]), backoffMs: 50, onError() {} };
    const apply = async (row: unknown, transaction: Transaction): Promise<void> => {
      await new Promise<void>((resolve) => clock.after(hasFaults ? below(40) : 0, resolve));
      transaction.insert(row);
      if (hasFaults && below(30) === 0) throw new Error('refused');
    };
    const workers: Promise<LogWorker[]> = Promise.all([
      client.consume('c', { ...options, checkpoint: ofLog }, ({ data, transaction }) =>
        apply(Number(data), transaction),
      ),
      Streams.open(client)
        .then((own) => own.feed('o/'))
        .then((feed) =>
          feed.consume('c', { ...options, checkpoint: ofFeed }, ({ messages, transaction }) =>
            apply(messages[0], transaction),
          ),
        ),
    ]);
    workers.catch(() => {});
    return { name, clock, workers };
  };

  const replicas = [start(), start(), start()];
  const faults = (index: number, database: MemoryDatabase, durationMs: number) => {
    const { name, clock } = replicas[index] as (typeof replicas)[number];
    const node = pick([...cluster.nodes]);
    return [
      () => {
        clock.end();
        cluster.clients.leaveClient(name);
        replicas[index] = start();
      },
      () => clock.pause(durationMs),
      () => {
        for (const { address } of cluster.nodes) cluster.clients.cutOneWay(name, address, 'reply');
        void cluster.sleep(durationMs).then(() => cluster.clients.heal());
      },
      async () => {
        node.crash(written);
        await cluster.sleep(durationMs / 4);
        await node.start();
      },
      async () => {
        database.isDown = true;
        await cluster.sleep(durationMs / 2);
        database.isDown = false;
      },
      () => void (database.lostReplies = 2),
      () => database.clear(),
    ];
  };
  const check = (): void => {
    for (const { rows } of databases) assert.deepEqual(rows, [...rows.keys()], `seed ${seed}`);
  };
  const run = async (): Promise<void> => {
    for (const path of ['o/0', 'o/1'])
      await streams.create(path, { contentType: 'application/json' });
    for (let step = 0; step < 25; step += 1) {
      const numbers = Array.from({ length: 1 + below(10) }, () => written++);
      await admin.append(numbers.map(String), { timeoutMs: 120_000 });
      await Promise.all(numbers.map((n) => streams.append(`o/${step % 2}`, [n])));
      await cluster.sleep(below(300));
      await Promise.resolve(pick(faults(below(3), pick([...databases]), below(6000)))());
      await cluster.sleep(below(2000));
      check();
    }
    hasFaults = false;
    for (const worker of await start().workers) await worker.caughtUp({ timeoutMs: 120_000 });
    check();
    for (const { rows } of databases) assert.equal(rows.length, written, `seed ${seed}`);
  };
  await cluster.clock.run(run());
  return ofLog.commits + ofFeed.commits;
}

t.test('a checkpoint applies each entry once, in order', async (t) => {
  for (const seed of seeds(2, 40)) t.ok((await simulate(seed)) > 0, `seed ${seed}`);
});
