/** Links between hosts that take seconds to respond. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { systemClock } from '../../../common/system.js';
import { patientDiscovery } from '../../../server/node/neighbours.js';
import { encodePeerHello } from '../../../server/peers/peer-codec.js';
import { until } from '../../support/embedded-cluster.js';
import { SlowProxy } from '../../support/slow-proxy.js';
import { connectTo, hello, loopback, startAll, startPair } from './peer-fixture.js';

t.jobs = 7;

/** Delays the `nth` chunk that each connection sends to the target. */
async function slowProxy(t: Test, nth: number, delayMs: number) {
  const proxy = { target: '', address: '', callers: [] as Socket[] };
  const sockets: Socket[] = [];
  const server = createServer((incoming) => {
    const outgoing = connectTo(proxy.target);
    proxy.callers.push(incoming);
    for (const socket of [incoming, outgoing]) sockets.push(socket.on('error', () => undefined));
    let count = 0;
    incoming.on('data', (chunk) => {
      count += 1;
      if (count !== nth) return void outgoing.write(chunk);
      incoming.pause();
      setTimeout(() => outgoing.write(chunk, () => incoming.resume()), delayMs).unref();
    });
    outgoing.pipe(incoming);
    incoming.on('close', () => outgoing.destroy());
  });
  await once(server.listen(loopback), 'listening');
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  proxy.address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return proxy;
}

async function connectSlowly(t: Test, nth: number, electionTimeoutMs: number) {
  const proxy = await slowProxy(t, nth, 3000);
  const [, b] = await startAll(
    t,
    ['a', 'b'],
    () => ({ electionTimeoutMs }),
    (from, _to, address) => {
      if (from === 'a') return address;
      proxy.target = address;
      return proxy.address;
    },
  );
  await until('the handshake', () => b?.node.handshakes.has('a') === true);
  // The number of the attempt that succeeded. Trial connections beside it come later.
  return 1 + proxy.callers.findIndex((caller) => !caller.destroyed && !caller.isPaused());
}

t.test('the timeout grows until a slow request is answered', async (t) => {
  t.ok((await connectSlowly(t, 1, 1000)) > 1);
});

t.test('the timeout grows until a slow hello is accepted', async (t) => {
  t.ok((await connectSlowly(t, 2, 1000)) > 1);
});

t.test('the timeout follows the election timeout', async (t) => {
  t.equal(await connectSlowly(t, 2, 20_000), 1);
});

t.test('cluster discovery waits longer after a timeout', async (t) => {
  const [a] = await startAll(t, ['a']);
  const proxy = await slowProxy(t, 1, 1500);
  proxy.target = a?.transport.address ?? '';
  const ask = patientDiscovery(undefined);
  t.same([...(await ask([proxy.address])).values()], ['no reply within 1000 ms']);
  await until('an answer', async () => (await ask([proxy.address])).has('a'));
});

async function limitedPair(t: Test) {
  const proxy = await SlowProxy.start(t);
  const { a, b } = await startPair(t, (from, _to, address) => {
    if (from === 'a') return address;
    proxy.target = address;
    return proxy.address;
  });
  proxy.bytesPerSecond = 100_000;
  const messages = () => b.node.received.map(({ message }) => message);
  const hasLarge = (): boolean => messages().some(({ type }) => type === 'baseReply');
  return { proxy, a: a.transport, b: b.transport, messages, hasLarge };
}

const heartbeat = { type: 'heartbeat', term: 7, commitOffset: 96, round: 3 } as const;
const large = {
  type: 'baseReply',
  term: 0,
  offset: 1,
  position: 0,
  length: 200_000,
  piece: Buffer.alloc(200_000),
} as const;

t.test("a leader's unfinished message counts as heartbeats, and as in transit", async (t) => {
  const { a, b, messages, hasLarge } = await limitedPair(t);
  a.send('b', heartbeat);
  a.send('b', large);
  const sentMs = systemClock.monotonicMs();
  await until('the end of the transit', () => b.receivedUpToMs('a') > sentMs);
  t.ok(hasLarge());
  t.same(messages().slice(0, 2), [heartbeat, { ...heartbeat, round: 0 }]);
});

t.test('the bytes of an unfinished message are counted', async (t) => {
  const { a, b, hasLarge } = await limitedPair(t);
  a.send('b', { ...large, piece: Buffer.alloc(15 * 2 ** 20) });
  await until('a part of the message', () => b.receivedBytes('a') > 50_000);
  t.notOk(hasLarge());
});

t.test('the message of a former leader implies no heartbeat', async (t) => {
  const { a, b, messages, hasLarge } = await limitedPair(t);
  a.send('b', heartbeat);
  const pongs = new Set<number>();
  await until('several pongs', () => pongs.add(b.receivedUpToMs('a')).size > 7);
  a.send('b', large);
  await until('the message', hasLarge);
  t.equal(messages().length, 2);
});

t.test('a congested link survives a stall of more than the link timeout', async (t) => {
  const { proxy, a, messages, hasLarge } = await limitedPair(t);
  proxy.bytesPerSecond = 20_000;
  a.send('b', heartbeat);
  a.send('b', large);
  await until('2.5 s of the transfer', () => messages().length > 50);
  proxy.bytesPerSecond = 0;
  const before = messages().length;
  await sleep(3500);
  const after = messages().length;
  await sleep(200);
  t.ok(after > before + 1, 'heartbeats bridge a gap');
  t.equal(messages().length, after, 'but not for long');
  proxy.bytesPerSecond = Infinity;
  await until('the message', hasLarge);
  t.equal(proxy.connections, 1);
});

t.test('the pongs of minutes can queue behind a large message', async (t) => {
  const [a] = await startAll(t, ['a'], () => ({ electionTimeoutMs: 20_000 }));
  const peer = new WebSocket(`ws://${a?.transport.address}`).on('error', () => undefined);
  t.teardown(() => peer.terminate());
  await once(peer, 'open');
  peer.send(encodePeerHello(hello));
  await once(peer, 'message');
  a?.transport.send('b', { ...large, piece: Buffer.alloc(15 * 2 ** 20) });
  let pongs = 0;
  peer.on('pong', () => (pongs += 1));
  for (let count = 0; count < 600; count += 1) peer.ping();
  await until('the pongs', () => pongs === 600 || peer.readyState !== WebSocket.OPEN);
  t.equal(pongs, 600);
});
