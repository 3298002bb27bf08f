/** The client behind an HTTP/2 proxy that limits requests or lacks a route. third-party/proxies runs real proxies. */
import { once } from 'node:events';
import { connect as connectHttp2, constants, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import type { Test } from 'tap';
import t from 'tap';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { checkSizeLimit } from './size-limit.js';

const ignore = (): undefined => undefined;

/** Limits each request to 1 MiB. Without a target, it answers 404. */
async function startProxy(t: Test, target?: string): Promise<string> {
  const upstream = target === undefined ? undefined : connectHttp2(`http://${target}`);
  const server = createServer().on('stream', (stream, headers) => {
    stream.on('error', ignore);
    if (upstream === undefined) return stream.respond({ ':status': 404 }, { endStream: true });
    const request = upstream.request(headers).on('error', ignore);
    let [bytes, trailers] = [0, {}];
    stream.on('data', (chunk: Buffer) => {
      if ((bytes += chunk.length) <= 2 ** 20) return void request.write(chunk);
      if (request.destroyed) return;
      request.destroy(new Error('too large'));
      if (stream.headersSent) stream.destroy(new Error('too large'));
      else stream.respond({ ':status': 413 }, { endStream: true });
    });
    stream.on('end', () => request.end());
    stream.on('close', () => request.destroyed || request.close(constants.NGHTTP2_CANCEL));
    stream.on('wantTrailers', () => stream.sendTrailers(trailers));
    request.on('trailers', (received) => (trailers = received));
    request.on('response', (received) => {
      if (stream.closed || stream.destroyed) return;
      const endStream = 'grpc-status' in received;
      stream.respond(received, { endStream, waitForTrailers: !endStream });
      if (!endStream) request.pipe(stream);
    });
  });
  upstream?.on('error', ignore);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    upstream?.destroy();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

t.test('a limit of 1 MiB fails only the entries that exceed it', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = await cluster.client([await startProxy(t, cluster.node('n1').address)]);
  await checkSizeLimit(t, client);
  await client.close();
});

t.test('a named producer stores nothing after an entry that exceeds the limit', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = await cluster.client([await startProxy(t, cluster.node('n1').address)]);
  const writer = client.writer({ producer: 'importer' });
  await (
    await writer.write('1')
  ).durable;
  for (const entry of [Buffer.alloc(2_000_000), '3']) await writer.write(entry);
  await t.rejects(writer.close(), { code: 'BATCH_TOO_LARGE' });
  t.equal(String((await client.writer({ producer: 'importer' }).last())?.data), '1');
  await client.close();
});

t.test('an HTTP status at one address does not fail the client', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = await cluster.client([await startProxy(t), ...cluster.addresses]);
  await t.resolves(client.append('entry'));
});
