/** What a node reports of itself, and the single rules by which clients react. simulation.slow.ts combines them. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import { recordsService } from '../../../records/service/protocol.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';
import { all } from '../../streams/simulated-streams.js';
import type { Caller } from './deployment.js';
import { Deployment } from './deployment.js';

async function start() {
  const lines: string[] = [];
  const deployment = await Deployment.start({ seed: firstSeed, print: (line) => lines.push(line) });
  const { cluster } = deployment;
  const leader = await cluster.leader();
  const [follower, third] = cluster.others(leader);
  const run = <Result>(work: Promise<Result>) => cluster.clock.run(work);
  const isolate = (victim: SimulatedNode) => {
    for (const other of cluster.others(victim)) cluster.peers.cutSilently(victim.id, other.id);
  };
  const hangDisk = (victim: SimulatedNode, durationMs: number) => {
    const endMs = deployment.nowMs + durationMs;
    victim.diskDelayMs = () => Math.max(0, endMs - deployment.nowMs);
  };
  const timed = async (work: Promise<unknown>) => {
    const startMs = deployment.nowMs;
    await run(work);
    return deployment.nowMs - startMs;
  };
  return { deployment, cluster, leader, follower, third, lines, run, isolate, hangDisk, timed };
}

const kindOf = async (node: SimulatedNode) => (await node.status()).impairment?.kind;

/** Counts the calls of one method that reach the nodes over the network. */
function count(nodes: readonly SimulatedNode[], method: 'status' | 'relay') {
  const counter = { calls: 0 };
  for (const { service } of nodes) {
    const original = service[method].bind(service) as (...call: unknown[]) => never;
    service[method] = (...call: unknown[]) => ((counter.calls += 1), original(...call));
  }
  return counter;
}

for (const kind of ['isolated', 'disk', 'behind'] as const) {
  t.test(`only the node concerned reports '${kind}', warns once, and recovers`, async (t) => {
    const { deployment, cluster, leader, follower, third, lines, ...stage } = await start();
    const { client } = await stage.run(deployment.caller('writer'));
    await cluster.clock.pass(1000);
    if (kind === 'isolated') stage.isolate(follower);
    else if (kind === 'disk') stage.hangDisk(follower, 10_000);
    else cluster.peers.limitBandwidth(follower.id, 128_000);
    for (let round = 0; round < 60; round += 1) {
      await stage.run(client.append(Buffer.alloc(4000)));
      await cluster.clock.pass(100);
      if (round < 25 || round % 5 > 0) continue;
      t.same(await Promise.all([follower, leader, third].map(kindOf)), [kind, null, null]);
    }
    cluster.peers.heal();
    await cluster.clock.pass(30_000);
    t.equal(await kindOf(follower), undefined);
    t.equal(lines.filter((line) => line.includes('this node is impaired')).length, 1);
  });
}

t.test('a node that cannot commit refuses relayed calls at once', async (t) => {
  const { deployment, cluster, follower, run, isolate } = await start();
  isolate(follower);
  await cluster.clock.pass(4000);
  for (const right of ['append', 'read'] as const) {
    const payload = Buffer.from('{"read":[]}');
    const call = { node: follower.id, service: recordsService, right, payload };
    await t.rejects(run(deployment.admin[internal].relay(call, { timeoutMs: 100 })), {
      code: 'UNAVAILABLE',
      outcome: 'none',
      message: `node ${follower.id} is impaired: no contact with a leader`,
    });
  }
});

t.test('an application leaves its own node while the disk hangs, and returns', async (t) => {
  const { deployment, cluster, follower, run, hangDisk, timed } = await start();
  const { keys, streams } = await run(deployment.caller('app', follower));
  await run(Promise.all([keys.set('n', 0), streams.create('s')]));
  await cluster.clock.pass(2000);
  const relayed = count(cluster.nodes, 'relay');
  hangDisk(follower, 20_000);
  t.ok((await timed(Promise.all([keys.increment('n'), streams.append('s', 'a')]))) < 3000);
  t.ok(relayed.calls > 0, 'the call in flight has moved');
  relayed.calls = 0;
  t.ok((await timed(streams.append('s', 'b'))) < 100);
  t.ok(relayed.calls > 0, 'a new call goes to another node');
  await cluster.clock.pass(25_000);
  t.equal((await run(keys.get('n')))?.value, 1);
  await cluster.clock.pass(100);
  relayed.calls = 0;
  await run(keys.increment('n'));
  t.equal(relayed.calls, 0);
});

