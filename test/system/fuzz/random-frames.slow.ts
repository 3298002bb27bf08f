/** Whatever comes in on either port ends at most its own connection. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { rawSocket } from '../../server/api/raw-http2.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { firstSeed, runs } from '../../support/seeds.js';
import { Dice } from '../../simulation/cluster/dice.js';
import { clientPackets } from './client-inputs.js';
import { peerPackets } from './peer-inputs.js';

/** A connection that the node leaves open is closed after this. */
const closeMsMax = 200;
const atOnce = 20;

async function converse(address: string, packets: readonly Buffer[]): Promise<void> {
  const socket = rawSocket(address);
  socket.setNoDelay(true).resume();
  const closed = once(socket, 'close');
  for (const packet of packets) {
    socket.write(packet);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.race([closed, sleep(closeMsMax)]);
  socket.destroy();
}

t.test('frames at random harm no other client and no other node', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const { id, address, clusterId } = await cluster.leader();
  const peerAddress = cluster.optionsOf(id).peers?.[id] ?? '';
  const client = await cluster.client();
  // An exception that nobody catches would fail the test, too.
  for (let i = 0; i < runs(300, 8000); i += atOnce) {
    const conversations = Array.from({ length: atOnce }, (_, k) => {
      const dice = new Dice(firstSeed + i + k);
      return k % 2 === 0
        ? converse(address, clientPackets(dice))
        : converse(peerAddress, peerPackets(dice, clusterId));
    });
    await Promise.all(conversations);
    await client.append(`after ${i + atOnce} conversations`);
  }
  await cluster.settled();
  t.equal(cluster.nodes.size, 3);
  for (const node of cluster.nodes.values()) t.ok((await node.status()).commitOffset > 0, node.id);
});
