import { once } from 'node:events';
import { connect, type ClientHttp2Session, type Settings } from 'node:http2';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import t from 'tap';
import type { UploadRequest } from '../../../proto/client-codec.js';
import { writeRequest } from '../../../proto/client-codec.js';
import { loglogMethods } from '../../../proto/methods.js';
import type { WriteBatch, WriteHello } from '../../../proto/service.js';
import {
  connectionWindowBytes,
  streamsPerConnectionMax,
  windowBytesMax,
} from '../../../server/api/client-connections.js';
import { serve, until } from './grpc-fixture.js';
import {
  callHeaders,
  dataFrames,
  endHeaders,
  frame,
  grpcMessage,
  preface,
  rawSocket,
  settings,
} from './raw-http2.js';

t.test('the server advertises wide windows for streams and connections', async (t) => {
  const { server } = await serve(t);
  const session: ClientHttp2Session = connect(`http://${server.address}`);
  t.teardown(() => session.destroy());
  const [settings] = (await once(session, 'remoteSettings')) as [Settings];
  t.equal(settings.initialWindowSize, windowBytesMax);
  t.equal(settings.maxConcurrentStreams, streamsPerConnectionMax);
  await until(() => session.state.remoteWindowSize === connectionWindowBytes);
});

t.test('what waits to be read takes no more memory than its bytes', async (t) => {
  const { server, service } = await serve(t);
  const socket = rawSocket(server.address);
  t.teardown(() => socket.destroy());
  const open = async (stream: number) => {
    const headers = frame('headers', endHeaders, stream, callHeaders(loglogMethods.write.path));
    const hello = { versions: { min: 1, max: 1 }, session: stream, epoch: 0 };
    socket.write(Buffer.concat([headers, written(stream, { type: 'hello', hello })]));
    await until(() => service.writes.length === (stream + 1) / 2);
  };
  socket.write(Buffer.concat([preface, settings()]));
  await once(socket, 'data');
  socket.write(frame('settings', acknowledged, 0, Buffer.alloc(0))); // the wide windows count from now on
  await open(1);
  const [upload] = service.writes;
  if (upload !== undefined) upload.hasRoom = false; // the first batch is the last that is read
  const batch = { kind: 'data', sequence: 1, stagedAt: [], body: Buffer.alloc(1) } as const;
  socket.write(written(1, { type: 'message', message: batch }));
  await until(() => upload?.messages.length === 1);

  // Most of what comes from the socket is for others: here for nobody, as HTTP/2 ignores unknown frames.
  const waiting = frame('data', 0, 1, Buffer.alloc(1024));
  const other = frame('data', 0, 0, Buffer.alloc(15 * 1024)).fill(0xfa, 3, 4);
  const before = liveBytes();
  const count = 1024;
  for (let i = 0; i < count; i += 1) socket.write(Buffer.concat([waiting, other]));
  await open(3);
  const taken = liveBytes() - before;
  t.equal(upload?.closed, false);
  t.ok(taken < 4 * count * 1024, `${count} KiB took ${Math.round(taken / 1024)} KiB`);
});

const acknowledged = 0x1;

/** A message on a stream of writes. */
function written(stream: number, request: UploadRequest<WriteHello, WriteBatch>): Buffer {
  return dataFrames(stream, grpcMessage(writeRequest.encode(request)));
}

/** Buffers that are in use. */
function liveBytes(): number {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  for (let i = 0; i < 3; i += 1) collectGarbage(); // each ends the sweep of the one before
  return process.memoryUsage().arrayBuffers;
}
