/** Request bodies and responses share one memory budget. */
import { once } from 'node:events';
import { connect, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { FetchResponder } from '../../streams/http/fetch-adapter.js';
import { loadFetchRequest } from '../../streams/http/fetch-request.js';
import { createThreadLimits } from '../../streams/service/thread-limits.js';
import { httpBytesMax, HttpMemory, stallMsMax } from '../../streams/http/http-memory.js';
import { withBody } from '../../streams/http/request-bodies.js';
import { send } from '../../streams/http/responses.js';
import { VirtualClock } from '../../testing/virtual-clock.js';
import { allEvents, dataOf } from './sse-events.js';
import { serveStreams } from './streams-server.js';

const FetchRequest = await loadFetchRequest();

const mib = 2 ** 20;
const [streams] = (await serveStreams(t, 1)).streams;
if (streams === undefined) throw new Error('there is one node');

const call = (path: string, init?: RequestInit): Promise<Response> =>
  streams.fetch(new Request(`http://localhost/v1/stream/${path}`, init));

/** The same response, and the length of the longest chunk that was read from it. */
function measured({ body }: Response) {
  const seen = { bytesMax: 0 };
  const measuring = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, controller) {
      seen.bytesMax = Math.max(seen.bytesMax, chunk.length);
      controller.enqueue(chunk);
    },
  });
  return { seen, response: new Response(body?.pipeThrough(measuring)) };
}

// The unit has an odd number of bytes, so pieces end at each of its positions.
const text = ` €\r\n ${'x'.repeat(12)}\r\n`.repeat(70_000);
const contents = [
  ['text/plain', text, text, text.replaceAll('\r', '')],
  ['application/octet-stream', text, text, Buffer.from(text).toString('base64')],
  ['application/json', JSON.stringify(text), JSON.stringify([text]), JSON.stringify([text])],
] as const;

for (const [i, [type, body, polled, data]] of contents.entries()) {
  t.test(`live readers get a large append of ${type} in pieces`, async (t) => {
    const headers = { 'content-type': type };
    await call(`large${i}`, { method: 'PUT', headers });
    const read = (live: string) => call(`large${i}?offset=-1&live=${live}`).then(measured);
    const waiting = [read('long-poll'), read('sse')] as const;
    await waiting[1];
    await call(`large${i}`, {
      method: 'POST',
      headers: { ...headers, 'stream-closed': 'true' },
      body,
    });
    for (const readers of [waiting, [read('long-poll'), read('sse')] as const]) {
      const [poll, sse] = await Promise.all(readers);
      t.ok((await poll.response.text()) === polled);
      const events = await allEvents(sse.response);
      t.ok(dataOf(events) === data);
      t.equal(events.filter(({ event }) => event === 'data').length, 1);
      t.match(events.at(-1)?.data, '"streamClosed":true');
      t.ok(Math.max(poll.seen.bytesMax, sse.seen.bytesMax) < mib / 4);
    }
  });
}

t.test('uploads on one HTTP/2 connection take turns beyond the budget', async (t) => {
  const server = createServer(streams.handler()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 100 });
  t.teardown(() => session.close(() => server.close()));
  const uploads = Array.from({ length: 10 }, async (_, i) => {
    const request = session.request({ ':method': 'PUT', ':path': `/v1/stream/turn${i}` });
    const [headers] = await once(request.end(Buffer.alloc(5 * mib)).resume(), 'response');
    return Number(headers[':status']);
  });
  t.same(new Set(await Promise.all(uploads)), new Set([201]));
});

/** Sends chunks of 64 KiB, and then ends or stalls. Resolves with the length of the body. */
function upload(memory: HttpMemory, bytes: number, stalls = false): Promise<number> {
  let sent = 0;
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      await nextTurn();
      const length = Math.min(2 ** 16, bytes - sent);
      sent += length;
      if (length > 0) controller.enqueue(new Uint8Array(length));
      else if (stalls) await new Promise(() => {});
      else controller.close();
    },
  });
  const request = new Request('http://localhost/', { method: 'POST', body, duplex: 'half' });
  return withBody(memory, new FetchRequest(request), async ({ length }) => length);
}

