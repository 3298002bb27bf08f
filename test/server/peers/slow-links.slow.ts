/** Links between hosts that take seconds to respond. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { createServer } from 'node:net';
import t from 'tap';
import type { Test } from 'tap';
import { systemClock } from '../../../common/system.js';
import { patientDiscovery } from '../../../server/node/neighbours.js';
import { until } from '../../support/embedded-cluster.js';
import { SlowProxy } from '../../support/slow-proxy.js';
import { connectTo, loopback, startAll, startPair } from './peer-fixture.js';

t.jobs = 6;

/** Delays the `nth` chunk that each connection sends to the target. */
async function slowProxy(t: Test, nth: number, delayMs: number) {
  const proxy = { target: '', address: '', connections: 0 };
  const sockets: Socket[] = [];
  const server = createServer((incoming) => {
    const outgoing = connectTo(proxy.target);
    proxy.connections += 1;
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
  return proxy.connections;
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
  return { a: a.transport, b: b.transport, messages, hasLarge };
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

t.test('the message of a former leader implies no heartbeat', async (t) => {
  const { a, b, messages, hasLarge } = await limitedPair(t);
  a.send('b', heartbeat);
  const pongs = new Set<number>();
  await until('several pongs', () => pongs.add(b.receivedUpToMs('a')).size > 7);
  a.send('b', large);
  await until('the message', hasLarge);
  t.equal(messages().length, 2);
});
