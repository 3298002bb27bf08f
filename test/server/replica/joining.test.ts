/** Nodes that join a cluster while it works, and what clients see of that. */
import t from 'tap';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test('a client that only asks for one node learns that it has joined', async (t) => {
  const cluster = await SimulatedCluster.start({ spares: 1 });
  const { clock } = cluster;
  const n4 = cluster.node('n4');
  const client = cluster.client('reader');
  const read = () => clock.run(client.readPage({ offset: 0, limit: 1000, node: n4.id }));
  await t.rejects(read(), { code: 'UNKNOWN_NODE' });
  const change = { type: 'add', id: n4.id, address: n4.peerAddress } as const;
  await clock.run(cluster.client('operator').changeMembers(change));
  // The first answer tells what the client knew; it asks the nodes again because of that.
  await t.rejects(read(), { code: 'UNKNOWN_NODE' });
  await clock.pass(100);
  t.match(await read(), { offset: 0 });
  await cluster.close();
});

t.test('an operator hears that a node is replaced when it has no vote any more', async (t) => {
  const cluster = await SimulatedCluster.start({ spares: 1 });
  const { clock, founders } = cluster;
  const client = cluster.client();
  const { id, peerAddress } = cluster.node('n4');
  await clock.run(client.changeMembers({ type: 'add', id, address: peerAddress }));
  const leader = await cluster.leader();
  const [replaced, stays] = founders.filter((node) => node !== leader);
  if (replaced === undefined || stays === undefined) throw new Error('there are three founders');
  await clock.run(client.changeMembers({ type: 'replace', id: replaced.id, by: id }));
  const { nodes } = await leader.status();
  const voters = nodes.flatMap((node) => (node.votes ? [node.id] : []));
  t.strictSame(voters, [leader.id, stays.id, id].toSorted());
  await cluster.close();
});

t.test('a leader that was replaced unnoticed does not say what the members are', async (t) => {
  const cluster = await SimulatedCluster.start({ spares: 1 });
  const { clock, founders } = cluster;
  const { id, peerAddress } = cluster.node('n4');
  const paused = await cluster.leader();
  paused.pause(20_000);
  await cluster.leader(founders.filter((node) => node !== paused));
  const client = cluster.client();
  await clock.run(client.changeMembers({ type: 'add', id, address: peerAddress }));
  // As far as this node knows, n4 is no member.
  const { signal } = new AbortController();
  const removed = paused.service.changeMembers({ change: { type: 'remove', id } }, signal);
  await t.rejects(clock.run(removed), { code: 'NO_LEADER' });
  await cluster.close();
});
