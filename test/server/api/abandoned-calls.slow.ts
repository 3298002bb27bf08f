/** Calls that end early cost neither their own connection nor other clients anything. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { Metadata } from '@grpc/grpc-js';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { connect } from '../../../index.js';
import { grpcStatus } from '../../../proto/errors.js';
import { errorFromGrpc } from '../../../proto/grpc.js';
import { loglogMethods } from '../../../proto/methods.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { stableElectionTimeoutMs } from '../../support/stable-leader.js';
import { serve } from './grpc-fixture.js';
import {
  callHeaders,
  dataFrames,
  endHeaders,
  endStream,
  frame,
  grpcMessage,
  preface,
  rawSocket,
  settings,
} from './raw-http2.js';

const initialWindowSize = 4;

t.test(
  'the memory of a connection is released when it closes in the middle of a frame',
  async (t) => {
    const cluster = await EmbeddedCluster.start(t, 1);
    const client = await cluster.client();
    const { offset } = await client.append(Buffer.alloc(4 * 2 ** 20));
    const { path, requestSerialize } = loglogMethods.read;
    const request = grpcMessage(requestSerialize({ offset, limit: 2 ** 22, waitMs: 0 }));
    const calls = [1, 3, 5].flatMap((id) => [
      frame('headers', endHeaders, id, callHeaders(path)),
      dataFrames(id, request, endStream),
    ]);
    // The start of a valid frame, and of one that makes nghttp2 terminate the session.
    for (const partial of [
      frame('ping', 0, 0, Buffer.alloc(8)).subarray(0, 12),
      Buffer.alloc(200, 255),
    ]) {
      const sockets = Array.from({ length: 150 }, () => rawSocket(cluster.node('n1').address));
      for (const socket of sockets)
        socket.write(Buffer.concat([preface, settings([initialWindowSize, 0]), ...calls]));
      await Promise.all(sockets.map((socket) => once(socket, 'data')));
      for (const socket of sockets) socket.write(partial, () => socket.destroy());
      await t.resolves(client.readPage({ offset, limit: 1 }));
    }
  },
);

t.test('short reads do not exhaust the stream resets that HTTP/2 allows', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  await cluster.leader();
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => warnings.push(message) };
  const client = await connect(cluster.addresses, { logger });
  await client.append(['a', 'b']);
  let count = 0;
  const loop = async (_: unknown, index: number) => {
    for (let i = 0; i < 50; i += 1) {
      for await (const _entry of client.read({ follow: index % 4 === 0 })) {
        count += 1;
        if (index % 2 === 0) break;
      }
    }
  };
  await Promise.all(Array.from({ length: 50 }, loop));
  t.same({ count, warnings }, { count: 50 * (25 + 2 * 25), warnings: [] });
  await client.close();
});

t.test('calls survive a connection that is terminated for too many resets', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { electionTimeoutMs: stableElectionTimeoutMs });
  const client = await cluster.client();
  const { end: offset } = await client.append('first');
  const poll = { offset, limit: 1, waitMs: 60_000 };
  const surviving = client.readPage(poll);
  const controller = new AbortController();
  const abandoned = Array.from({ length: 1500 }, () =>
    client.readPage({ ...poll, signal: controller.signal }),
  );
  await client.end();
  controller.abort();
  await Promise.allSettled(abandoned);
  await new Promise((resolve) => setTimeout(resolve, 1500)); // fires after the grace period of the calls
  await client.append('second');
  t.ok((await surviving).batches.includes('second'));
});

t.test('an append that exceeds its grpc-timeout has an unknown outcome', async (t) => {
  const { service, server } = await serve(t);
  service.gate = new Promise(() => {});
  const session = connectHttp2(`http://${server.address}`).on('error', () => undefined);
  const { path, requestSerialize } = loglogMethods.append;
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    'grpc-timeout': '2m',
  });
  stream.end(grpcMessage(requestSerialize({ entries: [Buffer.from('x')] })));
  const [headers] = await once(stream, 'response');
  session.destroy();
  const status = {
    code: Number(headers['grpc-status']),
    details: '',
    metadata: Metadata.fromHttp2Headers(headers),
  };
  t.equal(status.code, grpcStatus.ABORTED, 'a status that proxies do not retry');
  t.match(errorFromGrpc(Object.assign(new Error(), status), 'none'), {
    code: 'DEADLINE',
    outcome: 'unknown',
  });
});
