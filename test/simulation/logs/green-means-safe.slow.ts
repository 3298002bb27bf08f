/** Readiness, promotion, leadership and `loglog status` while a node answers, but cannot do its work. */
import t from 'tap';
import { awaitCatchUp } from '../../../cli/serve/await-catch-up.js';
import { deferred } from '../../../common/call-scope.js';
import { isPassed, readinessOf } from '../../../common/node-checks.js';
import { activities, during } from '../../../proto/activities.js';
import type { MemberChange } from '../../../proto/service.js';
import { recordsService } from '../../../records/service/protocol.js';
import { internal } from '../../../client/internal.js';
import { Host, openStreams } from '../../../embed/machines.js';
import type { MachineLog } from '../../../machine/machine.js';
import { streamsService } from '../../../streams/routing/relay-frames.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { LogsCluster } from '../../server/logs/logs-cluster.js';
import { statusReport } from '../../support/status-report.js';

const all = ['n1', 'n2', 'n3'];

async function start(count = 3, service = streamsService) {
  const site = await LogsCluster.start(count, { probesAddresses: true });
  const { cluster } = site;
  for (const node of cluster.nodes)
    node.service.relays.register(service, async () => Buffer.alloc(0));
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const report = () => site.run(statusReport(site.admin, 1000));
  /** Blocks the client ports of these nodes for all other nodes. */
  const block = (...targets: SimulatedNode[]) => {
    for (const { address } of targets)
      for (const { id } of cluster.nodes) cluster.clients.cutOneWay(id, address, 'request');
  };
  /** The running nodes that are unready at any time in this period. */
  const unreadyWithin = async (durationMs: number) => {
    const ids = new Set<string>();
    for (let ms = 0; ms < durationMs; ms += 50) {
      await site.pass(50);
      for (const node of cluster.nodes)
        if (node.isRunning && !isPassed(readinessOf(await node.status()))) ids.add(node.id);
    }
    return [...ids].toSorted();
  };
  return { site, cluster, leader, follower, report, block, unreadyWithin };
}

for (const log of [undefined, 'a'])
  t.test(`a disk hangs under ${log ? 'a named' : 'the default'} log`, async (t) => {
    const { site, cluster, leader, report, unreadyWithin } = await start();
    await site.create('a');
    await site.pass(2000);
    t.match(await report(), { isClean: true, text: '1 of 3 hosts may be lost' });
    const leaders = [leader.id, (await site.info('a')).leader];
    const victim = cluster.node(all.find((id) => !leaders.includes(id)) ?? '');
    victim.diskDelayMs = () => 10_000;
    await site.run((log ? site.admin.log(log) : site.admin).append('x'));
    t.same(await unreadyWithin(3000), [], 'a short stall is tolerated');
    t.same(await unreadyWithin(3000), [victim.id]);
    t.match(await report(), { isClean: false, text: /0 of 3 hosts[^]*is not ready \(disk\)/ });
    victim.diskDelayMs = () => 0;
    await site.pass(12_000);
    t.same(await unreadyWithin(1000), []);
  });

for (const log of [undefined, 'a'])
  t.test(`a node returns far behind in ${log ? 'a named' : 'the default'} log`, async (t) => {
    const { site, cluster, follower } = await start();
    await site.create('a');
    const client = log ? site.admin.log(log) : site.admin;
    await site.run(follower.stop());
    for (let i = 0; i < 40; i += 1) await site.run(client.append(Buffer.alloc(100_000)));
    cluster.peers.limitBandwidth(follower.id, 8_000_000);
    follower.diskDelayMs = () => 50;
    await site.start(follower.id);
    const isReady = async () => isPassed(readinessOf(await follower.status()));
    const notified = awaitCatchUp(() => follower.status(), cluster.clock).then(isReady);
    while (!(await isReady())) await site.pass(20);
    const { nodes } = await site.run(client.status({ node: follower.id }));
    t.ok(nodes.some((node) => node.reachable && node.durableOffset > 2_900_000));
    t.ok(await site.run(notified), 'systemd waits too');
  });

t.test('an isolated leader is unready, and its followers stay ready', async (t) => {
  const { site, cluster, leader, report, unreadyWithin } = await start();
  await site.create('a');
  await site.pass(1000);
  for (const { id } of cluster.others(leader)) cluster.peers.cutSilently(leader.id, id);
  t.same(await unreadyWithin(10_000), [leader.id]);
  t.match(await report(), { isClean: false, text: `${leader.id} is not ready (isolated)` });
});

t.test('a node is unready while its streams replay', async (t) => {
  const { follower, unreadyWithin } = await start();
  const replay = deferred<void>();
  const ended = during(follower.service.relays, activities.replaying, () => replay.promise);
  t.same(await unreadyWithin(100), [follower.id]);
  replay.resolve();
  await ended;
  t.same(await unreadyWithin(100), []);
});

