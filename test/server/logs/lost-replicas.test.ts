/** A named log loses its replicas, and the stores of its machines are the last copy. */
import t from 'tap';
import type { Client } from '../../../index.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { internal } from '../../../client/internal.js';
import { Machine } from '../../../index.js';
import { recoverNode } from '../../support/one-log.js';
import type { ReplicaRecoverOptions } from '../../../server/offline/named-logs.js';
import { recoverReplica, storedReplicas } from '../../../server/offline/named-logs.js';
import { Host } from '../../../host/host.js';
import { HostedShards } from '../../../streams/shards/hosted-shards.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { add } from '../../machine/machine-fixture.js';
import { LogsCluster } from './logs-cluster.js';

const refusal = { code: 'OFFSET_TRIMMED', message: /empty copy of the log.*'loglog salvage'/ };

/** A log with one machine, whose store has the sum 7. */
async function withMachine(size: number) {
  const site = await LogsCluster.start(size);
  await site.create('a');
  let disk = new MemoryStateDisk(site.cluster.clock);
  const store = () => KeyValueStore.open((disk = new MemoryStateDisk(site.cluster.clock, disk)));
  const submit = (command: string) =>
    site.use('a', async (log: Client) => {
      await using machine = await Machine.open(log, { name: 'counter', store, apply: add });
      return await machine.submit(command);
    });
  await submit('7');
  await site.pass(1000);
  return { site, submit, ids: site.cluster.nodes.map(({ id }) => id) };
}

async function loseLogs(site: LogsCluster, ...ids: string[]) {
  site.crash(...ids);
  for (const id of ids) await site.run(site.cluster.node(id).disk.removeTree(`${directory}/logs`));
  await site.start(...ids);
  await site.pass(10_000);
}

/** Stops the node, and returns the key of its recovered replica. */
async function recover(
  site: LogsCluster,
  id: string,
  options: Partial<ReplicaRecoverOptions> = {},
) {
  const node = site.cluster.node(id);
  if (node.isRunning) node.crash();
  const environment = offlineEnvironment(site.cluster, node.disk);
  const [replica] = await site.run(storedReplicas(node.disk, directory));
  if (replica === undefined) throw new Error(`${id} has no replica`);
  const given = { id, clusterName, ...options };
  return (await site.run(recoverReplica(environment, directory, replica, given))).key;
}

async function adopt(site: LogsCluster, id: string, key: string) {
  await site.start(id);
  await site.pass(5000);
  await site.run(site.admin.logs.adopt(key, { replace: true }));
}

for (const size of [1, 3]) {
  t.test(`an empty replica is not recovered when all of ${size} lose logs/`, async (t) => {
    const { site, submit, ids } = await withMachine(size);
    const { key } = await site.info('a');
    await loseLogs(site, ...ids);
    t.equal((await site.info('a')).leader, undefined);
    t.match((await site.info('a')).replicas[0]?.problem, /^replica has lost its state/);
    await t.rejects(recover(site, 'n1'), refusal);
    t.same(site.storedOn(key), ids, 'the replica keeps its key');
    await adopt(site, 'n1', await recover(site, 'n1', { acceptPartial: true }));
    t.equal(await submit('1'), 1, 'the operator can give the state up');
  });
}

t.test('of an empty and an intact replica, only the intact one is recovered', async (t) => {
  const { site, submit } = await withMachine(3);
  site.crash('n3');
  await loseLogs(site, 'n1', 'n2');
  await t.rejects(recover(site, 'n1'), refusal);
  await site.start('n1');
  await adopt(site, 'n3', await recover(site, 'n3'));
  t.equal(await submit('1'), 8);
});

t.test('an empty default log is not recovered', async (t) => {
  const site = await LogsCluster.start(3);
  site.crash('n1', 'n2');
  const node = site.cluster.node('n1');
  node.disk.wipe();
  await site.start('n1');
  site.crash('n1');
  const environment = offlineEnvironment(site.cluster, node.disk);
  await t.rejects(site.run(recoverNode(environment, directory, 'n1', clusterName)), refusal);
});

t.test('a replica is not recovered while a store of its node has more', async (t) => {
  const { site } = await withMachine(1);
  const { end, lineage } = await site.use('a', (log) => log.end());
  const beside = (applied: number, lineage: number, wasAhead = false) =>
    recover(site, 'n1', {
      acceptPartial: true,
      findStore: async () => ({ path: 'store', applied, lineage, wasAhead }),
    });
  const lastCopy = { code: 'DATA_CORRUPT', message: /last copy.*'loglog salvage'/ };
  await t.rejects(beside(end + 1, lineage), lastCopy);
  await t.rejects(beside(end, lineage, true), lastCopy, 'the log has grown past the store');
  await t.resolves(beside(end, lineage));
  await t.resolves(beside(end * 2, lineage), 'a store of an abandoned lineage does not count');
});

t.test('the store of a shard is removed only while other nodes serve the shard', async (t) => {
  const site = await LogsCluster.start(4);
  const { id } = await site.create('shard', ['n4']);
  await loseLogs(site, 'n4');
  const removed: string[] = [];
  const relays = { register: () => () => {} };
  const node = { id: 'n1', client: () => site.cluster.client('host'), [internal]: relays };
  const host = new Host(node);
  const shards = new HostedShards(host, {
    disks: {
      open: () => Promise.reject(new Error('n1 has no replica')),
      remove: async (log) => void removed.push(log),
    },
    hotBytes: Infinity,
  });
  shards.setLogs(['shard']);
  await site.pass(5000);
  t.same(removed, []);
  await adopt(site, 'n4', await recover(site, 'n4', { acceptPartial: true }));
  await site.pass(5000);
  t.same(removed, [id]);
  await site.run(host.close());
});

t.test('the replica of a node that was down at the creation is waiting to join', async (t) => {
  const site = await LogsCluster.start(3);
  site.crash('n3');
  await site.pass(8000);
  await site.create('a');
  await site.start('n3');
  const problems = new Set<string>();
  for (let turn = 0; turn < 100; turn += 1) {
    await site.pass(30);
    for (const { problem } of (await site.info('a')).replicas) if (problem) problems.add(problem);
  }
  t.same([...problems], ['replica is waiting to join the log']);
});
