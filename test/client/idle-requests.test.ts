/** The periodic status requests with which an idle client follows the membership. */
import t from 'tap';
import { createClient } from '../../client/client.js';
import type { Connection } from '../../client/transport/transport.js';
import { LogLogError } from '../../proto/errors.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { ClusterView } from '../../client/cluster/cluster-view.js';
import { FakeCluster } from './fake-cluster.js';

t.test('an idle client sends no requests while its token is rejected', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 3 });
  const clock = new ProcessClock(cluster.clock, 0);
  const network = cluster.clients.transport('client', clock);
  let isExpired = false;
  let requests = 0;
  const open = (address: string): Connection => {
    const connection = network.open(address);
    const status: Connection['service']['status'] = async (request, signal) => {
      requests += 1;
      if (isExpired) throw new LogLogError('UNAUTHENTICATED', 'the token has expired');
      return connection.service.status(request, signal);
    };
    return { service: { ...connection.service, status }, close: () => connection.close() };
  };
  const client = createClient({
    transport: { open },
    clock,
    backgroundTimers: clock,
    random: cluster.random,
    seeds: cluster.nodes.map(({ address }) => address),
  });
  /** Counts the requests of two membership checks. */
  const idleRequests = async (): Promise<number> => {
    requests = 0;
    await cluster.clock.pass(10_000);
    return requests;
  };
  await cluster.clock.run(client.end());
  isExpired = true;
  t.ok((await idleRequests()) > 0, 'the client learns that every node rejects the token');
  t.equal(await idleRequests(), 0);

  isExpired = false;
  await cluster.clock.run(client.end());
  t.ok((await idleRequests()) > 0, 'the checks resume after a call with a new token');
  await cluster.clock.run(client.close());
});

t.test('the idle clients of a process check together during an outage', async (t) => {
  const fake = new FakeCluster(1);
  const { clock } = fake;
  const views = [];
  for (let i = 0; i < 3; i += 1) {
    const view = new ClusterView({ ...fake.environment, backgroundTimers: clock }, ['n1:7600']);
    views.push(view);
    await clock.run(view.ready(view.closing));
    await clock.pass(1700);
  }
  const seconds: number[] = [];
  fake.node('n1').status = async () => {
    seconds.push(Math.round(clock.monotonicMs() / 1000));
    throw new LogLogError('UNAVAILABLE', 'no reply');
  };
  await clock.pass(27_000);
  t.same(seconds.slice(-6), [25, 25, 25, 30, 30, 30]);
  for (const view of views) view.close(new LogLogError('CLOSED', 'done'));
});
