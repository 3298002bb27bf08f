/** The network hops of one awaited call. Every hop takes the same virtual time, and nothing else takes any. */
import t from 'tap';
import { lateReplyMs } from '../../../client/timing.js';
import { ownNodeWaitMs } from '../../../machine/end-requests.js';
import type { PeerMessage } from '../../../server/peers/peer-messages.js';
import { firstSeed } from '../../support/seeds.js';
import { Deployment } from './deployment.js';

const hopMs = 10;

async function start(size = 3) {
  const deployment = await Deployment.start({ seed: firstSeed, size });
  const { cluster } = deployment;
  const { clock, peers, clients, nodes } = cluster;
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const member = await clock.run(deployment.caller('member', follower));
  const remote = await clock.run(deployment.caller('remote'));
  await clock.run(member.keys.set('key', 0));
  await clock.pass(3000);
  peers.delayMsMax = 0;
  for (const to of nodes) {
    // Unlike the delay of one link, this also applies to named logs. Both ends add theirs.
    peers.slow(to.id, () => hopMs / 2);
    clients.setDelay('remote', to.address, () => hopMs);
    for (const from of nodes.filter((node) => node !== to)) {
      clients.setDelay(from.id, to.address, () => hopMs);
    }
  }
  const hopsOf = async (call: () => Promise<unknown>) => {
    const startMs = deployment.nowMs;
    const endMs = await clock.run(call().then(() => deployment.nowMs));
    return Math.round((endMs - startMs) / hopMs);
  };
  /** The distinct hop counts of consecutive calls, after one that opens the connections. */
  const hops = async (call: () => Promise<unknown>) => {
    await hopsOf(call);
    await clock.pass(1000);
    const counts = new Set<number>();
    for (let count = 0; count < 20; count += 1) counts.add(await hopsOf(call));
    return [...counts];
  };
  return { deployment, cluster, leader, follower, member, remote, hops, hopsOf };
}

t.test("a follower's read takes 2 hops", async (t) => {
  const { member, hops } = await start();
  t.strictSame(await hops(() => member.keys.get('key')), [2]);
});

t.test('with five voters, it takes 4, unless another round is in progress', async (t) => {
  const { member, hops } = await start(5);
  t.equal(Math.min(...(await hops(() => member.keys.get('key')))), 4);
});

t.test("a follower's write takes 2 hops, also directly after another", async (t) => {
  const { member, hops } = await start();
  t.strictSame(await hops(() => member.keys.set('key', 1)), [2]);
});

t.test("a follower's write does not wait for the acknowledgements of earlier ones", async (t) => {
  const { cluster, leader, member, hopsOf } = await start();
  // The leader hears no follower, so it acknowledges nothing.
  cluster.peers.passesInOtherLogs = (from) => from === leader.id;
  for (let elapsedMs = 0; elapsedMs <= lateReplyMs + 2 * hopMs; elapsedMs += 2 * hopMs) {
    t.equal(await hopsOf(() => member.keys.set('key', elapsedMs)), 2);
  }
});

t.test("a client's stream append takes 4 hops, also to every shard", async (t) => {
  const { cluster, member, remote, hops } = await start();
  await cluster.clock.run(member.streams.shard('sharded/', { logs: 3 }));
  await cluster.clock.pass(20_000);
  for (const path of ['plain', ...['a', 'b', 'c', 'd', 'e', 'f'].map((key) => `sharded/${key}`)]) {
    await cluster.clock.run(remote.streams.create(path));
    t.strictSame(await hops(() => remote.streams.append(path, 'data')), [4], path);
  }
});

// With three voters, a write through a follower takes 4 hops as well, unless that follower is slow.
t.test("a shard's writes go to its own leader", async (t) => {
  const { deployment, cluster, leader, member, remote, hops } = await start();
  await cluster.clock.run(member.streams.shard('sharded/', { logs: 1 }));
  await cluster.clock.pass(20_000);
  const { logs } = await cluster.clock.run(deployment.admin.logs.list());
  if (logs[0]?.leader === leader.id) await cluster.clock.run(deployment.admin.transfer());
  t.not((await cluster.leader()).id, logs[0]?.leader, 'the default log has another leader');
  await cluster.clock.run(remote.streams.create('sharded/a'));
  for (const { id } of cluster.nodes.filter((node) => node.id !== logs[0]?.leader)) {
    cluster.peers.slow(id, () => 2 * hopMs);
    t.strictSame(await hops(() => remote.streams.append('sharded/a', 'data')), [4], id);
    cluster.peers.slow(id, () => hopMs / 2);
  }
});

