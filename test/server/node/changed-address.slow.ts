/** A node whose log lists its former peer address, as after a restore on another host. */
import t from 'tap';
import { localHost } from '../../../cli/serve/local-cluster.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';

const timeoutMs = 60_000;

t.test('nodes join a lone node that has moved, and reach it after a restart', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { segmentBytesMax: 64 * 1024 });
  const moveFirstNode = async () => {
    await cluster.stopNode('n1');
    await cluster.startNode('n1', { peers: { n1: `${localHost}:${await freeBasePort(1)}` } });
  };
  const client = await cluster.client();
  const add = async (id: string) =>
    client.changeMembers({ type: 'add', id, address: await cluster.joinNode(id) }, { timeoutMs });
  const catchesUp = async (id: string) => {
    const { end } = await client.append('news', { timeoutMs });
    const hasEnd = async () => (await cluster.node(id).status()).commitOffset >= end;
    await t.resolves(until(`${id} to catch up`, hasEnd, timeoutMs));
  };

  // A change of the members records the first address, and the trim puts it in the base snapshot.
  await moveFirstNode();
  await add('former');
  await client.changeMembers({ type: 'remove', id: 'former' }, { timeoutMs });
  await cluster.stopNode('former');
  for (let i = 0; i < 8; i += 1) await client.append(Buffer.alloc(40_000), { timeoutMs });
  t.ok((await client.trim((await client.end()).end, { timeoutMs })).firstOffset > 0);

  await moveFirstNode();
  await client.end({ timeoutMs });
  await add('n2');
  await catchesUp('n2');
  await cluster.stopNode('n2');
  await cluster.startNode('n2');
  await catchesUp('n2');
});
