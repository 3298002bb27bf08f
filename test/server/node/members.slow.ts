/** Members that change while a cluster works: real nodes, and a client that goes on appending. */
import { rm } from 'node:fs/promises';
import t from 'tap';
import type { Client } from '../../../index.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';

async function entriesOf(client: Client, node: string): Promise<string[]> {
  const entries: string[] = [];
  for await (const { data } of client.read({ node })) entries.push(data.toString());
  return entries;
}

t.test('a node is replaced by a new one, and nothing is lost on the way', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const written: string[] = [];
  const append = async () => {
    written.push(`entry ${written.length}`);
    await client.append(written.at(-1) ?? '');
  };
  for (let count = 0; count < 20; count += 1) await append();
  const address = await cluster.joinNode('n4');
  t.match(await cluster.node('n4').status(), { admitted: false, commitOffset: 0 });

  await client.changeMembers({ type: 'add', id: 'n4', address });
  await append();
  await until('n4 has everything', async () => {
    const { end } = await client.end();
    return (await cluster.node('n4').status()).commitOffset >= end;
  });
  t.same(await entriesOf(client, 'n4'), written, 'readers can use it before it votes');

  const leaving = await cluster.leader();
  await client.changeMembers({ type: 'replace', id: leaving.id, by: 'n4' });
  await append();
  await until('the node that left knows', async () => !(await leaving.status()).admitted);
  await cluster.stopNode(leaving.id);
  const { nodes } = await client.status();
  t.notOk(nodes.some(({ id }) => id === leaving.id));
  t.ok(nodes.every(({ votes }) => votes));

  await cluster.stopNode('n4');
  await cluster.startNode('n4');
  const [other = ''] = [...cluster.nodes.keys()].filter((id) => id !== 'n4');
  await cluster.stopNode(other);
  await append();
  t.same(await entriesOf(client, 'n4'), written, 'n4 and one other are a majority');
});

t.test('a cluster grows from one node to three', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  await (await cluster.client()).append('alone');
  await cluster.stopNode('n1');
  const peers = { n1: `127.0.0.1:${await freeBasePort(1)}` };
  await cluster.startNode('n1', { peers });
  const client = await cluster.client();
  for (const id of ['n2', 'n3']) {
    await client.changeMembers({ type: 'add', id, address: await cluster.joinNode(id) });
  }
  await t.rejects(client.changeMembers({ type: 'voters', voters: ['n1', 'n2'] }), {
    code: 'CHANGE_REJECTED',
    message: '1, 3, 5 or 7 nodes vote, not 2',
  });
  await client.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n3'] });
  await cluster.stopNode('n1');
  await client.append('with two of three');
  t.same(await entriesOf(client, 'n2'), ['alone', 'with two of three']);
});

t.test('the first node of a grown cluster loses its disk', async (t) => {
  const peers = { n1: `127.0.0.1:${await freeBasePort(1)}` };
  const cluster = await EmbeddedCluster.start(t, 1);
  await cluster.stopNode('n1');
  await cluster.startNode('n1', { peers });
  const admin = await cluster.client();
  for (const id of ['n2', 'n3']) {
    await admin.changeMembers({ type: 'add', id, address: await cluster.joinNode(id) });
  }
  await admin.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n3'] });
  await admin.append('kept');
  const restartEmpty = async (clusterName: string) => {
    await cluster.stopNode('n1');
    await rm(cluster.optionsOf('n1').directory, { recursive: true });
    return cluster.startNode('n1', { clusterName, peers });
  };
  const { clusterId } = cluster.node('n2');

  await using client = cluster.node('n2').client();
  await client.ready();
  t.not(
    (await restartEmpty('other')).clusterId,
    clusterId,
    'another cluster may reuse the address',
  );
  await t.rejects(client.readPage({ offset: 0, limit: 1, node: 'n1', timeoutMs: 1500 }), {
    code: 'DEADLINE',
  });

  t.equal((await restartEmpty('test')).clusterId, clusterId, 'it rejoins with its usual options');
  t.same(await entriesOf(client, 'n1'), ['kept']);
});

t.test('a new node joins a cluster that has removed old entries', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { segmentBytesMax: 64 * 1024 });
  const client = await cluster.client();
  for (let count = 0; count < 12; count += 1) await client.append(Buffer.alloc(20_000, 'x'));
  const { firstOffset } = await client.trim((await client.end()).end);
  t.ok(firstOffset > 0);
  await client.changeMembers({ type: 'add', id: 'n4', address: await cluster.joinNode('n4') });
  await client.changeMembers({ type: 'replace', id: 'n1', by: 'n4' });
  t.match(await cluster.node('n4').status(), { firstOffset, admitted: true });
});
