/** Consumer groups when workers stall or crash, across shards, and after a restore. */
import t from 'tap';
import type { ConsumeOptions, Delivery } from '../../index.js';
import { Streams } from '../../index.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { applyCommand } from '../../streams/state/apply.js';
import { groupsIn } from '../../streams/state/groups.js';
import type { Settlement } from '../../streams/state/leases.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { backUp, restore } from '../../testing/disaster-recovery.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { ShardedCluster } from './sharded-cluster.js';
import { all, json, simulated } from './simulated-streams.js';

const options = {
  prefix: 'a/',
  leaseMs: 1000,
  backoffMs: 100,
  onError() {},
} satisfies ConsumeOptions;

async function processOf(cluster: SimulatedCluster, name: string) {
  const clock = new ProcessClock(cluster.clock, 0);
  return { clock, streams: await Streams.open(cluster.client(name, clock)) };
}

t.test(
  'a worker that stalls past its lease is aborted, and moves no position',
  simulated(async (t, { cluster, open, pause }) => {
    const [stalled, streams] = [await processOf(cluster, 'stalled'), await open()];
    await streams.create('a/1', json);
    for (const value of [1, 2]) await streams.append('a/1', [value]);
    const deliveries: Delivery[] = [];
    await stalled.streams.consume('g', options, (delivery) => {
      if (deliveries.push(delivery) === 1) stalled.clock.pause(3000);
      return new Promise<void>((resolve) => stalled.clock.after(1500, resolve));
    });
    await pause(100);
    await streams.consume(
      'g',
      options,
      (delivery) => deliveries.push(delivery) === 3 && pause(10_000),
    );
    await pause(20_000);
    t.same(
      deliveries.map(({ messages, attempt }) => [messages[0], attempt]),
      [
        [1, 1],
        [1, 2],
        [2, 1],
      ],
    );
    t.same(
      deliveries.map(({ signal }) => signal.aborted),
      [true, false, false],
    );
    const fences = deliveries.map(({ fence }) => fence);
    t.same([...new Set(fences)].sort(), fences);
  }),
);

t.test(
  'an append that crashes every worker is found, and parks only its own stream',
  simulated(async (t, { cluster, open, pause }) => {
    const streams = await open();
    for (const path of ['a/1', 'a/2', 'a/3']) {
      await streams.create(path, json);
      for (const value of [1, 2, 3]) await streams.append(path, [`${path} ${value}`]);
    }
    const handled = new Set<unknown>();
    for (let crashes = 0; crashes < 8; crashes += 1) {
      const { clock, streams: own } = await processOf(cluster, `worker ${crashes}`);
      await own.consume('g', { ...options, attempts: 3 }, async ({ messages: [message] }) => {
        if (message === 'a/2 2') clock.end();
        if (message !== 'a/2 1') await new Promise<void>((resolve) => clock.after(100, resolve));
        handled.add(message);
      });
      await pause(3000);
    }
    t.same([...handled].map(String).sort(), [
      'a/1 1',
      'a/1 2',
      'a/1 3',
      'a/2 1',
      'a/3 1',
      'a/3 2',
      'a/3 3',
    ]);
    const failures = await all(streams.groups.failures('g'));
    t.same(
      failures.map(({ path, offset, attempts }) => [path, Number(offset.split('_')[1]), attempts]),
      [['a/2', 8, 3]],
    );
  }),
);

t.test(
  'a backlog is shared fairly, and a scan finds every stream once',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const paths = Array.from({ length: 1100 }, (_, i) => `a/${i}`);
    await Promise.all(paths.map((path) => streams.create(path, json)));
    await Promise.all(paths.map((path) => streams.append(path, [0])));
    const seen: string[] = [];
    const worker = await streams.consume(
      'g',
      { ...options, concurrency: 500 },
      ({ path, messages }) => seen.push(`${path} ${messages.join()}`),
    );
    await Promise.all(paths.map((path) => streams.append(path, [1])));
    await pause(1000);
    await worker.close();
    t.same(seen.sort(), paths.flatMap((path) => [`${path} 0`, `${path} 1`]).sort());
    await Promise.all(
      [...Array<string>(20).fill('a/1'), 'a/2'].map((path) => streams.append(path, [2])),
    );
    const order: string[] = [];
    await streams.consume(
      'g',
      { ...options, concurrency: 1 },
      ({ path }) => order.push(path) && pause(400),
    );
    await pause(10_000);
    t.same([order.indexOf('a/2'), order.length], [3, 21]);
  }),
);

