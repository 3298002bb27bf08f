/** After each fault of its connections, a running client must do in time what a new one can. */
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { guaranteedMs } from '../../../client/timing.js';
import { diceOf } from '../../../testing/seeded-random.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { seeds } from '../../support/seeds.js';

/** Returns the limit that applies once the network is healed. */
type Fault = (cluster: SimulatedCluster, addresses: readonly string[]) => number;

const stall =
  (stage: 'connecting' | 'securing' | 'greeting' | 'identifying'): Fault =>
  ({ clients }, addresses) => {
    for (const address of addresses) {
      clients.sockets.stall(address, stage);
      clients.leave(address);
    }
    return guaranteedMs.recovery;
  };

const faults: Readonly<Record<string, Fault>> = {
  connecting: stall('connecting'),
  securing: stall('securing'),
  greeting: stall('greeting'),
  identifying: stall('identifying'),
  forgotten({ clients }, addresses) {
    for (const address of addresses) clients.sockets.forget(address);
    return guaranteedMs.silentRecovery;
  },
  misresolved({ clients, random }, addresses) {
    for (const address of addresses) {
      clients.sockets.misresolve(address, diceOf(random).pick(addresses));
      clients.leave(address);
    }
    return guaranteedMs.recovery;
  },
};

async function readAll(client: Client): Promise<void> {
  for await (const _ of client.read());
}

for (const seed of seeds(6, 100)) {
  t.test(`seed ${seed}`, async (t) => {
    const cluster = await SimulatedCluster.start({ seed, size: seed % 3 === 0 ? 1 : 3 });
    const { clock } = cluster;
    const { below, pick } = diceOf(cluster.random);
    const addresses = cluster.nodes.map(({ address }) => address);
    const [busy, follower] = [cluster.client('busy'), cluster.client('follower')];
    const [sent, read] = [[] as string[], [] as string[]];
    const send = (): void => void busy.append(sent[sent.push(`busy ${sent.length}`) - 1] ?? '');
    void (async () => {
      for await (const { data } of follower.read({ follow: true }))
        if (data.includes('busy')) read.push(String(data));
    })();
    const idle = Object.entries<(client: Client) => Promise<unknown>>({
      append: (client) => client.append('idle'),
      keyed: (client) => client.append('idle', { key: `key ${sent.length}` }),
      end: (client) => client.end(),
      read: readAll,
    }).map(([name, call]) => ({ name, call, client: cluster.client(name) }));
    await clock.run(Promise.all(idle.map(({ call, client }) => call(client))));

    for (const [fault, begin] of Object.entries(faults)) {
      const limitMs = begin(cluster, addresses);
      for (let left = pick([0, below(20)]); left > 0; left -= 1) {
        send();
        await clock.pass(below(1000));
      }
      cluster.clients.heal();
      const fresh = cluster.client('new');
      await clock.run(fresh.transfer(pick(cluster.nodes).id).then(() => fresh.append('new')));
      await clock.run(fresh.close());
      const late = new Set(idle.map(({ name }) => name));
      for (const { name, call, client } of idle) void call(client).then(() => late.delete(name));
      send();
      await clock.pass(limitMs);
      t.same({ late: [...late], read }, { late: [], read: sent }, fault);
    }
  });
}

t.test('an error names the leader that the client cannot reach', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 3 });
  const leader = await cluster.leader();
  cluster.clients.sockets.stall(leader.address, 'connecting');
  const client = cluster.client('remote');
  const message = new RegExp(`cannot reach the leader ${leader.id} at ${leader.address} `);
  for (const options of [{ timeoutMs: 500 }, {}, { key: 'key' }])
    await t.rejects(cluster.clock.run(client.append('entry', options)), { message });
});
