/** A TLS handshake that completes during a shutdown, or never, does not keep the node from stopping. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { connect as connectSecurely } from 'node:tls';
import t from 'tap';
import { clientHandshakeMsMax } from '../../../server/api/grpc-server.js';
import { serialNumberAt, TestAuthority } from '../../support/certificates.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

function isRefused(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => false,
      () => true,
    )
    .finally(() => socket.destroy());
}

for (const listener of ['address', 'httpAddress', 'peerAddress'] as const)
  t.test(`a late connection to ${listener} is closed`, async (t) => {
    const tls = await (await TestAuthority.create(t)).nodes('n1');
    const cluster = await EmbeddedCluster.start(t, 1, {
      tls,
      http: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
    });
    const port = Number(cluster.node('n1')[listener]?.split(':').at(-1));
    const socket = connect(port, '127.0.0.1').on('error', () => undefined);
    t.teardown(() => socket.destroy());
    // The node's reply is withheld from the client until the listener has closed.
    const replies = new PassThrough();
    const secured = connectSecurely({
      socket: Duplex.from({ readable: replies, writable: socket }),
      ca: readFileSync(tls.ca),
      cert: readFileSync(tls.cert),
      key: readFileSync(tls.key),
      host: '127.0.0.1',
      ALPNProtocols: ['h2', 'http/1.1'],
    });
    secured.on('error', () => undefined).resume();
    if (listener === 'address') secured.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    await once(socket, 'readable');

    const stopped = cluster.stopNode('n1');
    await until('the listener to close', () => isRefused(port));
    socket.pipe(replies);
    await until('the connection to close', () => socket.destroyed, 20_000);
    await t.resolves(stopped);
  });

t.test('a client that never finishes its handshake does not delay the stop', async (t) => {
  const tls = await (await TestAuthority.create(t)).nodes('n1');
  const cluster = await EmbeddedCluster.start(t, 1, { tls });
  const [address = ''] = cluster.addresses;
  const socket = connect(Number(address.split(':').at(-1)), '127.0.0.1');
  t.teardown(() => socket.destroy());
  await once(socket.resume(), 'connect');
  // Connections are accepted in order, so the node now has the silent one.
  await serialNumberAt(address, tls);

  const stopped = cluster.stopNode('n1');
  await until('the connection to close', () => socket.destroyed, clientHandshakeMsMax / 2);
  await t.resolves(stopped);
});

for (const listener of ['httpAddress', 'peerAddress'] as const)
  t.test(`a silent connection to ${listener} is closed with the listener`, async (t) => {
    const tls = await (await TestAuthority.create(t)).nodes('n1');
    const ports = { http: '127.0.0.1:0', peerListen: '127.0.0.1:0' };
    const cluster = await EmbeddedCluster.start(t, 1, { tls, ...ports });
    const address = cluster.node('n1')[listener] ?? '';
    const port = Number(address.split(':').at(-1));
    const socket = connect(port, '127.0.0.1').on('error', () => undefined);
    t.teardown(() => socket.destroy());
    await once(socket.resume(), 'connect');
    await serialNumberAt(address, tls);

    const stopped = cluster.stopNode('n1');
    await until('the listener to close', () => isRefused(port));
    // A connection that is left to its timeout would still answer a ClientHello.
    const hello = new PassThrough();
    const secured = connectSecurely({
      socket: Duplex.from({ readable: new PassThrough(), writable: hello }),
    }).on('error', () => undefined);
    t.teardown(() => secured.destroy());
    socket.write(((await once(hello, 'data')) as [Buffer])[0]);
    await until('the connection to close', () => socket.destroyed, 20_000);
    t.equal(socket.bytesRead, 0);
    await t.resolves(stopped);
  });
