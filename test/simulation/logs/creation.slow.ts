/** The cluster may not have noticed yet that the node which it chooses to bootstrap a log is dead. */
import t from 'tap';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

for (const [size, failure] of [
  [3, 'kill'],
  [3, 'crash'],
  [5, 'kill'],
] as const)
  t.test(`a log is created right after a ${failure} of one of ${size} nodes`, async (t) => {
    for (const id of size === 3 ? ['n1', 'n2'] : ['n2']) {
      const cluster = await SimulatedCluster.start({ size });
      t.teardown(() => cluster.close());
      const client = cluster.client();
      await cluster.clock.run(client.append('connected'));
      await cluster.clock.pass(2000);
      cluster.node(id)[failure]();
      const startMs = cluster.clock.monotonicMs();
      const created = client.logs.create('orders', { timeoutMs: 60_000 });
      await cluster.clock.run(created.then(() => client.log('orders').append('first')));
      const waitedMs = cluster.clock.monotonicMs() - startMs;
      t.ok(waitedMs < 9000, `without ${id}, after ${waitedMs} ms`);
    }
  });
