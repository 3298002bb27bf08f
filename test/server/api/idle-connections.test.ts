/** Too many connections: those without calls give way, and then readers. */
import { once } from 'node:events';
import t from 'tap';
import { loglogMethods } from '../../../proto/methods.js';
import { quiet } from '../../../common/logger.js';
import { callUnary, grpcClient, openTail, openWrite, serve, until } from './grpc-fixture.js';
import { preface, rawSocket, settings } from './raw-http2.js';
import { page, status } from './recording-service.js';

const hello = { versions: { min: 1, max: 1 }, session: 1, epoch: 0 };
const goAway = 7;

t.test('the connection that has been idle longest gives way to a new one', async (t) => {
  const connectionsMax = 6;
  const { server, service, client } = await serve(t, { connectionsMax });
  const upload = openWrite(client); // the first connection, and a busy one
  upload.on('error', () => undefined);
  upload.write({ type: 'hello', hello });
  await until(() => service.writes.length === 1);

  const received: Buffer[] = [];
  const open = async () => {
    const socket = rawSocket(server.address);
    t.teardown(() => socket.destroy());
    socket.write(Buffer.concat([preface, settings()]));
    await once(socket, 'data');
    return socket;
  };
  const oldest = await open();
  oldest.on('data', (chunk: Buffer) => received.push(chunk));
  const others = [];
  for (let i = 2; i < connectionsMax; i += 1) others.push(await open());
  const closed = once(oldest, 'close');
  others.push(await open());
  await closed;
  t.ok(typesOf(received).includes(goAway), 'it was told that the connection ends');
  t.ok(others.every((socket) => !socket.destroyed));
  t.equal(service.writes[0]?.closed, false, 'a connection with a call stays');
  upload.cancel();
});

t.test('the reader that has got nothing for the longest time gives way to a writer', async (t) => {
  const connectionsMax = 4;
  const { lines, logger } = recordingLogger();
  const { server, service } = await serve(t, { connectionsMax, logger });
  service.gate = new Promise(() => undefined);
  const request = { offset: 0, limit: 1, waitMs: 60_000 };
  const connected = () => {
    const client = grpcClient(server.address);
    t.teardown(() => client.close());
    return client;
  };
  const tail = openTail(connected());
  tail.on('error', () => undefined).write({ type: 'start', request, pages: 2 });
  await until(() => service.tails.length === 1);
  const reads: Promise<unknown>[] = [];
  for (let i = 1; i < connectionsMax; i += 1) {
    reads.push(t.rejects(callUnary(connected(), loglogMethods.read, request), { code: 14 }));
    await until(() => service.requests.length === i);
  }
  const received = once(tail, 'data');
  service.tails[0]?.handlers.onPage(page);
  await received;

  const open = async () => {
    const upload = openWrite(connected());
    upload.on('error', () => undefined).write({ type: 'hello', hello });
    const count = service.writes.length;
    await until(() => service.writes.length > count);
  };
  const closedReads = () => service.signals.map((signal) => signal.aborted);
  await open();
  await until(() => closedReads().includes(true));
  t.strictSame(closedReads(), [true, false, false]);
  await open();
  await open();
  await Promise.all(reads);
  t.equal(service.tails[0]?.closed, false, 'the tail had a page after the reads began');
  await open();
  await until(() => service.tails[0]?.closed === true);
  t.ok(service.writes.every(({ closed }) => !closed));
  t.match(lines, [/closing the least recently used/], 'it is logged once in a while');
});

t.test('a connection that writes is never closed for a new one', async (t) => {
  const { lines, logger } = recordingLogger();
  const { server, service, client } = await serve(t, { connectionsMax: 1, logger });
  const upload = openWrite(client);
  upload.on('error', () => undefined);
  upload.write({ type: 'hello', hello });
  await until(() => service.writes.length === 1);
  const rejected = rawSocket(server.address);
  await once(rejected, 'close');
  t.match(lines, [/rejecting new connections/]);
  upload.cancel();
  await until(() => service.writes[0]?.closed === true);
  const newcomer = grpcClient(server.address);
  t.teardown(() => newcomer.close());
  t.strictSame(await callUnary(newcomer, loglogMethods.status, {}), status);
});

function recordingLogger() {
  const lines: string[] = [];
  const warn = (_fields: object, message: string) => void lines.push(message);
  return { lines, logger: { ...quiet, warn } };
}

/** Of all frames in what a connection received. */
function typesOf(chunks: readonly Buffer[]): number[] {
  const bytes = Buffer.concat(chunks);
  const types: number[] = [];
  for (let at = 0; at + 9 <= bytes.length; at += 9 + bytes.readUIntBE(at, 3)) {
    types.push(bytes.readUInt8(at + 3));
  }
  return types;
}
