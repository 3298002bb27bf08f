/** Two processes in the name of one node. */
import { once } from 'node:events';
import t from 'tap';
import { WebSocket } from 'ws';
import { encodePeerHello } from '../../../server/peers/peer-codec.js';
import { WebSocketPeers } from '../../../server/peers/peer-transport.js';
import { until } from '../api/grpc-fixture.js';
import type { Started } from './peer-fixture.js';
import { hello, options, RecordedNode, startPair, startProxied } from './peer-fixture.js';

/** Greets a node as that process of `nodeId`; resolves with the reply, or with how it ends. */
async function greet(to: Started, nodeId: string, process: number) {
  const websocket = new WebSocket(`ws://${to.transport.address}`);
  await once(websocket, 'open');
  const replied = once(websocket, 'message').then(() => 'accepted');
  const closed = once(websocket, 'close').then(([code, reason]) => `${code} ${String(reason)}`);
  websocket.send(encodePeerHello({ ...hello, nodeId, incarnation: 99, process }));
  return Promise.race([replied, closed]);
}

t.test('nobody takes the place of a node that is there', async (t) => {
  const { a, b } = await startPair(t);
  const expected = `4002 another process runs as b at ${b.transport.address}`;
  t.equal(await greet(a, 'b', 7), expected);
  t.strictSame(a.node.linkChanges, ['b up']);
  a.transport.send('b', { type: 'timeoutNow', term: 1 });
  await until(() => b.node.received.length === 1);
});

t.test('a node that does not answer any more is replaced', async (t) => {
  // As after a power cut: nobody closes the connection to a, and nobody is at its address.
  const { proxy, b } = await startProxied(t);
  proxy.hang();
  proxy.target = '127.0.0.1:1';
  const ends: string[] = [];
  while (ends.at(-1) !== 'accepted') ends.push(await greet(b, 'a', 7));
  t.notOk(ends.some((end) => end.startsWith('4002')));
});

t.test('a second process of a node is told where the first one runs', async (t) => {
  const { a, b } = await startPair(t);
  const peers = new Map([['a', a.transport.address]]);
  const second = await WebSocketPeers.listen(options('b', { peers }));
  t.teardown(() => second.close());
  const state = { ...b.node.state, incarnation: 99, process: 7 };
  const node = new RecordedNode(state);
  second.start(node, () => state);
  await until(() => node.rivals.length > 0);
  t.equal(node.rivals[0], `another process runs as b at ${b.transport.address} (says a)`);
  t.strictSame([a.node.linkChanges, b.node.rivals], [['b up'], []]);
});
