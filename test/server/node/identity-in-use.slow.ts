/** Processes that run in the name of a node that is there: they end neither it nor its cluster. */
import { once } from 'node:events';
import { join } from 'node:path';
import t from 'tap';
import { WebSocket } from 'ws';
import { Node } from '../../../index.js';
import { systemClock } from '../../../common/system.js';
import { askPeers } from '../../../server/identity/discovery.js';
import type { ClusterKey } from '../../../server/identity/founding.js';
import { decodePeerHello, encodePeerHello } from '../../../server/peers/peer-codec.js';
import { peerVersions } from '../../../server/raft/types.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { usualElectionTimeoutMs } from '../../support/stable-leader.js';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';

/** Says hello to a node in the name of another one, and stays as long as it may. */
async function greet(to: Node, nodeId: string): Promise<WebSocket> {
  const answers = await askPeers(new Map([[to.id, to.peerAddress ?? '']]), systemClock);
  const { clusterId, lineage } = answers.get(to.id) as ClusterKey;
  const websocket = new WebSocket(`ws://${to.peerAddress}`);
  await once(websocket, 'open');
  websocket.send(
    encodePeerHello({
      versionMin: peerVersions.min,
      versionMax: peerVersions.max,
      clusterId,
      lineage,
      nodeId,
      clientAddress: '',
      peerAddress: '',
      incarnation: 12_345,
      process: 54_321,
      startTerm: 0,
      term: 0,
      durableOffset: 0,
    }),
  );
  return websocket;
}

t.test('two hellos in the names of two nodes do not end a cluster of three', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  await client.append('before');
  const leader = await cluster.leader();
  const others = [...cluster.nodes.keys()].filter((id) => id !== leader.id);
  const ends = await Promise.all(
    others.map(async (id) =>
      once(await greet(leader, id), 'close').then(([code]) => code as number),
    ),
  );
  t.strictSame(ends, [4002, 4002]);
  await client.append('after');
  for (const id of cluster.nodes.keys()) await cluster.stopNode(id);
  await Promise.all(['n1', 'n2', 'n3'].map((id) => cluster.startNode(id)));
  await client.append('after a restart');
});

t.test('who greets in the name of a node that is down is not admitted', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const leader = await cluster.leader();
  const [id = ''] = [...cluster.nodes.keys()].filter((other) => other !== leader.id);
  await cluster.stopNode(id);
  const websocket = await greet(leader, id);
  const [reply] = await once(websocket, 'message');
  t.equal(decodePeerHello(reply as Buffer).nodeId, leader.id);
  const { end } = await client.append('meanwhile');
  // An admission is due after an election timeout.
  await new Promise((resolve) => setTimeout(resolve, 1.5 * usualElectionTimeoutMs));
  t.equal((await leader.status()).endOffset, end, 'nothing else was ordered');
  websocket.terminate();
  await cluster.startNode(id);
  await cluster.settled();
});

t.test('a replacement that starts while the old process runs says so and stops', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const directory = await temporaryDirectory(t);
  const port = await freeBasePort(3);
  const replacements = await Promise.all(
    ['n2', 'n3'].map(async (id, index) => {
      const { clusterName, peers = {}, electionTimeoutMs = 0 } = cluster.optionsOf(id);
      const peerListen = `127.0.0.1:${port + index}`;
      const own = { clusterName, directory: join(directory, id), peers, peerListen };
      return Node.start({ ...own, id, electionTimeoutMs });
    }),
  );
  t.teardown(() => Promise.all(replacements.map((node) => node.stop())));
  for (const node of replacements) {
    const address = cluster.optionsOf(node.id).peers?.[node.id] ?? '';
    const { code, message } = await node.failed;
    t.equal(code, 'WRONG_NODE');
    t.match(message, `another process runs as ${node.id} at ${address}`);
  }
  await client.append('the old ones go on');
  await cluster.settled();
  t.equal((await cluster.node('n2').status()).incarnation, 1);
});