t.test('a named log limits the fault tolerance', async (t) => {
  const { site, report } = await start();
  await site.create('a', ['n1']);
  t.match(await report(), { isClean: true, text: '0 of 3 hosts may be lost, limited by log a' });
});

t.test('a leader with a blocked client port gives up every log, and regains none', async (t) => {
  const { site, cluster, leader, report, block, unreadyWithin } = await start();
  for (const name of ['a', 'b', 'c']) await site.create(name);
  await site.pass(6000);
  t.same(await site.leaderCounts(), [1, 1, 1]);
  block(leader);
  await site.pass(3500);
  t.not((await cluster.leader()).id, leader.id);
  for (let second = 0; second < 10; second += 1) {
    t.equal((await site.leaderCounts())[all.indexOf(leader.id)], 0);
    t.same(await unreadyWithin(1000), [], 'outside clients may still reach it');
  }
  t.match(await report(), { text: `${leader.id} avoids leadership` });
  cluster.clients.heal();
  await site.pass(12_000);
  t.same(await site.leaderCounts(), [1, 1, 1]);
  t.same(await unreadyWithin(1000), []);
});

t.test('a follower that reaches no client address affects only itself', async (t) => {
  const { cluster, leader, follower, unreadyWithin } = await start();
  await unreadyWithin(2000);
  for (const { address } of cluster.nodes) cluster.clients.cut(follower.id, address);
  t.same(await unreadyWithin(10_000), [follower.id]);
  t.equal((await cluster.leader()).id, leader.id);
});

t.test('nodes without streams work and grow although no address is reached', async (t) => {
  const { site, cluster, leader, report, block, unreadyWithin } = await start(5, recordsService);
  block(...cluster.nodes);
  const { term } = await leader.status();
  t.same(await unreadyWithin(10_000), []);
  await site.run(site.admin.changeMembers({ type: 'voters', voters: [...all, 'n4', 'n5'] }));
  t.equal((await leader.status()).term, term);
  t.match(await report(), { isClean: true, text: '2 of 5 hosts may be lost' });
});

t.test('streams on standby need client addresses only after their first use', async (t) => {
  const { site, cluster, block, unreadyWithin } = await start(3, recordsService);
  const hosts = cluster.nodes.map(
    ({ id, service }) =>
      new Host({ id, client: () => cluster.client(), [internal]: service.relays } as MachineLog),
  );
  const settings = { directory: undefined, streams: {}, isStandby: true };
  const opened = await site.run(Promise.all(hosts.map((host) => openStreams(host, settings))));
  block(...cluster.nodes);
  t.same(await unreadyWithin(8000), []);
  for (const [index, streams] of opened.entries()) await site.run(streams.create(`${index}`));
  t.equal((await unreadyWithin(8000)).length, 2, 'the followers cannot reach the leader');
  await site.run(Promise.all(hosts.map((host) => host.close())));
});

t.test('learners with streams that no node reaches are ready, but not promoted', async (t) => {
  const { site, cluster, report, block, unreadyWithin } = await start(5);
  await site.pass(1000);
  block(cluster.node('n4'), cluster.node('n5'));
  t.same(await unreadyWithin(4000), []);
  const promote = () =>
    site.run(site.admin.changeMembers({ type: 'voters', voters: [...all, 'n4', 'n5'] }));
  await t.rejects(promote(), { code: 'CHANGE_REJECTED', message: /client address .* of n4/ });
  t.match(await report(), { text: /n5 does not vote: n\d cannot reach/ });
  for (const id of all) cluster.clients.cutOneWay('n4', cluster.node(id).address, 'request');
  t.same(await unreadyWithin(4000), ['n4'], 'a learner must reach the leader');
  cluster.clients.heal();
  await site.pass(6000);
  await t.resolves(promote());
});

t.test('learners that catch up before their first report are not promoted', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, spares: 2, probesAddresses: true });
  const admin = cluster.client();
  const change = (request: MemberChange) => cluster.clock.run(admin.changeMembers(request));
  for (const node of cluster.nodes)
    node.service.relays.register(streamsService, async () => Buffer.alloc(0));
  // A node's report is part of its `time` message.
  cluster.peers.passes = (_from, _to, { type }) => type !== 'time';
  for (const { id, peerAddress: address } of cluster.nodes.slice(1))
    await change({ type: 'add', id, address });
  const promote = () => change({ type: 'voters', voters: all });
  await t.rejects(promote(), { code: 'CHANGE_REJECTED', message: /n2 has not reported to n1/ });
  cluster.peers.passes = () => true;
  await t.resolves(promote());
});