t.test('clients that know of an impaired node send it no call', async (t) => {
  const { deployment, cluster, follower, run, hangDisk, timed } = await start();
  hangDisk(follower, 60_000);
  await run(deployment.admin.append('entry'));
  await cluster.clock.pass(2000);
  const relayed = count([follower], 'relay');
  for (let index = 0; index < 12; index += 1) {
    const { client, streams } = await run(deployment.caller(`remote-${index}`));
    for (const _ of [1, 2]) {
      client[internal].view.refresh();
      await cluster.clock.pass(50);
    }
    await run(streams.create(`stream-${index}`));
    const { offset } = await run(client.append('entry'));
    t.ok((await timed(client.readPage({ offset, limit: 1, waitMs: 5000 }))) < 100);
  }
  t.equal(relayed.calls, 0);
});

t.test('an isolated former leader does not hide the quorum from idle clients', async (t) => {
  const { deployment, cluster, leader, run, isolate } = await start();
  const setup = await run(deployment.caller('setup'));
  await run(setup.streams.shard('sharded/', { logs: 1 }));
  await run(Promise.all(['s', 'sharded/s'].map((path) => setup.streams.create(path))));
  const calls: Record<string, (caller: Caller) => Promise<unknown>> = {
    key: ({ keys }) => keys.increment('n'),
    job: (caller) => caller.add({ queue: 'bull:q' }),
    'stream append': ({ streams }) => streams.append('s', 'a'),
    'sharded append': ({ streams }) => streams.append('sharded/s', 'a'),
    'sharded read': ({ streams }) => all(streams.read('sharded/s')),
  };
  const wakeUps: (() => Promise<void>)[] = [];
  for (const [feature, call] of Object.entries(calls)) {
    for (const use of ['first', 'second']) {
      const caller = await run(deployment.caller(`${use} ${feature}`));
      if (use === 'second') await run(call(caller));
      wakeUps.push(async () => {
        t.equal(caller.client[internal].view.leader.id, leader.id, 'the client is uninformed');
        const startMs = deployment.nowMs;
        await call(caller);
        const pauseMs = deployment.nowMs - startMs;
        t.ok(pauseMs < 1000, `${caller.name}: ${pauseMs} ms`);
      });
    }
  }
  isolate(leader);
  // The node now lists only itself, and the clients have not yet checked the members.
  await cluster.clock.pass(4000);
  await run(Promise.all(wakeUps.map((wakeUp) => wakeUp())));
});

t.test("a quiet application's stream write leaves its node if the store is blocked", async (t) => {
  const { deployment, cluster, follower, run, hangDisk, timed } = await start();
  const quiet = await run(deployment.caller('quiet', follower));
  const busy = await run(deployment.caller('busy'));
  await run(quiet.streams.create('s'));
  hangDisk(follower, 600_000);
  for (let index = 0; index < 140; index += 1)
    await run(busy.streams.append('s', Buffer.alloc(2 ** 20, index)));
  await cluster.clock.pass(3000);
  t.ok((await timed(quiet.streams.append('s', 'last'))) < 3000);
});

t.test("a busy application's stream writes complete although its store is blocked", async (t) => {
  const { deployment, cluster, follower, run, hangDisk, timed } = await start();
  const { streams } = await run(deployment.caller('app', follower));
  await run(streams.create('s'));
  await cluster.clock.pass(100);
  await run(streams.append('s', 'first'));
  hangDisk(follower, 600_000);
  const appends = Array.from({ length: 24 }, () => streams.append('s', Buffer.alloc(2 ** 20)));
  const durationMs = await timed(Promise.all(appends));
  t.ok(durationMs < 3000, `${durationMs} ms`);
});

