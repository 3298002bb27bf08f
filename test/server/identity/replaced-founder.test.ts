import t from 'tap';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test('the first node of a grown cluster does not lead with a replaced disk', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, spares: 2 });
  const { clock, peers } = cluster;
  const client = cluster.client();
  const { end } = await clock.run(client.append('acknowledged'));
  for (const { id, peerAddress: address } of cluster.nodes.slice(1)) {
    await clock.run(client.changeMembers({ type: 'add', id, address }));
  }
  await clock.run(client.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n3'] }));
  await cluster.settled();
  const first = cluster.node('n1');
  first.crash();
  first.disk.wipe();
  first.joins = true;
  peers.passes = (_from, to, { type }) => to !== 'n1' || type !== 'append';
  await clock.run(first.start());
  await clock.pass(10_000);
  t.match(await first.status(), { admitted: true, role: 'follower', endOffset: 0 });
  peers.passes = () => true;
  await cluster.settled();
  t.equal((await first.status()).dataEnd, end);
});
