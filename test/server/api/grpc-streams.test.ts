import type { ServiceError } from '@grpc/grpc-js';
import t from 'tap';
import { errorFromGrpc } from '../../../proto/grpc.js';
import { LogLogError } from '../../../proto/errors.js';
import { loglogMethods } from '../../../proto/methods.js';
import type { StageReply, WriteBatch, WriteReply } from '../../../proto/service.js';
import { pagesInFlightMax } from '../../../server/api/server-calls.js';
import { queuedRepliesMax } from '../../../server/api/server-calls.js';
import type { Fixture } from './grpc-fixture.js';
import { drain, openStage, openStream, openTail, openWrite, serve, until } from './grpc-fixture.js';
import { conditionFailed, page } from './recording-service.js';

const hello = {
  versions: { min: 1, max: 2 },
  clusterId: 'cluster-1',
  producer: 'billing-1',
  session: 2 ** 53 - 1,
  epoch: 2 ** 40,
};
const batch: WriteBatch = {
  kind: 'data',
  sequence: 2 ** 40,
  expect: 0,
  token: Buffer.from('token'),
  stagedAt: ['node-a', 'node-c'],
  checksum: 2 ** 32 - 1,
  body: Buffer.from('entries, framed'),
};

async function firstWrite({ service, client }: Fixture) {
  const stream = openWrite(client);
  stream.write({ type: 'hello', hello });
  await until(() => service.writes.length === 1);
  const [write] = service.writes;
  if (write === undefined) throw new Error('no stream');
  return { stream, write };
}

async function firstTail({ service, client }: Fixture) {
  const stream = openTail(client);
  const request = { offset: 2 ** 53 - 1, limit: 2 ** 32 - 1, clusterId: 'cluster-1' };
  stream.write({ type: 'start', request });
  await until(() => service.tails.length === 1);
  const [tail] = service.tails;
  if (tail === undefined) throw new Error('no tail');
  return { stream, tail, request };
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, next) => total + next, 0);

t.test('a writer passes batches to the service and every kind of reply back', async (t) => {
  const { stream, write } = await firstWrite(await serve(t));
  const fence: WriteBatch = { ...batch, kind: 'fence', body: Buffer.alloc(0) };
  const { expect: _, token: __, checksum: ___, ...bare } = batch;
  for (const message of [batch, fence, bare]) stream.write({ type: 'message', message });
  await until(() => write.messages.length === 3);
  t.strictSame(write.hello, hello);
  t.strictSame(write.messages, [batch, fence, bare]);

  const last = { sequence: 2, offset: 0, end: 2 ** 53 - 1 };
  const welcome = { version: 1, clusterId: 'cluster-1', nodeId: 'node-b', epoch: 192 };
  const replies: WriteReply[] = [
    { type: 'welcome', ...welcome },
    { type: 'welcome', ...welcome, last },
    { type: 'acknowledged', acknowledgements: [last, { sequence: 3, offset: 5, end: 6 }] },
    { type: 'rejected', sequence: 2, error: conditionFailed },
  ];
  for (const reply of replies) write.handlers.onReply(reply);
  write.handlers.onClose();
  const { messages, error } = await drain(stream);
  t.equal(error, undefined);
  t.match(messages, replies);
  t.equal(messages.length, replies.length);
});

t.test('a stream of bodies passes them on, and every kind of reply back', async (t) => {
  const { service, client } = await serve(t);
  const stream = openStage(client);
  const { epoch, ...stageHello } = hello;
  const message = { epoch, sequence: 3, body: Buffer.from('entries, framed') };
  stream.write({ type: 'hello', hello: stageHello });
  stream.write({ type: 'message', message });
  await until(() => service.stages[0]?.messages.length === 1);
  const [stage] = service.stages;
  t.strictSame(stage?.hello, stageHello);
  t.strictSame(stage?.messages, [message]);
  const leader = { leader: { id: 'node-a' }, term: 3 };
  const replies: StageReply[] = [
    { type: 'welcome', version: 1, clusterId: 'cluster-1', nodeId: 'node-b', leader },
    { type: 'leader', change: { term: 4 } },
    { type: 'leader', change: { leader: { id: 'node-c', address: 'localhost:1' }, term: 5 } },
    { type: 'missing', sequences: [1, 2 ** 53 - 1, 0] },
  ];
  for (const reply of replies) stage?.handlers.onReply(reply);
  stage?.handlers.onClose();
  t.strictSame(await drain(stream), { messages: replies, error: undefined });
});

