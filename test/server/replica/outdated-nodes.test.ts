/** Nodes that were removed, wiped or restored from an older copy mislead neither clients nor peers. */
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { recover, startAlone } from '../../../testing/disaster-recovery.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';

async function started(options: ClusterOptions = {}) {
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const cluster = await SimulatedCluster.start({ ...options, node: { logger } });
  const client = cluster.client();
  await cluster.clock.run(client.append('first'));
  await cluster.settled(cluster.founders);
  return { cluster, client, clock: cluster.clock, warnings };
}

t.test('a removed node reports its removal, and clients list the current members', async (t) => {
  const { cluster, client, clock, warnings } = await started({ spares: 1 });
  const earlier = cluster.client('earlier');
  await clock.run(earlier.status());
  await clock.run(client.changeMembers({ type: 'add', id: 'n4', address: 'n4:1' }));
  await clock.run(client.changeMembers({ type: 'replace', id: 'n1', by: 'n4' }));
  await clock.pass(5000);
  t.equal(warnings.filter((message) => /was removed/.test(message)).length, 1);
  t.equal((await cluster.node('n1').status()).removed, true);
  t.match((await clock.run(earlier.status())).nodes, [{ id: 'n2' }, { id: 'n3' }, { id: 'n4' }]);
  for (const node of cluster.nodes.slice(1)) node.pause(100);
  const { nodes } = await clock.run(cluster.client('new').status());
  t.same(
    nodes.map(({ id }) => id),
    ['n2', 'n3', 'n4'],
  );
  await cluster.close();
});

t.test('an older copy is detected after the leader has stepped down', async (t) => {
  const { cluster, client, clock, warnings } = await started();
  const leader = await cluster.leader();
  const [down, restored] = cluster.others(leader);
  const copy = restored.disk.snapshot();
  down.crash();
  await clock.run(client.append('on two nodes'));
  restored.crash();
  await cluster.until('no leader', async () => (await leader.status()).role !== 'leader');
  restored.disk.restore(copy);
  await clock.run(restored.start());
  await clock.pass(3000);
  t.not((await restored.status()).incarnation, 1);
  t.match(warnings, [/new incarnation/]);
  await clock.run(down.start());
  await cluster.settled();
  t.equal((await clock.run(collect(client.read({ node: restored.id })))).length, 2);
  await cluster.close();
});

t.test(
  'a node keeps committed entries that a reverted member has lost, also after restarts',
  async (t) => {
    const { cluster, client, clock } = await started();
    const leader = await cluster.leader();
    const [down, reverted] = cluster.others(leader);
    const copy = reverted.disk.snapshot();
    down.crash();
    await clock.run(client.append('on two nodes'));
    reverted.crash();
    cluster.peers.isolate(leader.id, [down.id, reverted.id]);
    reverted.disk.restore(copy);
    await clock.run(Promise.all([down.start(), reverted.start()]));
    await clock.pass(8000);
    cluster.peers.heal();
    for (let restarts = 0; restarts < 2; restarts += 1) {
      await cluster.until('the conflict', async () => leader.failure !== null);
      t.match(leader.failure, { code: 'DATA_CORRUPT', message: /Copy this data directory/ });
      leader.crash();
      await clock.run(leader.start());
    }
    await recover(cluster, leader);
    await startAlone(cluster, leader);
    const entries = await clock.run(collect(cluster.client('later').read()));
    t.same(
      entries.map(({ data }) => String(data)),
      ['first', 'on two nodes'],
    );
    await cluster.close();
  },
);

t.test('two wiped nodes do not delay a read from the third', async (t) => {
  const { cluster, clock } = await started();
  const survivor = cluster.node('n3');
  const wiped = cluster.others(survivor);
  for (const node of wiped) {
    node.crash();
    node.disk.wipe();
  }
  await clock.run(Promise.all(wiped.map((node) => node.start())));
  await clock.pass(3000);
  for (let round = 0; round < 6; round += 1) {
    const startMs = clock.monotonicMs();
    survivor.pause(100);
    const entries = cluster.client(`reader ${round}`).read()[Symbol.asyncIterator]();
    t.equal((await clock.run(entries.next())).done, false);
    await t.rejects(clock.run(entries.next()), { code: 'NO_LEADER' });
    t.ok(clock.monotonicMs() - startMs < 6000, 'only the wait for a leader, in virtual time');
  }
  await cluster.close();
});
