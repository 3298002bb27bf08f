/** Clients of named logs, against simulated nodes. */
import t from 'tap';
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import { Machine } from '../../machine/machine.js';
import { ProcessClock } from '../../testing/process-clock.js';
import type { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { LogsCluster } from '../server/logs/logs-cluster.js';
import { add } from '../machine/machine-fixture.js';

const unknownLog = { code: 'UNKNOWN_LOG' };

/** Runs `body` in virtual time. The nodes after n3 are learners of the default log. */
async function withCluster(
  size: number,
  body: (cluster: SimulatedCluster, admin: Client) => Promise<void>,
): Promise<void> {
  const { cluster, admin } = await LogsCluster.start(size);
  await cluster.clock.run(body(cluster, admin));
  await cluster.close();
}

/** A client in the process of a node. It records its connections, and the nodes that it tails. */
function localClient(
  cluster: SimulatedCluster,
  id: string,
): { client: Client; connected: string[]; tailed: string[] } {
  const clock = new ProcessClock(cluster.clock, 0);
  const network = cluster.clients.transport(id, clock);
  const connected: string[] = [];
  const tailed: string[] = [];
  const client = createClient({
    clock,
    random: cluster.random,
    seeds: [cluster.node(id).address],
    localNode: id,
    transport: {
      open(address) {
        const node = cluster.nodes.find((each) => each.address === address)?.id ?? address;
        const { service } = network.open(address);
        connected.push(node);
        const tail: typeof service.tail = (request, handlers) => {
          tailed.push(node);
          return service.tail(request, handlers);
        };
        return {
          service: { ...service, tail },
          close: () => connected.splice(connected.indexOf(node), 1),
        };
      },
    },
  });
  return { client, connected, tailed };
}

async function texts(client: Client, follow = false): Promise<string[]> {
  const found: string[] = [];
  for await (const { data } of client.read({ follow })) found.push(data.toString());
  return found;
}

t.test('logs are separate, and their clients share the connections', (t) =>
  withCluster(3, async (cluster) => {
    const { client, connected } = localClient(cluster, 'n1');
    for (const name of ['a', 'b']) {
      await client.logs.create(name);
      await client.log(name).append(`to ${name}`);
    }
    const [a, b] = [client.log('a'), client.log('b')];
    t.same([await texts(a), await texts(b), await texts(client)], [['to a'], ['to b'], []]);
    t.same(connected.toSorted(), ['n1', 'n2', 'n3']);
    t.equal(b.log('a'), a);
    await a.close();
    t.same(await texts(client.log('a')), ['to a'], 'a closed client is replaced');
    await b.writer().write('flushed');
    await client.close();
    t.same(connected, []);
    await t.rejects(b.append('late'), { code: 'CLOSED' });
    t.same(await texts(cluster.client().log('b')), ['to b', 'flushed']);
  }),
);

t.test('calls on an unknown log fail at once, and succeed after it is created', (t) =>
  withCluster(3, async ({ clock }, admin) => {
    await admin.end();
    t.throws(() => admin.log('../x'), { code: 'INVALID_ARGUMENT' });
    const log = admin.log('later');
    const startMs = clock.monotonicMs();
    await t.rejects(log.append('x'), { ...unknownLog, outcome: 'none' });
    await t.rejects(log.append('x', { key: 'k' }), unknownLog);
    await t.rejects(texts(log), unknownLog);
    await t.rejects(log.status(), unknownLog);
    await t.rejects(admin.logs.delete('later'), unknownLog);
    await t.rejects(admin.logs.move('later', ['n1']), unknownLog);
    t.ok(clock.monotonicMs() - startMs < 500);
    await admin.logs.create('later');
    await log.append('y');
    t.same([await texts(log), await texts(admin)], [['y'], []]);
  }),
);

t.test('a deletion ends readers and writers, and a reused name is another log', (t) =>
  withCluster(3, async (cluster, admin) => {
    await admin.logs.create('a');
    const [writing, idle] = [cluster.client('writer'), cluster.client('idle').log('a')];
    const writer = writing.log('a').writer();
    await writer.write('old');
    await writer.flush();
    await Promise.all([idle.ready(), admin.log('a').ready()]);
    const reading = t.rejects(texts(cluster.client('reader').log('a'), true), unknownLog);
    await cluster.sleep(100);
    await admin.logs.delete('a');
    const deletedMs = cluster.clock.monotonicMs();
    await reading;
    t.ok(cluster.clock.monotonicMs() - deletedMs < 2000);
    await admin.logs.create('a');
    await t.rejects(async () => {
      await writer.write('lost');
      await writer.flush();
    }, unknownLog);
    await t.rejects(idle.append('lost'), unknownLog);
    await t.rejects(idle.end(), unknownLog);
    await writing.log('a').append('new');
    t.same(await texts(admin.log('a')), ['new']);
  }),
);

t.test('idle clients find a log whose replicas have all moved', (t) =>
  withCluster(6, async (cluster, admin) => {
    await admin.logs.create('a', { nodes: ['n4', 'n5', 'n6'] });
    const open = (name: string): Client => cluster.client(name).log('a');
    const [writer, reader, observer] = [open('writer'), open('reader'), open('observer')];
    const unused = open('unused');
    const large = 'x'.repeat(20_000);
    await Promise.all([writer.append(large), reader.ready(), observer.ready(), unused.ready()]);
    await admin.logs.move('a', ['n1', 'n2', 'n3']);
    for (const node of cluster.nodes.slice(3)) node.crash();
    for (let i = 0; i < 3; i += 1) await writer.append(large);
    await unused.append('first', { timeoutMs: 3000 });
    t.equal((await texts(reader)).length, 5);
    const { nodes } = await observer.status();
    t.same(
      nodes.map(({ id }) => id),
      ['n1', 'n2', 'n3'],
    );
    t.ok(
      nodes.some((node) => node.reachable && node.staged.stagedBatches > 0),
      'bodies go to the new nodes',
    );
  }),
);

t.test('a log is found and used while the default log has no quorum', (t) =>
  withCluster(4, async (cluster, admin) => {
    await admin.logs.create('a', { nodes: ['n4'] });
    await admin.log('a').append('before');
    for (const id of ['n1', 'n2']) cluster.node(id).crash();
    await admin.log('a').append('during');
    const { client } = localClient(cluster, 'n3');
    t.same(await texts(client.log('a')), ['before', 'during']);
    t.match((await client.logs.list({ linearizable: false })).logs, [{ name: 'a' }]);
    const message = /cannot find log b/;
    await t.rejects(
      client.log('b').append('x'),
      { code: 'DEADLINE', message },
      'absence is not certain',
    );
  }),
);

t.test('a node that does not know the id yet is not taken for another cluster', (t) =>
  withCluster(3, async (cluster, admin) => {
    const { id } = await admin.logs.create('a', { nodes: ['n1'] });
    await admin.log('a').append('x');
    const { service } = cluster.node('n1');
    const original = { ...service };
    const foreign = <Request extends { clusterId?: string }>(request: Request): Request =>
      request.clusterId === id ? { ...request, clusterId: 'unknown' } : request;
    service.status = (request, signal) => original.status(foreign(request), signal);
    service.tail = (request, handlers) => original.tail(foreign(request), handlers);
    const reads = Promise.all([texts(admin.log('a')), texts(cluster.client().log('a'))]);
    await cluster.sleep(1000);
    Object.assign(service, original);
    t.same(await reads, [['x'], ['x']]);
  }),
);

t.test('a machine reads from its own node whenever that has a replica', (t) =>
  withCluster(4, async (cluster, admin) => {
    await admin.logs.create('a', { nodes: ['n2', 'n3', 'n4'] });
    const { client, tailed } = localClient(cluster, 'n4');
    const machine = await Machine.open(client.log('a'), { name: 'counter', apply: add });
    t.equal(await machine.submit('1'), 1);
    t.same([...new Set(tailed)], ['n4']);
    await admin.logs.move('a', ['n1', 'n2', 'n3']);
    t.equal(await machine.submit('2'), 3);
    t.not(tailed.at(-1), 'n4');
    await admin.logs.move('a', ['n2', 'n3', 'n4']);
    await cluster.sleep(20_000);
    t.equal(await machine.submit('3'), 6);
    t.equal(tailed.at(-1), 'n4');
    await machine.close();
  }),
);

t.test('a move that does not complete says why, and can be superseded', (t) =>
  withCluster(4, async (cluster, { logs }) => {
    await logs.create('a', { nodes: ['n4'] });
    cluster.node('n4').crash();
    const message = /continues in the background.*n4: /;
    await t.rejects(logs.move('a', ['n1'], { timeoutMs: 10_000 }), { code: 'DEADLINE', message });
    const first = t.rejects(logs.move('a', ['n1']), { code: 'CHANGE_REJECTED' });
    await cluster.sleep(100);
    const second = logs.move('a', ['n2']);
    await first;
    await cluster.node('n4').start();
    t.match(await second, { state: 'ready', nodes: ['n2'] });
    await t.rejects(logs.create('b', { nodes: [] }), { code: 'INVALID_ARGUMENT' });
    await t.rejects(logs.retain('a', { retainBytes: -1 }), { code: 'INVALID_ARGUMENT' });
  }),
);