t.test(
  'a client that half-closes its stream still gets the replies, and then the end',
  async (t) => {
    const { stream, write } = await firstWrite(await serve(t));
    stream.end();
    await until(() => write.finished);
    t.notOk(write.closed, 'the service decides when all is said');
    const acknowledged = { type: 'acknowledged', acknowledgements: [] } as const;
    write.handlers.onReply(acknowledged);
    write.handlers.onClose();
    t.strictSame(await drain(stream), { messages: [acknowledged], error: undefined });
  },
);

t.test('a stream without a hello, with two, or of garbage is an INVALID_ARGUMENT', async (t) => {
  const { service, client } = await serve(t);
  const withoutHello = openWrite(client);
  withoutHello.write({ type: 'message', message: batch });
  const withTwo = openWrite(client);
  withTwo.write({ type: 'hello', hello });
  withTwo.write({ type: 'hello', hello });
  const ofGarbage = openStream(client, {
    ...loglogMethods.write,
    requestSerialize: () => Buffer.from([0x7a, 0xff]),
  });
  ofGarbage.write({ type: 'hello', hello });
  for (const { error } of await Promise.all([withoutHello, withTwo, ofGarbage].map(drain))) {
    t.match(errorFromGrpc(error, 'unknown'), { code: 'INVALID_ARGUMENT', outcome: 'none' });
  }
  t.equal(service.writes.length, 1);
  t.equal(service.writes[0]?.closed, true);
});

t.test('a stream that the service rejects or ends reports the error', async (t) => {
  const fixture = await serve(t);
  const { stream, write } = await firstWrite(fixture);
  write.handlers.onClose(new LogLogError('SHUTTING_DOWN', 'the node stops'));
  const ended = await drain(stream);
  t.match(errorFromGrpc(ended.error, 'unknown'), { code: 'SHUTTING_DOWN', outcome: 'none' });

  fixture.service.failure = new LogLogError('WRONG_CLUSTER', 'this is another cluster');
  const rejected = openWrite(fixture.client);
  rejected.write({ type: 'hello', hello });
  const { error } = await drain(rejected);
  t.match(errorFromGrpc(error, 'unknown'), { code: 'WRONG_CLUSTER', retry: 'no' });
});

t.test('cancelling a stream closes that of the service', async (t) => {
  const { stream, write } = await firstWrite(await serve(t));
  stream.on('error', (error: ServiceError) => t.equal(error.code, 1));
  stream.cancel();
  await until(() => write.closed);
  write.handlers.onReply({ type: 'acknowledged', acknowledgements: [] });
  write.handlers.onClose();
});

t.test('no more batches are read until the service has room again', async (t) => {
  const { stream, write } = await firstWrite(await serve(t));
  write.hasRoom = false;
  const message = { ...batch, body: Buffer.alloc(2 ** 20) };
  const count = 64;
  for (let sent = 0; sent < count; sent += 1) stream.write({ type: 'message', message });
  await until(() => write.messages.length > 0);
  await new Promise((resolve) => setTimeout(resolve, 200));
  t.equal(write.messages.length, 1, 'it stopped after the first');
  write.hasRoom = true;
  write.handlers.onDrain();
  await until(() => write.messages.length === count);
  stream.cancel();
  await drain(stream);
});