async function turns(count: number, each: () => void = () => {}): Promise<void> {
  for (let i = 0; i < count; i += 1) await nextTurn().then(each);
}

t.test('concurrent uploads all complete, within the budget and one body', async (t) => {
  const memory = new HttpMemory(new VirtualClock());
  const lengths = Promise.all(Array.from({ length: 12 }, () => upload(memory, 8 * mib)));
  let peak = 0;
  await turns(2000, () => (peak = Math.max(peak, memory.usedBytes)));
  t.same(new Set(await lengths), new Set([8 * mib]));
  t.ok(peak > httpBytesMax && peak < httpBytesMax + 9 * mib, `${peak} bytes`);
  t.equal(memory.usedBytes, 0);
});

t.test('stalled clients delay no small upload, and give way to a large one', async (t) => {
  const clock = new VirtualClock();
  const memory = new HttpMemory(clock);
  const read = new Request('http://localhost/');
  const reader = new FetchResponder(new FetchRequest(read), read.signal);
  await send(memory, reader, { status: 200, body: Buffer.alloc(httpBytesMax + 1) });
  await clock.pass(2 * stallMsMax);
  t.notOk(reader.destroyed, 'a stalled reader stays while no upload waits');
  const stalled = t.rejects(upload(memory, mib, true), /the upload stalled for 10 s/);
  await turns(50);
  t.equal(await upload(memory, 1000), 1000);
  const large = upload(memory, mib);
  await turns(50);
  t.ok(memory.usedBytes < httpBytesMax + 1.2 * mib, 'the large upload is paused');
  await clock.pass(2000);
  t.equal(await large, mib);
  await t.rejects((await reader.response).arrayBuffer(), /the client has stalled/);
  t.equal(memory.usedBytes, mib, 'the stalled upload stays until memory is short again');
  const ballast = memory.open(httpBytesMax * 3);
  await clock.pass(stallMsMax + 2000);
  await stalled;
  memory.close(ballast);
  t.equal(memory.usedBytes, 0);
});

t.test('threads share the budget, and take turns at the upload that exceeds it', async (t) => {
  const clock = new VirtualClock();
  const events: string[] = [];
  const upload = (memory: HttpMemory, name: string, bytes = httpBytesMax + 1) => {
    const transfer = memory.open(0, () => events.push(`${name} is aborted`));
    memory.grow(transfer, bytes);
    const resume = () => void events.push(`${name} continues`);
    if (memory.mayRead(transfer, resume)) resume();
    return () => memory.close(transfer);
  };
  const [a, b, c] = createThreadLimits(3).map((shared) => new HttpMemory(clock, shared)) as [
    HttpMemory,
    HttpMemory,
    HttpMemory,
  ];
  const closeWithin = upload(a, 'within the budget', httpBytesMax - 1);
  const closeExempt = upload(b, 'exempt', mib);
  const closePaused = upload(c, 'paused', mib);
  t.same(events.splice(0), ['within the budget continues', 'exempt continues']);
  closeWithin();
  clock.advance(100);
  t.same(events.splice(0), ['paused continues'], 'memory that one thread frees is there for all');
  closeExempt();
  closePaused();
  clock.advance(100);

  const [closeA1, closeB] = [upload(a, 'a1'), upload(b, 'b')];
  upload(c, 'c');
  upload(a, 'a2');
  clock.advance(100);
  t.same(events.splice(0), ['a1 continues']);

  closeB();
  closeA1();
  clock.advance(100);
  t.same(events.splice(0), ['c continues'], 'a thread that no longer waits passes its turn');

  clock.advance(stallMsMax + 2000);
  t.same(events, ['c is aborted', 'a2 continues'], 'a stalled upload does not block other threads');
});
