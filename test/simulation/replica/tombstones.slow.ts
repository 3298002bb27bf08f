import t from 'tap';
import { cursorsMax } from '../../../proto/limits.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test('the tombstones of machine cursors give way to new cursors', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const { clock } = cluster;
  const root = cluster.client();
  await clock.run(root.cursor('machine/0').save(0));
  const client = root.log('_machines');
  const names = Array.from({ length: cursorsMax }, (_, i) => `machine/${i}`);
  await clock.run(Promise.all(names.map((name) => client.cursor(name).save(0))));
  await clock.run(client.cursor('machine/0').remove());
  await clock.run(client.cursor('last').save(0));
  t.equal((await clock.run(client.cursors())).length, cursorsMax);
  await t.rejects(clock.run(client.cursor('excess').save(0)), { code: 'RESOURCE_EXHAUSTED' });
});
