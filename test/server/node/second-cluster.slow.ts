/** The first node of a grown cluster loses its disk, and the others reach it too late. */
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Client, LogLogError } from '../../../index.js';
import { connect, Node } from '../../../index.js';
import { collect, textsOf } from '../../client/helpers.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';

const entriesOf = async (client: Client, node: string) => {
  const { end: to } = await client.end();
  return textsOf(await collect(client.read({ node, to, follow: true })));
};

t.test('a second cluster stops when it is claimed, and keeps its entries', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const peerListen = `127.0.0.1:${(await freeBasePort(1)) + 1}`;
  const peers = { n1: peerListen };
  const { directory, listen = '' } = cluster.optionsOf('n1');
  await cluster.stopNode('n1');
  await cluster.startNode('n1', { peers });
  const admin = await cluster.client();
  for (const id of ['n2', 'n3']) {
    await admin.changeMembers({ type: 'add', id, address: await cluster.joinNode(id) });
  }
  await admin.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n3'] });
  await admin.append('first');
  await cluster.settled();
  await admin.close();
  for (const id of ['n1', 'n2', 'n3']) await cluster.stopNode(id);
  await rm(directory, { recursive: true });

  // Its peer address does not work yet.
  await cluster.startNode('n1');
  await (await cluster.client([listen])).append('second');
  for (const id of ['n2', 'n3']) await cluster.startNode(id);
  await t.rejects(connect(cluster.addresses), { code: 'WRONG_CLUSTER' });
  for (const id of ['n1', 'n2', 'n3']) await cluster.stopNode(id);

  let failure: LogLogError | undefined;
  void (await cluster.startNode('n1', { peers })).failed.then((error) => (failure = error));
  for (const id of ['n2', 'n3']) await cluster.startNode(id);
  await until('n1 to stop', () => failure !== undefined);
  const claimed = {
    code: 'WRONG_CLUSTER',
    message: /two clusters are named test/,
  };
  t.match(failure, claimed);
  await cluster.stopNode('n1');
  await t.rejects(cluster.startNode('n1', { peers }), claimed, 'also after a restart');

  const [, own = '', member = ''] = /--peer-listen (\S+) --join (\S+)'/.exec(String(failure)) ?? [];
  const aside = `${directory}-second`;
  await rename(directory, aside);
  await cluster.startNode('n1', { peerListen: own, join: [member] });
  t.strictSame(await entriesOf(await cluster.client(), 'n1'), ['first']);

  await rm(join(aside, 'claimed'));
  const second = await Node.start({ id: 'n1', clusterName: 'test', directory: aside });
  cluster.nodes.set('second', second);
  await using reader = second.client();
  t.strictSame(await entriesOf(reader, 'n1'), ['second']);
});

t.test('a cluster of the same name that tries to add a node does not stop it', async (t) => {
  const [one, other] = [await EmbeddedCluster.start(t, 1), await EmbeddedCluster.start(t, 1)];
  const address = `127.0.0.1:${(await freeBasePort(1)) + 1}`;
  await one.stopNode('n1');
  await one.startNode('n1', { peers: { n1: address } });
  await other.stopNode('n1');
  const peers = { n2: `127.0.0.1:${(await freeBasePort(1)) + 1}` };
  await other.startNode('n1', {
    id: 'n2',
    directory: `${other.optionsOf('n1').directory}-2`,
    peers,
  });
  const added = (await other.client()).changeMembers({ type: 'add', id: 'n1', address });
  await t.rejects(added, { code: 'CHANGE_REJECTED' });
  await t.resolves((await one.client()).append('still serving'));
});