t.test('stream writes return to a leader that has failed once', async (t) => {
  const { cluster, leader, remote, hops } = await start();
  const append = () => remote.streams.append('s', 'data');
  await cluster.clock.run(remote.streams.create('s'));
  cluster.clients.cut('remote', leader.address);
  await cluster.clock.run(append());
  cluster.clients.join('remote', leader.address);
  await cluster.clock.pass(31_000);
  let calls = 0;
  const relay = leader.service.relay.bind(leader.service);
  leader.service.relay = (...call) => ((calls += 1), relay(...call));
  await hops(append);
  t.ok(calls >= 20, `${calls} calls`);
});

t.test("reads continue if one follower dies while the other's disk hangs", async (t) => {
  const { cluster, leader, remote } = await start();
  const [dying, hung] = cluster.others(leader);
  hung.diskDelayMs = () => 600_000;
  for (let count = 0; count < 100; count += 1) await cluster.clock.run(remote.client.append('a'));
  dying.pause(600_000);
  remote.client.append('uncommitted').catch(() => undefined);
  await cluster.clock.pass(200);
  await t.resolves(cluster.clock.run(remote.client.end({ timeoutMs: 1000 })));
});

t.test('the readers of a stream are spread over the nodes', async (t) => {
  const { deployment, cluster, member } = await start();
  await cluster.clock.run(member.streams.create('s'));
  const used = new Set<string>();
  for (const { id, service } of cluster.nodes) {
    const relay = service.relay.bind(service);
    service.relay = (request, ...rest) => {
      if (request.payload.includes('"wait"')) used.add(id);
      return relay(request, ...rest);
    };
  }
  for (let index = 0; index < 24; index += 1) {
    const { streams } = await cluster.clock.run(deployment.caller(`reader-${index}`));
    await cluster.clock.run(streams.create(`own-${index}`));
    void streams.read('s', { follow: true })[Symbol.asyncIterator]().next();
  }
  await cluster.clock.pass(1000);
  t.equal(used.size, 3);
});

t.test("a client's append reaches a follower's reader in 3 hops", async (t) => {
  const { cluster, follower, remote, hopsOf } = await start();
  const { client } = remote;
  const { end: from } = await cluster.clock.run(client.append('first'));
  const reader = client.read({ from, follow: true, node: follower.id })[Symbol.asyncIterator]();
  for (let count = 0; count < 5; count += 1) {
    const entry = reader.next();
    await cluster.clock.pass(200);
    const appended = client.append('next');
    t.equal(await hopsOf(() => entry), 3);
    await cluster.clock.run(appended);
  }
});

t.test('the leader accepts an offset that only a follower knows to be committed', async (t) => {
  const { cluster, leader, follower, remote } = await start();
  const { client } = remote;
  const { signal } = new AbortController();
  const uses: Record<string, (offset: number) => Promise<unknown>> = {
    end: async (offset) => t.ok((await client.end()).end >= offset),
    condition: (expect) =>
      leader.service.append({ entries: [Buffer.from('next')], expect }, signal),
    trim: (offset) => client.trim(offset),
    cursor: (offset) => leader.service.saveCursor({ name: 'reader', offset }, signal),
    page: (offset) => client.readPage({ offset, limit: 1000, node: leader.id }),
  };
  // A trim passes no cursor.
  for (const { name } of await cluster.clock.run(client.cursors()))
    await cluster.clock.run(client.cursor(name).remove());
  await cluster.clock.run(client.append('first'));
  for (const { id } of cluster.others(leader))
    cluster.peers.setDelay(id, leader.id, () => 20 * hopMs);
  for (const [name, use] of Object.entries(uses)) {
    const appended = client.append(name);
    await cluster.clock.pass(3 * hopMs);
    const { commitOffset } = await follower.status();
    t.ok(commitOffset > (await leader.status()).commitOffset);
    await t.resolves(cluster.clock.run(Promise.all([use(commitOffset), appended])), name);
  }
});

t.test('only one read waits for a follower whose peer links have fallen silent', async (t) => {
  const { cluster, follower, member, hopsOf } = await start();
  const read = () => hopsOf(() => member.keys.get('key'));
  await read();
  cluster.peers.passesInOtherLogs = (from) => from !== follower.id;
  t.strictSame([await read(), await read()], [ownNodeWaitMs / hopMs + 4, 4]);
});

t.test('a restarted follower does not reuse the ReadIndex ids of its former process', async (t) => {
  const { deployment, cluster, follower } = await start();
  const requests: Extract<PeerMessage, { type: 'readIndexRequest' }>[] = [];
  cluster.peers.passes = (from, _to, message) => {
    if (from === follower.id && message.type === 'readIndexRequest') requests.push(message);
    return true;
  };
  for (let restart = 0; restart < 2; restart += 1) {
    const count = requests.length;
    deployment.kill(follower);
    await cluster.clock.run(follower.start());
    await cluster.clock.pass(2000);
    await cluster.clock.run(
      follower.service.end({ linearizable: true }, new AbortController().signal),
    );
    t.ok(requests.length > count);
  }
  t.equal(new Set(requests.map(({ id }) => id)).size, requests.length, 'no id is used twice');
});
