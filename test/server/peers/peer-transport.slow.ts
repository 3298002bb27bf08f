import { once } from 'node:events';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import type { Clock } from '../../../common/clock.js';
import { systemClock } from '../../../common/system.js';
import { quiet } from '../../../common/logger.js';
import { headerBytes } from '../../../proto/limits.js';
import type { PeerMessage } from '../../../server/peers/peer-messages.js';
import { encodePeerHello, encodePeerMessage } from '../../../server/peers/peer-codec.js';
import type { WebSocketPeersOptions } from '../../../server/peers/peer-transport.js';
import { WebSocketPeers } from '../../../server/peers/peer-transport.js';
import { until } from '../api/grpc-fixture.js';
import {
  cluster,
  connectTo,
  hello,
  options,
  RecordedNode,
  startAll,
  startPair,
  startProxied,
} from './peer-fixture.js';

const heartbeat = (round: number): PeerMessage => ({
  type: 'heartbeat',
  term: 1,
  commitOffset: 2 ** 53 - 1,
  round,
});

/** An inline batch of that many bytes. */
const bodies = (length: number): PeerMessage => ({
  type: 'bodies',
  term: 1,
  items: [{ headerBytes: Buffer.alloc(headerBytes), body: Buffer.alloc(length, 7) }],
});

t.test(
  "three nodes receive each other's messages in order, and their client addresses",
  async (t) => {
    const nodes = await startAll(t, ['a', 'b', 'c']);
    await until(() => nodes.every(({ node }) => node.up.size + node.handshakes.size === 4));
    const count = 500;
    for (let round = 0; round < count; round += 1) {
      for (const from of nodes) {
        for (const to of nodes) {
          if (to !== from) from.transport.send(to.id, heartbeat(round));
        }
      }
    }
    // Waiting for a count instead would report a lost or doubled message as a timeout.
    const isLast = ({ message }: { message: PeerMessage }): boolean =>
      message.type === 'heartbeat' && message.round === count - 1;
    await until(() => nodes.every(({ node }) => node.received.filter(isLast).length >= 2));
    const expected = Array.from({ length: count }, (_, round) => heartbeat(round));
    for (const { id, node } of nodes) {
      for (const other of nodes.filter((candidate) => candidate.id !== id)) {
        const messages = node.received.filter(({ from }) => from === other.id);
        t.same(node.handshakes.get(other.id), other.node.state, 'and who they are');
        const incarnations = new Set(messages.map(({ incarnation }) => incarnation));
        t.same([...incarnations], [other.node.state.incarnation]);
        t.strictSame(
          messages.map(({ message }) => message),
          expected,
        );
        t.equal(node.addresses.get(other.id), `clients-of-${other.id}:1`);
      }
    }
  },
);

t.test('a message of 12 MiB arrives unchanged', async (t) => {
  const { a, b } = await startPair(t);
  const large = bodies(12 * 2 ** 20);
  a.transport.send('b', large);
  a.transport.send('b', heartbeat(1));
  await until(() => b.node.received.some(({ message }) => message.type === 'heartbeat'));
  t.strictSame(
    b.node.received.map(({ message }) => message),
    [large, heartbeat(1)],
  );
  // On a slow host, the link can time out.
  t.ok(a.node.linkChanges.length === 1, 'the link stays up');
});

t.test('a message to an unknown node is dropped', async (t) => {
  const { a, b } = await startPair(t);
  a.transport.send('nobody', heartbeat(1));
  a.transport.send('b', heartbeat(2));
  await until(() => b.node.received.length === 1);
  t.strictSame(b.node.received, [{ from: 'a', incarnation: 1, message: heartbeat(2) }]);
});

t.test('a lost link is reported, comes back and carries messages again', async (t) => {
  const { proxy, a, b } = await startProxied(t);
  proxy.cut();
  await until(() => a.node.linkChanges.length === 3);
  t.strictSame(a.node.linkChanges, ['b up', 'b down', 'b up']);
  t.strictSame(b.node.linkChanges, ['a up'], 'the other direction stayed');
  a.transport.send('b', heartbeat(3));
  await until(() => b.node.received.length === 1);
  t.strictSame(b.node.received, [{ from: 'a', incarnation: 1, message: heartbeat(3) }]);
});

t.test('a peer is gone as soon as its address refuses to connect', async (t) => {
  const { a, b } = await startPair(t);
  await b.transport.close();
  await until(() => a.node.gone.includes('b'));
  t.same(b.node.gone, []);
});

