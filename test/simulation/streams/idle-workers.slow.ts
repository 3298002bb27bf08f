/** What workers without work ask of the nodes. */
import t from 'tap';
import { Streams } from '../../../index.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { json } from '../../streams/simulated-streams.js';

const schedules = 30;

for (const [title, isShared, callsMax] of [
  ['idle workers share their requests', true, 16],
  [
    'if the shared request fails, as on a node of 0.3.0, each worker waits alone',
    false,
    10 * schedules,
  ],
] as const)
  t.test(`${title}, and still notice work, a deletion and an expired lease`, async (t) => {
    const sharded = await ShardedCluster.start(1);
    const { cluster } = sharded;
    const pause = (ms: number) => new Promise<void>((resolve) => cluster.clock.after(ms, resolve));
    let calls = 0;
    sharded.losesReply = ({ payload }) => {
      calls += 1;
      return !isShared && payload.includes('awaitAnyWork');
    };
    const scenario = async (): Promise<void> => {
      const [streams, other] = [
        await sharded.outside('idle'),
        await sharded.outside('other', true),
      ];
      const events: string[] = [];
      for (let i = 0; i < schedules; i += 1)
        await streams.schedule(`s${i}`, '@yearly', () => {}, {
          onError: () => events.push(`deleted ${i}`),
        });
      const clock = new ProcessClock(cluster.clock, 0);
      const doomed = await Streams.open(cluster.client('doomed', clock));
      await other.create('held', json);
      await other.create('new', json);
      await other.append('held', [1]);
      await doomed.consume('held', { prefix: 'held', leaseMs: 3000 }, () => new Promise(() => {}));
      await pause(1000);
      for (const prefix of ['held', 'new'])
        await streams.consume(prefix, { prefix }, ({ path }) => events.push(path));
      await pause(13_000);
      calls = 0;
      await pause(20_000);
      t.ok(calls > 0 && calls <= callsMax, `${calls} calls in 20 s`);
      await other.append('new', [1]);
      await pause(200);
      t.same(events.splice(0), ['new']);
      await other.groups.delete('s7');
      await pause(200);
      t.same(events.splice(0), ['deleted 7']);
      clock.end();
      await pause(3200);
      t.same(events, ['held']);
    };
    await cluster.clock.run(scenario());
  });
