/** The client under the proxy and CA variables of a corporate network. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import t from 'tap';
import { rawSocket } from '../server/api/raw-http2.js';
import { TestAuthority } from '../support/certificates.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';

/** Both kinds of variable are process-wide, so the client runs in a child. Returns what it printed. */
async function connectWith(env: NodeJS.ProcessEnv, address: string, options = {}) {
  const program = `
    import { connect } from '${new URL('../../client/index.js', import.meta.url).href}';
    await connect(...${JSON.stringify([address, options])})
      .then((client) => client.close())
      .then(() => 'connected', String)
      .then(console.log);`;
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--input-type=module', '-e', program],
    { env },
  );
  return stdout.trim();
}

t.test('http_proxy is used for remote addresses only, and named when it fails', async (t) => {
  const { address } = (await EmbeddedCluster.start(t, 1)).node('n1');
  const targets: unknown[] = [];
  const proxy = createServer().on('connect', ({ url }, socket) => {
    targets.push(url);
    socket.on('error', () => undefined);
    if (url !== 'node.test:7600') return void socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    socket.pipe(rawSocket(address)).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void proxy.close());
  const env = { http_proxy: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` };
  t.equal(await connectWith(env, address), 'connected');
  t.same(targets, []);
  t.equal(await connectWith(env, 'node.test:7600'), 'connected');
  t.match(await connectWith(env, 'other.test:7600', { timeoutMs: 2000 }), /the HTTP proxy failed/);
});

t.test('NODE_EXTRA_CA_CERTS is trusted when no CA is configured', async (t) => {
  const authority = await TestAuthority.create(t);
  const cluster = await EmbeddedCluster.start(t, 1, { tls: await authority.nodes('n1') });
  const { ca, ...tls } = await authority.client('app');
  t.equal(
    await connectWith({ NODE_EXTRA_CA_CERTS: ca }, cluster.node('n1').address, { tls }),
    'connected',
  );
});
