/** Addresses that lead to more than one cluster. */
import type { Test } from 'tap';
import t from 'tap';
import { ClusterView } from '../../client/cluster/cluster-view.js';
import { quiet } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { NodeApi } from '../../proto/methods.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { FakeCluster } from './fake-cluster.js';

const { signal } = new AbortController();

/** n1 answers at once, as a cluster of its own. n2 and n3 answer after `delayMs`. */
function connecting(alone: Partial<NodeStatus>, delayMs: number) {
  const fake = new FakeCluster(3);
  const status = async (address: string): Promise<NodeStatus> => {
    const reply = await fake.transport.open(address).service.status({}, signal);
    if (reply.nodeId === 'n1') return { ...reply, nodes: reply.nodes.slice(0, 1), ...alone };
    await new Promise<void>((resolve) => fake.clock.after(delayMs, resolve));
    return reply;
  };
  const open = (address: string) => {
    const service = { status: () => status(address) } as Partial<NodeApi> as NodeApi;
    return { service, close: () => undefined };
  };
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const seeds = fake.nodes.map(({ address }) => address);
  const view = new ClusterView({ ...fake.environment, transport: { open }, logger }, seeds);
  const ready = view.ready(signal).finally(() => view.close(new LogLogError('CLOSED', 'done')));
  return { ready: fake.clock.run(ready), warnings, clock: fake.clock };
}

t.test('the fastest of two clusters is not chosen', async (t) => {
  const { ready } = connecting({ clusterId: 'second' }, 500);
  await t.rejects(ready, {
    code: 'WRONG_CLUSTER',
    message: /belongs to cluster c1, not to cluster second/,
  });
});

t.test('neither is the fastest of two lineages that both have a leader', async (t) => {
  const { ready } = connecting({ lineage: 2 }, 500);
  await t.rejects(ready, { code: 'WRONG_CLUSTER', message: /serves lineage 1 .* lineage 2/ });
});

/** A client that knows three nodes, whose replies the test can then replace. */
async function running(t: Test, leader: string) {
  const fake = new FakeCluster(3);
  fake.setLeader(leader);
  const replies = new Map<string, 'down' | 'restored'>();
  const status = async (address: string): Promise<NodeStatus> => {
    const reply = await fake.transport.open(address).service.status({}, signal);
    const { nodeId: id, nodes } = reply;
    if (replies.get(id) === 'down') throw new LogLogError('UNAVAILABLE', 'connection refused');
    if (!replies.has(id)) return reply;
    const alone = { lineage: 2, term: 99, nodes: nodes.filter((node) => node.id === id) };
    return { ...reply, ...alone, role: 'leader', leader: { term: 99, leader: { id, address } } };
  };
  const open = (address: string) => {
    const service = { status: () => status(address) } as Partial<NodeApi> as NodeApi;
    return { service, close: () => undefined };
  };
  const seeds = fake.nodes.map(({ address }) => address);
  const view = new ClusterView({ ...fake.environment, transport: { open } }, seeds);
  t.teardown(() => view.close(new LogLogError('CLOSED', 'done')));
  await fake.clock.run(view.ready(signal));
  const members = async (): Promise<string> => {
    for (let round = 0; round < 2; round += 1) {
      view.refresh();
      await fake.clock.pass(100);
    }
    return view.members.map(({ id }) => id).join();
  };
  await members();
  return { fake, replies, members };
}

t.test('a client stays in its lineage while the leader answers', async (t) => {
  const { replies, members } = await running(t, 'n2');
  replies.set('n1', 'restored');
  t.equal(await members(), 'n1,n2,n3');
  replies.set('n3', 'down');
  t.equal(await members(), 'n1,n2,n3');
  replies.set('n2', 'down');
  t.equal(await members(), 'n1', 'it follows a recovery');
});

t.test('it also stays while a quorum elects a leader, but not for one leftover', async (t) => {
  const { fake, replies, members } = await running(t, 'n1');
  fake.setLeader(undefined);
  replies.set('n1', 'restored');
  t.equal(await members(), 'n1,n2,n3');
  replies.set('n3', 'down');
  t.equal(await members(), 'n1');
});

t.test('silent addresses that are not members are reported', async (t) => {
  const { ready, warnings } = connecting({}, 60_000);
  await ready;
  t.strictSame(warnings, ['some addresses do not respond, and are not members of this cluster']);
});

t.test('silent members do not delay the client', async (t) => {
  const nodes = ['n1', 'n2', 'n3'].map((id) => ({ id, address: `${id}:7600`, votes: true }));
  const { ready, warnings, clock } = connecting({ nodes }, 60_000);
  await ready;
  t.ok(clock.monotonicMs() < 1000, 'in virtual time');
  t.strictSame(warnings, []);
});
