/** One command for every start of a node: the first, a later one, and after its disk was replaced. */
import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { untilStatus } from '../../../cli/serve/local-cluster.js';
import type { Client } from '../../../index.js';
import { connect } from '../../../index.js';
import { ProcessCluster } from '../../support/process-cluster.js';

/** An append that nobody may acknowledge gets so long. */
const waitMsMax = 3000;

async function connected(test: Pick<typeof t, 'teardown'>, cluster: ProcessCluster) {
  const client = await connect(cluster.addresses);
  test.teardown(() => client.close({ timeoutMs: 100 }));
  return client;
}

async function replaceDisk(cluster: ProcessCluster, id: string): Promise<void> {
  const plan = cluster.nodes.find((node) => node.id === id);
  await rm(plan?.directory ?? '', { recursive: true });
}

async function entriesOn(client: Client, node: string): Promise<string[]> {
  const entries: string[] = [];
  for await (const { data } of client.read({ node })) entries.push(data.toString());
  return entries;
}

t.test('an entry survives though a lagging node and an empty one start first', async (t) => {
  const cluster = await ProcessCluster.start(t, 3);
  const client = await connected(t, cluster);
  await client.append('on all three');
  await cluster.settled(client);
  await cluster.killNodes(['n2']);
  const acknowledged = ['on all three', 'on n1 and n3', 'and another one'];
  for (const entry of acknowledged.slice(1)) await client.append(entry);

  await cluster.killNodes(['n1', 'n3']);
  await replaceDisk(cluster, 'n3');
  await Promise.all([cluster.restart('n2'), cluster.restart('n3')]);
  const early = await connected(t, cluster);
  const { nodes } = await untilStatus(early, ({ nodes: [, , n3] }) => n3?.reachable === true, {
    timeoutMs: 30_000,
    what: 'the address of n3',
  });
  t.match(nodes[2], { id: 'n3', admitted: false });
  await t.rejects(early.append('without n1', { timeoutMs: waitMsMax }), {
    code: /^(DEADLINE|UNAVAILABLE|NO_LEADER)$/,
  });

  await cluster.restart('n1');
  const { offset } = await early.append('with n1');
  for (const id of cluster.ids) {
    await early.readPage({ offset, limit: 1, waitMs: 30_000, node: id });
    const entries = await entriesOn(early, id);
    t.same(entries.slice(0, acknowledged.length), acknowledged, id);
  }
});

t.test('nodes that are killed while they found a cluster found it all the same', async (t) => {
  const cluster = await ProcessCluster.plan(t, 3);
  // Those that are killed do not get to serve.
  const starts = cluster.ids.map((id) => cluster.restart(id).catch(() => undefined));
  for (const [afterMs, id] of [
    [500, 'n1'],
    [300, 'n3'],
    [100, 'n2'],
    [600, 'n1'],
  ] as const) {
    await sleep(afterMs);
    await cluster.killNodes([id]);
    starts.push(cluster.restart(id).catch(() => undefined));
  }
  await Promise.all(starts);
  const client = await connected(t, cluster);
  await cluster.settled(client);
  const { nodes } = await client.status();
  t.match(nodes, [{ incarnation: 1 }, { incarnation: 1 }, { incarnation: 1 }]);
});