t.test('a peer that cannot be reached for another reason is not gone', async (t) => {
  const { a, b } = await startProxied(t);
  await a.transport.close();
  await until(() => b.node.linkChanges.includes('a down'));
  // Meanwhile b dials the proxy, which accepts and finds nobody.
  await new Promise((resolve) => setTimeout(resolve, 300));
  t.same(b.node.gone, []);
});

t.test('a connection that hangs without being closed is replaced', async (t) => {
  const { proxy, a } = await startProxied(t);
  proxy.hang();
  await until(() => a.node.linkChanges.length === 3);
  t.strictSame(a.node.linkChanges, ['b up', 'b down', 'b up']);
});

t.test('the connection of a peer that does not read is closed', async (t) => {
  const { proxy, a, b } = await startProxied(t);
  proxy.hang();
  const cut = () => a.node.linkChanges.includes('b down');
  const message = bodies(2 ** 20);
  let sent = 0;
  for (; !cut() && sent < 1000; sent += 1) {
    a.transport.send('b', message);
    await new Promise((resolve) => setImmediate(resolve));
  }
  t.ok(sent < 100, 'closed at its limit, before the silence was noticed');
  await until(() => a.node.up.has('b'));
  a.transport.send('b', heartbeat(4));
  await until(() => b.node.received.length > 0);
  t.strictSame(b.node.received.at(-1)?.message, heartbeat(4));
});

const strangers = [
  { what: 'cluster', changes: { clusterId: 'c2'.repeat(32) }, reason: /belongs to cluster c[12]c/ },
  { what: 'lineage', changes: { lineage: 8 }, reason: /has lineage [78] of the cluster/ },
];

for (const { what, changes, reason } of strangers) {
  t.test(`a node of another ${what} is rejected, and each side logs it once`, async (t) => {
    const warnings: string[] = [];
    const warn = (fields: object) => void warnings.push(JSON.stringify(fields));
    const nodes = await startAll(t, ['a', 'b'], (nodeId) => ({
      cluster: () => ({ ...cluster, nodeId, ...(nodeId === 'a' && changes) }),
      logger: { ...quiet, warn },
    }));
    const rejections = () => warnings.filter((text) => reason.test(text));
    await until(() => rejections().length >= 4);
    await new Promise((resolve) => setTimeout(resolve, 500));
    t.equal(rejections().length, 4, 'each node rejects once, and is rejected once');
    t.ok(nodes.every(({ node }) => node.calls === 0));
  });
}

t.test('two rejected nodes that dial in turn are logged once each', async (t) => {
  const levels: string[] = [];
  const record = (level: string) => (_fields: object, message: string) =>
    void (message === 'rejected a node' && levels.push(level));
  const logger = { ...quiet, warn: record('warn'), debug: record('debug') };
  const [a] = await startAll(t, ['a'], () => ({ logger }));
  for (const nodeId of ['b', 'c', 'b', 'c']) {
    const websocket = new WebSocket(`ws://${a?.transport.address}`);
    await once(websocket, 'open');
    websocket.send(encodePeerHello({ ...hello, nodeId, lineage: 8 }));
    await once(websocket, 'close');
  }
  t.same(levels, ['warn', 'warn', 'debug', 'debug']);
});

t.test('a node at the address of another one is not taken for that one', async (t) => {
  const reasons: string[] = [];
  const logger = {
    ...quiet,
    warn: (fields: object) => void reasons.push(JSON.stringify(fields)),
  };
  // Node x listens where a expects b; x itself knows a.
  const peersOfA = new Map<string, string>();
  const [a, x] = await startAll(
    t,
    ['a', 'x'],
    (id) => ({ logger, ...(id === 'a' && { peers: peersOfA }) }),
    (_from, to, address) => {
      if (to === 'x') peersOfA.set('b', address);
      return address;
    },
  );
  await until(() =>
    reasons.some((reason) => reason.includes('node x listens at the address of b')),
  );
  t.notOk(a?.node.up.has('b'));
  t.notOk(a?.node.handshakes.has('b'));
  t.strictSame([a?.node.received, x?.node.received], [[], []]);
});

