/** Readers receive exactly what was acknowledged. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { get } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { stream as readStream } from '@durable-streams/client';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { fc, runs } from '../support/seeds.js';
import { allEvents, dataOf, eventsOf } from './sse-events.js';
import { callerOf, nextOffset, serveListener, serveStreams } from './streams-server.js';

const text = { 'content-type': 'text/plain' };
const json = { 'content-type': 'application/json' };
const closed = { 'stream-closed': 'true' };
const euro = Buffer.from('€');

const { url, streams } = await serveStreams(t, 1, { longPollMs: 100 });
const call = callerOf(url);
const follow = (path: string, lastId?: string): Promise<Response> =>
  call(
    'GET',
    `${path}?offset=-1&live=sse`,
    lastId === undefined ? {} : { 'last-event-id': lastId },
  );

/** Appends each part while a reader is connected, and returns the text that it received. */
async function streamed(path: string, parts: readonly (string | Uint8Array)[]): Promise<string> {
  await call('PUT', path, text);
  const events = allEvents(await follow(path));
  for (const part of parts) await call('POST', path, text, part);
  await call('POST', path, closed);
  return dataOf(await events);
}

t.test('SSE keeps leading spaces, and a CRLF split over appends is one line break', async (t) => {
  t.equal(await streamed('fox', ['The', ' quick', ' fox']), 'The quick fox');
  t.equal(await streamed('lines', ['a\r', '\n', '  b\r', '\n c']), 'a\n  b\n c');
});

t.test('SSE delivers any text, wherever the appends split it', async (t) => {
  const unit = fc.constantFrom(
    ' ',
    '\r',
    '\n',
    '\0',
    '\ufeff',
    '\u2028',
    'é',
    '€',
    '😀',
    'id:',
    'x',
  );
  let count = 0;
  const property = fc.asyncProperty(
    fc.string({ unit }),
    fc.integer({ min: 1, max: 7 }),
    async (sent, size) => {
      const bytes = Buffer.from(sent);
      const parts: Buffer[] = [];
      for (let at = 0; at < bytes.length; at += size) parts.push(bytes.subarray(at, at + size));
      return (await streamed(`any/${count++}`, parts)) === sent.replace(/\r\n?/g, '\n');
    },
  );
  await t.resolves(fc.assert(property, { numRuns: runs(12, 200) }));
});

t.test('SSE continues when a long append completes a character', async (t) => {
  const long = 'x'.repeat(100_000);
  const parts = [euro.subarray(0, 1), Buffer.concat([euro.subarray(1), Buffer.from(long)])];
  t.ok((await streamed('split', parts)) === `€${long}`);
});

t.test('a reader resumes after any event with Last-Event-ID', async (t) => {
  await streamed(
    'resume',
    ['a', 'b', 'c'].map((letter) => letter.repeat(40_000)),
  );
  const events = await allEvents(await follow('resume'));
  t.equal(events.length, 7);
  t.equal(events[1]?.retry, '1000');
  for (const [i, { id }] of events.slice(0, -1).entries()) {
    const rest = await allEvents(await follow('resume', id));
    t.ok(dataOf(rest) === dataOf(events.slice(i + 1)), `data after event ${i}`);
    t.match(rest.at(-1)?.data, '"streamClosed":true');
  }
  t.equal((await follow('resume', events.at(-1)?.id)).status, 204, 'stops reconnecting');
  t.equal((await follow('resume', 'other')).status, 400);
});

t.test('a reader that started at now misses nothing while it is disconnected', async (t) => {
  await call('PUT', 'now', text, 'before');
  const events = eventsOf(await call('GET', 'now?offset=now&live=sse'));
  const lastId = { 'last-event-id': (await events.next()).value?.id ?? '' };
  await events.return(undefined);
  await call('POST', 'now', { ...text, ...closed }, 'after');
  t.equal(dataOf(await allEvents(await call('GET', 'now?offset=now&live=sse', lastId))), 'after');
});

t.test('a long poll withholds an incomplete character until it times out', async (t) => {
  await call('PUT', 'poll', text, Buffer.from('a€').subarray(0, 2));
  const first = await call('GET', 'poll?offset=-1&live=long-poll');
  t.equal(await first.text(), 'a');
  const poll = () => call('GET', `poll?offset=${nextOffset(first)}&live=long-poll`);
  t.same(Buffer.from(await (await poll()).arrayBuffer()), euro.subarray(0, 1));
  await call('POST', 'poll', text, euro.subarray(1));
  t.equal(await (await poll()).text(), '€');
});

t.test('the official client reads a long stream with live: false', async (t) => {
  const messages = Array.from({ length: 8 }, (_, i) => String(i).repeat(400_000));
  await call('PUT', 'eight', json);
  for (const message of messages) await call('POST', 'eight', json, JSON.stringify(message));
  for (const encoding of ['gzip', 'identity']) {
    const headers = { 'accept-encoding': encoding };
    const response = await readStream<string>({
      url: `${url}/v1/stream/eight`,
      live: false,
      headers,
    });
    t.ok((await response.json()).join() === messages.join(), encoding);
  }
});

t.test('a stalled reader holds little memory, and never receives trimmed data', async (t) => {
  await call('PUT', 'stalled', text);
  for (let i = 0; i < 8; i += 1) await call('POST', 'stalled', text, 'x'.repeat(100_000));
  const responses: ServerResponse[] = [];
  const stalling = await serveListener(t, (request, response) => {
    // A corked socket behaves like one whose send buffer is full.
    request.socket.cork();
    responses.push(response);
    streams[0]?.handler()(request, response);
  });
  const read = async (query: string): Promise<string> => {
    const [response] = await once(get(`${stalling}/v1/stream/stalled${query}`), 'response');
    return (await buffer(response as IncomingMessage)).toString();
  };
  const [catchUp, live] = [read(''), read('?offset=-1&live=sse')];
  await until(
    'both readers stall',
    () => responses.filter((each) => each.writableNeedDrain).length === 2,
  );
  await call('POST', 'stalled', {
    'stream-trim-before': nextOffset(await call('HEAD', 'stalled')),
  });
  await call('POST', 'stalled', { ...text, ...closed }, 'y');
  for (const response of responses) {
    t.ok(response.writableLength < 200_000);
    response.socket?.uncork();
  }
  await t.rejects(catchUp, { code: 'ECONNRESET' });
  t.ok(dataOf(await allEvents(new Response(await live))) === 'x'.repeat(100_000));
});

t.test('catchUpBytesMax splits a read between characters', async (t) => {
  const call = callerOf((await serveStreams(t, 1, { catchUpBytesMax: 4 })).url);
  await call('PUT', 'a', text, Buffer.from('abcd€').subarray(0, 5));
  await call('POST', 'a', text, euro.subarray(1));
  const first = await call('GET', 'a');
  const second = await call('GET', `a?offset=${nextOffset(first)}`);
  t.same([await first.text(), first.headers.has('stream-up-to-date')], ['abcd', false]);
  t.same([await second.text(), second.headers.has('stream-up-to-date')], ['€', true]);
});

t.test('a node that is shutting down tells a reconnecting EventSource to retry', async (t) => {
  const offset = nextOffset(await call('HEAD', 'poll'));
  await streams[0]?.close();
  const response = await follow('poll', offset);
  t.same(
    [response.status, response.headers.get('content-type'), await response.text()],
    [200, 'text/event-stream', 'retry:1000\n'],
  );
  t.equal((await follow('poll')).status, 503);
});