t.test(
  'a client that does not read its replies loses its stream, and the server goes on',
  async (t) => {
    const { service, client } = await serve(t);
    const stream = openStage(client);
    const { epoch: _, ...stageHello } = hello;
    stream.write({ type: 'hello', hello: stageHello });
    await until(() => service.stages.length === 1);
    const [stage] = service.stages;
    const sequences = Array.from({ length: 1000 }, (__, index) => 2 ** 52 + index);
    let replies = 0;
    while (stage?.closed === false && replies < 100 * queuedRepliesMax) {
      for (let burst = 0; burst < 64; burst += 1) {
        stage.handlers.onReply({ type: 'missing', sequences });
      }
      replies += 64;
      await new Promise((resolve) => setImmediate(resolve));
    }
    t.equal(stage?.closed, true, 'the service was told to stop');
    const { error } = await drain(stream);
    t.match(errorFromGrpc(error, 'none'), {
      code: 'RESOURCE_EXHAUSTED',
      outcome: 'unknown',
      retry: 'safe',
      limit: queuedRepliesMax,
    });
  },
);

t.test('a tail passes credits to the service and pages back', async (t) => {
  const { stream, tail, request } = await firstTail(await serve(t));
  t.strictSame(tail.request, request);
  t.strictSame(tail.credits, [], 'it begins without credits');
  stream.write({ type: 'credits', pages: 2 });
  await until(() => tail.credits.length > 0);
  t.strictSame(tail.credits, [2]);
  tail.handlers.onPage(page);
  tail.handlers.onPage({ ...page, batches: Buffer.alloc(0) });
  tail.handlers.onClose(new LogLogError('OFFSET_TRIMMED', 'gone', { firstOffset: 4096 }));
  const { messages, error } = await drain(stream);
  t.strictSame(messages, [page, { ...page, batches: Buffer.alloc(0) }]);
  t.match(errorFromGrpc(error, 'none'), { code: 'OFFSET_TRIMMED', firstOffset: 4096 });
});

t.test('the first message of a tail may have credits', async (t) => {
  const { service, client } = await serve(t);
  const stream = openTail(client);
  stream.write({ type: 'start', request: { offset: 0, limit: 1 }, pages: 1 });
  await until(() => service.tails[0]?.credits.length === 1);
  t.strictSame(service.tails[0]?.credits, [1]);
  stream.cancel();
  await drain(stream);
});

t.test('a half-closed tail gets the pages that it has credit for', async (t) => {
  const { stream, tail } = await firstTail(await serve(t));
  const pages = 2 * pagesInFlightMax;
  stream.write({ type: 'credits', pages });
  stream.end();
  await until(() => tail.finished);
  for (let sent = 0; sent < pages; sent += 1) {
    await until(() => sum(tail.credits) > sent);
    t.notOk(tail.closed, 'a page is owed');
    tail.handlers.onPage(page);
  }
  await until(() => tail.closed);
  tail.handlers.onClose();
  const { messages, error } = await drain(stream);
  t.same([messages.length, error], [pages, undefined]);
});

t.test('the server holds only a few pages, however many credits it gets', async (t) => {
  const { stream, tail } = await firstTail(await serve(t));
  const large = { ...page, batches: Buffer.alloc(8 * 2 ** 20) };
  stream.write({ type: 'credits', pages: 1_000_000 });
  await until(() => tail.credits.length > 0);
  t.equal(sum(tail.credits), pagesInFlightMax);
  for (let sent = 0; sent < pagesInFlightMax; sent += 1) tail.handlers.onPage(large);
  let read = 0;
  stream.on('data', () => (read += 1));
  stream.on('error', (error: ServiceError) => t.equal(error.code, 1));
  await until(() => read === pagesInFlightMax && sum(tail.credits) === 2 * pagesInFlightMax);
  stream.cancel();
  await until(() => tail.closed);
});

t.test('a tail without a start, with two, or of garbage is an INVALID_ARGUMENT', async (t) => {
  const { client } = await serve(t);
  const start = { type: 'start', request: { offset: 0, limit: 1 } } as const;
  const withoutStart = openTail(client);
  withoutStart.write({ type: 'credits', pages: 1 });
  const withTwo = openTail(client);
  withTwo.write(start);
  withTwo.write(start);
  const ofGarbage = openStream(client, {
    ...loglogMethods.tail,
    requestSerialize: () => Buffer.from([0x0a, 0xff]),
  });
  ofGarbage.write(start);
  for (const { error } of await Promise.all([withoutStart, withTwo, ofGarbage].map(drain))) {
    t.match(errorFromGrpc(error, 'unknown'), { code: 'INVALID_ARGUMENT' });
  }
});