t.test('a second connection of a node replaces the first', async (t) => {
  const peers = new Map([['b', '127.0.0.1:1']]);
  const [a] = await startAll(t, ['a'], () => ({ peers }));
  if (a === undefined) throw new Error('one node was started');
  const dial = async () => {
    const websocket = new WebSocket(`ws://${a.transport.address}`);
    await once(websocket, 'open');
    websocket.send(encodePeerHello(hello));
    await once(websocket, 'message');
    return websocket;
  };
  const first = await dial();
  const firstClosed = once(first, 'close');
  const second = await dial();
  await firstClosed;
  const message = once(second, 'message');
  a.transport.send('b', heartbeat(5));
  const [received] = await message;
  t.same(received, encodePeerMessage(heartbeat(5)));
  t.strictSame(a.node.linkChanges, ['b up', 'b down', 'b up']);
  t.equal(a.node.up.get('b'), 1);
});

t.test('after a restart of its links a node is known by its new state', async (t) => {
  const [a, b, c] = await startAll(t, ['a', 'b', 'c']);
  if (a === undefined || b === undefined || c === undefined) throw new Error('three were started');
  await until(() => [a, b, c].every(({ node }) => node.up.size === 2));
  for (let round = 1; round <= 3; round += 1) {
    a.node.state = {
      incarnation: 1000 + round,
      process: 1,
      startTerm: 9,
      term: 10 + round,
      durableOffset: round,
    };
    const callsBefore = a.node.calls;
    a.transport.restart();
    t.equal(a.node.calls, callsBefore, 'no handler is called from within');
    a.transport.send('b', heartbeat(0));
    await until(() => a.node.linkChanges.length === 2 + 4 * round);
    await until(() => [b, c].every(({ node }) => node.linkChanges.length === 2 + 2 * round));
    const hasHandshake = ({ node }: { node: typeof b.node }) =>
      node.handshakes.get('a')?.incarnation === a.node.state.incarnation;
    await until(() => [b, c].every(hasHandshake));
    t.same(b.node.handshakes.get('a'), a.node.state);
    t.same(c.node.handshakes.get('a'), a.node.state);
    await until(() => a.node.up.size === 2);
    a.transport.send('b', heartbeat(round));
    await until(() => b.node.received.length === round);
    const { incarnation } = a.node.state;
    t.same(b.node.received.at(-1), { from: 'a', incarnation, message: heartbeat(round) });
    b.transport.send('a', heartbeat(round));
    await until(() => a.node.received.length === round);
  }
  t.strictSame(b.node.handshakes.get('c'), c.node.state, 'the links of the others stayed');
});

/** Two nodes, of which only `b` has started; the clock of `b` can be changed. */
async function startSecond(t: Test, changes: Partial<WebSocketPeersOptions>) {
  const a = await WebSocketPeers.listen(options('a', { peers: new Map([['b', '127.0.0.1:1']]) }));
  t.teardown(() => a.close());
  const b = await WebSocketPeers.listen(
    options('b', { peers: new Map([['a', a.address]]), ...changes }),
  );
  t.teardown(() => b.close());
  const state = { incarnation: 1, process: 1, startTerm: 0, term: 0, durableOffset: 0 };
  b.start(new RecordedNode(state), () => state);
  const nodeA = new RecordedNode(state);
  return { b, nodeA, startA: () => a.start(nodeA, () => state) };
}

t.test('restarting the links dials at once', async (t) => {
  const waiting: object[] = [];
  const logger = { ...quiet, info: (fields: object) => void waiting.push(fields) };
  // The time to dial again never comes.
  const after: Clock['after'] = (delayMs, run) =>
    delayMs > 0 && delayMs < 2000 ? { cancel: () => {} } : systemClock.after(delayMs, run);
  const { b, nodeA, startA } = await startSecond(t, { logger, clock: { ...systemClock, after } });
  await until(() => waiting.length === 1);
  startA();
  b.restart();
  await until(() => nodeA.up.has('b'));
  b.restart();
  await until(() => nodeA.linkChanges.length === 3);
  t.strictSame(nodeA.linkChanges, ['b up', 'b down', 'b up']);
});

t.test('a peer that is still starting is no warning, until it takes too long', async (t) => {
  const lines: [level: string, message: string, fields: object][] = [];
  const log = (level: string) => (fields: object, message: string) =>
    void lines.push([level, message, fields]);
  const logger = { ...quiet, info: log('info'), warn: log('warn') };
  let lateMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + lateMs };
  const { startA } = await startSecond(t, { logger, clock });
  await until(() => lines.length === 1);
  await new Promise((resolve) => setTimeout(resolve, 300));
  lateMs = 10_000;
  await until(() => lines.length === 2);
  startA();
  await until(() => lines.length === 3);
  const waiting = { peer: 'a', reason: 'it is still starting' };
  t.match(lines, [
    ['info', 'waiting for a peer', waiting],
    ['warn', 'no connection to a peer', waiting],
    ['info', 'connected to a peer', { peer: 'a' }],
  ]);
});

