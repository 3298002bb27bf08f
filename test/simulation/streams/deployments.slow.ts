/** Workers with different options run side by side, and stop in any order. */
import t from 'tap';
import type { Delivery, StreamWorker } from '../../../index.js';
import { Streams } from '../../../index.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { Handled } from '../../streams/deliveries.js';
import { checkDeliveries } from '../../streams/deliveries.js';
import { all, codeOf, json, simulated } from '../../streams/simulated-streams.js';

t.test(
  'a worker with a lower attempt limit runs its handler before it gives up an append',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    for (const path of ['a/fixed', 'a/broken']) {
      await streams.create(path, json);
      await streams.append(path, [1]);
    }
    const options = { prefix: 'a/', backoffMs: 100, onError() {} };
    const old = await streams.consume('g', options, () => Promise.reject(new Error('old')));
    await pause(2500);
    await old.close();
    const handled: string[] = [];
    await streams.consume('g', { ...options, attempts: 2 }, ({ path }) => {
      if (path === 'a/broken') throw new Error('new');
      handled.push(path);
    });
    await pause(5000);
    t.same(handled, ['a/fixed']);
    t.same(
      (await all(streams.groups.failures('g'))).map(({ path, error }) => [path, error]),
      [['a/broken', 'Error: new']],
    );
  }),
);

t.test(
  'rolling deployments with changed options lose and reorder no job',
  simulated(async (t, { cluster, open, pause }) => {
    const { below, pick } = diceOf(seededRandom(1));
    const streams = await open();
    const group = { prefix: 'a/', trim: true };
    const paths = ['a/1', 'a/2', 'a/3', 'a/4'];
    for (const path of paths) await streams.create(path, json);
    const handled: Handled[] = [];
    const running: { clock: ProcessClock; worker: StreamWorker }[] = [];
    const rounds = 15;
    for (let round = 0; round < rounds; round += 1) {
      const clock = new ProcessClock(cluster.clock, 0);
      const own = await Streams.open(cluster.client(`instance ${round}`, clock));
      const handler = async ({ path, messages: [value = -1], fence }: Delivery<number>) => {
        await new Promise<void>((resolve) => clock.after(below(1500), resolve));
        handled.push({ path, value, fence });
      };
      const options = {
        ...group,
        from: round === 0 ? 'start' : pick(['start', 'now'] as const),
        leaseMs: pick([300, 1000, 5000]),
        attempts: pick([4, 10, Infinity]),
        backoffMs: pick([0, 500]),
        concurrency: 1 + below(4),
      } as const;
      running.push({ clock, worker: await own.consume('g', options, handler) });
      t.equal(
        await codeOf(own.consume('g', { ...options, trim: false }, handler)),
        'STREAM_CONFLICT',
      );
      await Promise.all(paths.map((path) => streams.append(path, [round])));
      await pause(below(600));
      if (running.length < 3) continue;
      const [stopped] = running.splice(below(3), 1);
      if (round % 3 === 0) stopped?.clock.end();
      else await stopped?.worker.close(round % 3 === 1 ? {} : { timeoutMs: 0 });
    }
    await pause(40_000);
    t.same(checkDeliveries(handled), new Map(paths.map((path) => [path, rounds])));
    t.has(await streams.groups.list(), [{ pendingBytes: 0, missedBytes: 0, parked: 0 }]);
  }),
);