t.test('a stateless worker follows later shards, and is woken by each append', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const { cluster } = sharded;
  const run = async () => {
    const [streams, outside] = [sharded.on('n1'), await sharded.outside('worker')];
    const delays: number[] = [];
    await outside.consume('g', { ...options, from: 'now' }, ({ messages }) =>
      delays.push(cluster.clock.monotonicMs() - Number(messages[0])),
    );
    await streams.shard('a/s/', { logs: 2 });
    const paths = ['a/plain', 'a/s/1', 'a/s/2', 'a/s/3', 'a/s/4'];
    const append = async (path: string) => {
      await streams.append(path, [cluster.clock.monotonicMs()]);
      await cluster.sleep(700);
    };
    for (const path of paths) await streams.create(path, json).then(() => append(path));
    t.equal(delays.splice(0).length, paths.length);
    for (const path of paths) await append(path);
    t.same(
      delays.map((delayMs) => delayMs < 100),
      paths.map(() => true),
    );
    t.equal(await streams.groups.delete('g'), true);
    await cluster.sleep(5000);
    t.equal(await streams.groups.delete('g'), false, 'the worker has not added the group again');
  };
  await cluster.clock.run(run());
});

t.test('after a restore, positions go back with the data, and fences do not', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: 1, size: 1 });
  const node = cluster.node('n1');
  const deliveries: Delivery[] = [];
  const work = async (name: string, ...values: string[]) => {
    await using streams = await Streams.open(cluster.client(name));
    await streams.create('a/1', json);
    await streams.consume('g', options, (delivery) => deliveries.push(delivery));
    for (const value of values) await streams.append('a/1', [value]).then(() => cluster.sleep(100));
  };
  await cluster.clock.run(work('first', 'kept'));
  const backup = await backUp(cluster, node);
  await cluster.clock.run(work('second', 'lost', 'lost too'));
  await restore(cluster, node, backup);
  // Each start has another clock error, which a real restore takes longer than.
  await cluster.clock.pass(10_000);
  await cluster.clock.run(node.start());
  await cluster.clock.run(work('third', 'new'));
  t.same(
    deliveries.flatMap(({ messages }) => messages),
    ['kept', 'lost', 'lost too', 'new'],
  );
  const fences = deliveries.map(({ fence }) => fence);
  t.same(fences.toSorted(), fences);
});

t.test('a settlement with the fence of an earlier lease has no effect', async (t) => {
  const store = await KeyValueStore.open(null);
  let offset = 0;
  const apply = (...args: Parameters<typeof encodeCommand>) => {
    offset += 1;
    const at = { offset, time: new Date(offset * 2000), version: 3 };
    return store.transact(() => applyCommand({ command: encodeCommand(...args), store, ...at }));
  };
  const settings = { prefix: '', onFailure: 'park', trim: false, skipsExisting: true } as const;
  apply({ op: 'group', action: 'create', name: 'g', ...settings }, Buffer.alloc(0));
  apply({ op: 'create', path: 'a', isClosed: false }, Buffer.from('x'));
  const worker = {
    name: 'g',
    token: groupsIn(store)[0]?.token ?? '',
    worker: 1,
    leaseMs: 1000,
    attemptsMax: 10,
  };
  const work = (claims: number, ...settlements: Settlement[]) =>
    apply({ op: 'work', ...worker, claims, takesSuspect: true, settlements }, Buffer.alloc(0)).work;
  const leases = [work(1), work(1)];
  const lost = leases.map((lease) => {
    const key = lease?.claims[0]?.key ?? '';
    return work(0, { key, fence: lease?.fence ?? '', outcome: 'release', position: 1, attempts: 0 })
      ?.lost;
  });
  t.same(lost, [[0], []]);
});