t.test('other traffic on a connection does not suspend the timeout of a call', async (t) => {
  const { deployment, cluster, leader, run, timed } = await start();
  const { client, keys } = await run(deployment.caller('app'));
  await run(keys.set('key', 1));
  const echo = async () => {
    await client.append('first');
    for await (const _ of client.read({ follow: true, node: leader.id })) {
      await cluster.sleep(100);
      await client.append(Buffer.alloc(4000));
    }
  };
  void echo();
  leader.service.relay = () => new Promise(() => {});
  const durationMs = await timed(keys.get('key'));
  t.ok(durationMs >= 5000 && durationMs < 6000, `${durationMs} ms`);
});

t.test('the waiting readers of many logs share one status request per second', async (t) => {
  const { deployment, cluster, run } = await start();
  const { client } = await run(deployment.caller('reader'));
  const requests = count(cluster.nodes, 'status');
  const perSecond = async () => {
    await cluster.clock.pass(20_000);
    requests.calls = 0;
    await cluster.clock.pass(10_000);
    return requests.calls / 10;
  };
  const names = Array.from({ length: 8 }, (_, index) => `log-${index}`);
  for (const name of names) await run(client.logs.create(name));
  const idle = await perSecond();
  for (const name of [...names, ...names])
    void client.log(name).read({ follow: true })[Symbol.asyncIterator]().next();
  const added = (await perSecond()) - idle;
  t.ok(added > 0 && added <= 3.5, `${added} requests per second for three nodes`);
});

t.test('only the replacement of the whole cluster breaks a client', async (t) => {
  const { cluster, follower, run } = await start();
  const other = new SimulatedCluster({ seed: firstSeed + 1, clock: cluster.clock });
  await run(Promise.all(other.nodes.map((node) => node.start())));
  const client = cluster.client('known');
  const refresh = () => (client[internal].view.refresh(), cluster.clock.pass(200));
  const redirect = ({ id, address }: SimulatedNode) => {
    const { server } = other.node(id);
    if (server !== undefined) cluster.clients.redirect(address, server);
  };
  await run(client.append('before'));
  redirect(follower);
  await refresh();
  await t.resolves(run(client.append('one address')));
  cluster.nodes.forEach(redirect);
  await t.rejects(run(client.end()), { code: 'WRONG_CLUSTER' });
  cluster.clients.heal();
  await refresh();
  await t.resolves(run(client.append('after')));
});

t.test('a leaderless node in a later term does not hide the leader', async (t) => {
  const { cluster, follower, run } = await start();
  const status = await follower.status();
  const term = status.term + 1;
  follower.service.status = async () => ({ ...status, role: 'candidate', term, leader: { term } });
  for (let index = 0; index < 6; index += 1) {
    const client = cluster.client(`client-${index}`);
    await run(client.status());
    await t.resolves(run(client.append('entry', { timeoutMs: 1000 })));
  }
});

t.test('if the client alone cannot reach the leader, the error begins with that', async (t) => {
  const { cluster, leader, run } = await start();
  cluster.clients.cut('cut', leader.address);
  await t.rejects(run(cluster.client('cut').append('entry', { timeoutMs: 3000 })), {
    message: new RegExp(`NO_LEADER: this client cannot reach the leader ${leader.id} at `),
  });
});

for (const stallAtMs of [5000, 6100, 7200]) {
  t.test(`an election ${stallAtMs} ms into a slow upload does not restart it`, async (t) => {
    const { deployment, cluster, leader, follower, third, run, hangDisk, timed } = await start();
    cluster.clients.limitBandwidth('slow', 1e6);
    const slow = await run(deployment.caller('slow'));
    const fast = await run(deployment.caller('fast'));
    await run(slow.streams.create('large', { contentType: 'application/octet-stream' }));
    const { term } = await leader.status();
    const stall = async () => {
      await cluster.sleep(stallAtMs);
      for (const node of [leader, follower, third]) hangDisk(node, 2000);
      await fast.client.append('waits for the disks');
    };
    // The link needs 10 s.
    const upload = slow.streams.append('large', Buffer.alloc(1_250_000));
    const ms = await timed(Promise.all([upload, stall()]));
    t.ok(ms < 14_000, `${ms} ms`);
    t.ok((await leader.status()).term > term);
  });
}