t.test('an invalid hello is rejected with a reason', async (t) => {
  const { a } = await startPair(t);
  const rejected = [
    { bytes: Buffer.from('garbage'), reason: /malformed message/ },
    { bytes: encodePeerMessage(heartbeat(1)), reason: /malformed message/ },
    {
      bytes: encodePeerHello({ ...hello, versionMin: 1, versionMax: 2, release: '0.1.0' }),
      reason: /^b runs LogLog .+, a runs .+; stop all nodes/,
    },
    {
      bytes: encodePeerHello({ ...hello, clusterId: '€'.repeat(500) }),
      reason: /belongs to cluster €+/,
    },
    { bytes: encodePeerHello({ ...hello, nodeId: 'a' }), reason: /node a dialled itself/ },
  ];
  for (const { bytes, reason } of rejected) {
    const websocket = new WebSocket(`ws://${a.transport.address}`);
    websocket.on('open', () => websocket.send(bytes));
    const [code, told] = await once(websocket, 'close');
    t.equal(code, 4001);
    t.match(String(told), reason);
  }
  t.strictSame(a.node.linkChanges, ['b up']);
});

t.test('garbage on the port does not disturb the links', async (t) => {
  const { a, b } = await startPair(t);
  for (const bytes of [
    Buffer.alloc(100_000, 0xff),
    Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
  ]) {
    const socket = connectTo(a.transport.address).on('error', () => {});
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.on('data', () => {}).write(bytes);
    await closed;
  }
  const tooLarge = new WebSocket(`ws://${a.transport.address}`).on('error', () => {});
  tooLarge.on('open', () => tooLarge.send(Buffer.alloc(100_000)));
  await once(tooLarge, 'close');
  const talkative = new WebSocket(`ws://${a.transport.address}`).on('error', () => {});
  talkative.on('open', () => {
    talkative.send(encodePeerHello(hello));
    talkative.send('more');
  });
  await once(talkative, 'close');
  await until(() => a.node.up.has('b'));
  a.transport.send('b', heartbeat(6));
  await until(() => b.node.received.length === 1);
});

t.test('an address that is in use or invalid is named in the error', async (t) => {
  const { a } = await startPair(t);
  const port = Number(a.transport.address.split(':')[1]);
  const taken = options('c', { listen: { host: '127.0.0.1', port } });
  await t.rejects(WebSocketPeers.listen(taken), {
    code: 'ADDRESS_IN_USE',
    message: new RegExp(a.transport.address),
  });
  const nowhere = options('c', { peers: new Map([['d', 'not an address']]) });
  await t.rejects(WebSocketPeers.listen(nowhere), {
    code: 'CONFIG_INVALID',
    message: /address of d in peers/,
  });
});

t.test('closing leaves no socket open and calls no handler', async (t) => {
  const { a, b } = await startPair(t);
  const callsBefore = a.node.calls;
  const idle = connectTo(a.transport.address);
  const idleClosed = once(idle, 'close');
  await once(idle, 'connect');
  await a.transport.close();
  await idleClosed;
  await until(() => b.node.linkChanges.includes('a down'));
  t.equal(a.node.calls, callsBefore);
  await b.transport.close();
  await until(() => !process.getActiveResourcesInfo().some((name) => name.startsWith('TCP')));
});

t.test('nodes follow a list that changes, and dial back whoever dials them', async (t) => {
  const [a, b] = await startAll(t, ['a', 'b'], () => ({ peers: new Map() }));
  if (a === undefined || b === undefined) throw new Error('two nodes were started');
  a.transport.follow(new Map([['b', b.transport.address]]));
  await until(() => a.node.handshakes.has('b') && b.node.up.has('a'));
  b.transport.follow(new Map([['a', a.transport.address]]));
  await until(() => b.node.handshakes.has('a') && a.node.up.has('b'));
  a.transport.follow(new Map());
  await until(() => !b.node.up.has('a'));
  t.ok(a.node.up.has('b'), 'b still dials a');
});
