/** What TLS promises between the nodes of a cluster, and to its clients. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { connect as connectTcp } from 'node:net';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import t from 'tap';
import { liveCertificates } from '../../../common/certificates.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { connect } from '../../../index.js';
import { clientHandshakeMsMax } from '../../../server/api/grpc-server.js';
import type { CertificateFiles } from '../../support/certificates.js';
import { serialNumberAt, TestAuthority } from '../../support/certificates.js';
import { atQuickSize } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { audience, issuer as issuerName, TestIssuer } from '../access/access-fixture.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

t.test('whoever has a certificate of the authority can use the cluster', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1', 'n2', 'n3');
  const cluster = await EmbeddedCluster.start(t, 3, { tls });
  const own = await authority.client('app');
  const client = await connect(cluster.addresses, { tls: own });
  const { offset } = await client.append('secret');
  for await (const { data } of client.read({ from: offset })) t.same(data.toString(), 'secret');
  await client.close();

  const embedded = cluster.node('n2').client();
  t.ok((await embedded.append('from a node, to whichever leads')).offset > offset);
  await embedded.close();

  const strangers = {
    'one without TLS': {},
    'one without a certificate': { tls: { ca: own.ca } },
    'one of another authority': { tls: await (await TestAuthority.create(t)).client('app') },
    'one that expects another server': { tls: { ...own, serverName: 'db.example.com' } },
  };
  for (const [who, options] of Object.entries(strangers)) {
    const attempt = connect(cluster.addresses, { ...options, timeoutMs: 500 });
    await t.rejects(attempt, { code: 'UNAVAILABLE' }, who);
  }
});

t.test('certificates are replaced while clients write, and no append fails', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1', 'n2', 'n3');
  const cluster = await EmbeddedCluster.start(t, 3, { tls });
  const client = await connect(cluster.addresses, { tls: await authority.client('app') });
  let isDone = false;
  let appended = 0;
  const writing = (async () => {
    for (; !isDone; appended += 1) await client.append(String(appended));
  })();

  const before = await serialNumberAt(cluster.node('n1').address, tls);
  await authority.nodes('n1', 'n2', 'n3');
  t.not(await serialNumberAt(cluster.node('n1').address, tls), before, 'the new one is shown');
  await cluster.stopNode('n3');
  await cluster.startNode('n3');
  const seen = appended;
  await until('more appends with the new certificates', () => appended > seen + 10);
  isDone = true;
  await writing;
  await client.close();
});

t.test('who starts while certificate and key are replaced waits for both', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1');
  const other = await authority.nodes('n2');
  const key = await readFile(tls.key);
  await copyFile(other.key, tls.key);
  const starting = liveCertificates(tls, systemClock, quiet);
  await setTimeout(100);
  await writeFile(tls.key, key);
  t.same((await starting).content.key, key);
});

t.test('a writer goes on while its tokens end and are renewed', async (t) => {
  const directory = await temporaryDirectory(t);
  const issuer = await TestIssuer.create(directory);
  const access = join(directory, 'access.json');
  const jwt = { keys: issuer.keysFile, issuer: issuerName, audience };
  await writeFile(access, JSON.stringify({ clients: {}, jwt }));
  const cluster = await EmbeddedCluster.start(t, 1, { access });
  const newToken = () => issuer.sign('app', { scope: 'append read' }, '2s');
  let token = await newToken();
  const client = await connect(cluster.addresses, { token: () => token });
  const writer = client.writer();
  const tickets = [];
  for (let round = 0; round < 5; round += 1) {
    token = await newToken();
    tickets.push(await writer.write(`in round ${round}`));
    await setTimeout(800);
  }
  const { length } = await Promise.all(tickets.map(({ durable }) => durable));
  t.equal(length, 5);
  const found = [];
  const { end } = await client.end();
  for await (const { data } of client.read({ to: end })) found.push(data.toString());
  t.equal(found.length, 5, 'each entry once');
  await client.close();
});

t.test('everybody may probe a node, and only who has the right reads its metrics', async (t) => {
  const authority = await TestAuthority.create(t);
  const access = join(authority.directory, 'access.yml');
  await writeFile(
    access,
    'clients: { prometheus: { rights: [observe] }, app: { rights: [read] } }',
  );
  const tls = await authority.nodes('n1');
  const cluster = await EmbeddedCluster.start(t, 1, { tls, access, http: '127.0.0.1:0' });
  const { httpAddress = '' } = cluster.node('n1');
  const statusOf = async (path: string, files: Partial<CertificateFiles>) => {
    const { ca = tls.ca, cert, key } = files;
    const own = cert && key ? { cert: readFileSync(cert), key: readFileSync(key) } : {};
    const request = get(`https://${httpAddress}${path}`, { ca: readFileSync(ca), ...own });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.resume();
    return response.statusCode;
  };
  await until('readiness', async () => (await statusOf('/readyz', {})) === 200);
  t.equal(await statusOf('/livez', {}), 200);
  t.equal(await statusOf('/metrics', await authority.client('prometheus')), 200);
  t.equal(await statusOf('/metrics', await authority.client('app')), 403);
  t.equal(await statusOf('/metrics', {}), 403);
});

t.test('every port closes a connection without a handshake', { skip: atQuickSize }, async (t) => {
  const tls = await (await TestAuthority.create(t)).nodes('n1');
  const ports = { http: '127.0.0.1:0', peerListen: '127.0.0.1:0' };
  const node = (await EmbeddedCluster.start(t, 1, { tls, ...ports })).node('n1');
  const sockets = [node.address, node.httpAddress, node.peerAddress].map((address) =>
    connectTcp(Number(address?.split(':').at(-1)), '127.0.0.1').resume(),
  );
  t.teardown(() => sockets.forEach((socket) => socket.destroy()));
  const areClosed = () => sockets.every((socket) => socket.destroyed);
  await t.resolves(until('the connections to close', areClosed, 2 * clientHandshakeMsMax));
});
