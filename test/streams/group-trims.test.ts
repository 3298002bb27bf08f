/** The option `trim` of a group never discards what a reducer or another group still needs. */
import t from 'tap';
import { sleep } from '../../common/call-scope.js';
import { StreamService } from '../../streams/service/stream-service.js';
import { createShards } from '../../streams/shards/create-shards.js';
import { ShardedCluster } from './sharded-cluster.js';
import { codeOf, json, simulated } from './simulated-streams.js';
import { settings } from './tiered-cluster.js';

const ignore = (): void => {};

t.test(
  'a reducer is rejected where a group trims',
  simulated(async (t, { open }) => {
    const streams = await open();
    const withReducer = (prefix: string) =>
      open({ reducers: { [prefix]: { version: 1, initial: 0, reduce: () => 0 } } });
    await (await streams.consume('jobs', { prefix: 'a/jobs/', trim: true }, ignore)).close();
    await (await streams.consume('audit', { prefix: 'b/' }, ignore)).close();
    await (await streams.schedule('nightly', '@daily', ignore)).close();
    for (const prefix of ['', 'a/', 'a/jobs/', 'a/jobs/urgent/']) {
      await t.rejects(withReducer(prefix), {
        code: 'INVALID_ARGUMENT',
        message: /consumer group jobs trims .*'loglog groups delete jobs'/,
      });
    }
    t.equal(await codeOf(withReducer('b/')), 'ok');
    await streams.groups.delete('jobs');
    t.equal(await codeOf(withReducer('')), 'ok', 'a schedule trims only its own ticks');
  }),
);

t.test('a shard that lacks a group keeps the data for it', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const { clock } = sharded.cluster;
  const pause = (): Promise<void> => sleep(clock, 5000, new AbortController().signal);
  const run = async (): Promise<void> => {
    const streams = sharded.on('n1');
    const seen = { jobs: [] as unknown[], audit: [] as unknown[] };
    const join = (name: keyof typeof seen) =>
      streams.consume(name, { prefix: 'jobs/', trim: name === 'jobs' }, ({ messages }) =>
        seen[name].push(...messages),
      );
    await join('jobs');
    await (await join('audit')).close();
    // What `streams.shard` leaves if it is interrupted after adding the route.
    const service = await StreamService.open(sharded.admin, { ...settings, root: undefined });
    await createShards(service.client, service.perform, 'jobs/', 1);
    await streams.create('jobs/1', json);
    await streams.append('jobs/1', [1, 2]);
    await pause();
    t.same(seen, { jobs: [1, 2], audit: [] });
    await join('audit');
    await pause();
    t.same(seen, { jobs: [1, 2], audit: [1, 2] });
    t.has(await streams.inspect('jobs/1'), { bytes: 0 });
  };
  await clock.run(run());
});
