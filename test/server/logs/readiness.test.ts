/** A rolling restart waits for readiness, so a node must not be ready before it counts toward its logs' quorums. */
import t from 'tap';
import { isPassed, readinessOf } from '../../../common/node-checks.js';
import { LogsCluster, signal } from './logs-cluster.js';

async function checksOf(site: LogsCluster, id: string) {
  return readinessOf(await site.cluster.node(id).service.status({}, signal));
}

const untilReady = (site: LogsCluster, id: string) =>
  site.cluster.until(`the readiness of ${id}`, async () => isPassed(await checksOf(site, id)));

t.test('each disk can be replaced as soon as the previous node is ready', async (t) => {
  const site = await LogsCluster.start(3);
  for (const name of ['a', 'b']) {
    await site.create(name);
    await site.append(name, 'first', 'x'.repeat(200_000));
  }
  for (const node of site.cluster.nodes) {
    node.crash();
    node.disk.wipe();
    node.diskDelayMs = () => 10;
    await site.start(node.id);
    await untilReady(site, node.id);
  }
  for (const name of ['a', 'b']) {
    await site.append(name, 'last');
    t.match(await site.read(name), ['first', 'xxx', 'last']);
  }
});

t.test('a log without a quorum delays readiness only briefly, and never ends it', async (t) => {
  const site = await LogsCluster.start(5);
  await site.create('a', ['n1', 'n4', 'n5']);
  await site.pass(1000);
  site.crash('n4', 'n5');
  for (let second = 0; second < 5; second += 1) {
    await site.pass(1000);
    t.ok(isPassed(await checksOf(site, 'n1')));
  }
  site.crash('n1');
  await site.start('n1');
  await site.pass(3000);
  t.match((await checksOf(site, 'n1')).at(-1), { name: 'replicas', problem: 'rejoining' });
  await site.pass(3000);
  t.ok(isPassed(await checksOf(site, 'n1')));
});
