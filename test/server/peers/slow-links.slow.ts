/** Links between hosts that take seconds to respond. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { createServer } from 'node:net';
import t from 'tap';
import type { Test } from 'tap';
import { patientDiscovery } from '../../../server/node/neighbours.js';
import { until } from '../../support/embedded-cluster.js';
import { connectTo, loopback, startAll } from './peer-fixture.js';

t.jobs = 4;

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
