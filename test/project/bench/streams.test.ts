/** The load generator of `npm run bench -- streams`, against a stream server that can misbehave. */
import type { RequestListener } from 'node:http';
import type { Test } from 'tap';
import t from 'tap';
import { entryOf, HttpAppender } from '../../../bench/streams/http-appender.js';
import { verify } from '../../../bench/streams/stream-requests.js';
import { serveHttp } from '../../support/http-server.js';

const entryBytes = 100;
/** Pages end inside entries. */
const pageBytes = 130;

async function serve(t: Test, handler: RequestListener): Promise<URL> {
  return new URL(`http://127.0.0.1:${await serveHttp(t, handler)}/stream`);
}

/** Stores every POST in `chunks`, and answers the first ones with `statuses`. */
function streamOf(chunks: Buffer[], statuses: number[] = []): RequestListener {
  return (request, response) => {
    if (request.method === 'POST') {
      request.on('data', (chunk: Buffer) => chunks.push(chunk));
      request.on('end', () => response.writeHead(statuses.shift() ?? 204).end('reason'));
      return;
    }
    const from = Math.max(0, Number(request.url?.split('offset=')[1]));
    const page = Buffer.concat(chunks).subarray(from, from + pageBytes);
    response.writeHead(200, { 'stream-next-offset': from + page.length }).end(page);
  };
}

async function appendThree(t: Test, url: URL): Promise<HttpAppender> {
  const appender = new HttpAppender(url, entryBytes);
  t.teardown(() => appender.close());
  while (appender.acknowledged < 3) await appender.append();
  return appender;
}

function entries(...sequences: number[]): Buffer {
  return Buffer.concat(sequences.map((sequence) => entryOf(sequence, entryBytes)));
}

t.test('a redirect is followed and remembered', async (t) => {
  const chunks: Buffer[] = [];
  const leader = await serve(t, streamOf(chunks));
  let redirects = 0;
  const follower = await serve(t, (_request, response) => {
    redirects += 1;
    response.writeHead(307, { location: leader.href }).end('not the leader');
  });
  await verify(await appendThree(t, follower));
  t.equal(redirects, 1);
  t.same(Buffer.concat(chunks), entries(0, 1, 2));
});

t.test('a 503 is retried and counted once, and other errors fail the run', async (t) => {
  const chunks: Buffer[] = [];
  const appender = await appendThree(
    t,
    await serve(t, streamOf(chunks, [200, 503, 204, 204, 500])),
  );
  t.same(Buffer.concat(chunks), entries(0, 1, 1, 2));
  await t.resolves(verify(appender));
  await t.rejects(appender.append(), /failed: HTTP\/1.1 500/);
  await t.rejects(appendThree(t, await serve(t, ({ socket }) => socket.destroy())), /was lost/);
});

t.test('verification detects lost, extra, duplicated and reordered entries', async (t) => {
  const chunks: Buffer[] = [];
  const appender = await appendThree(t, await serve(t, streamOf(chunks)));
  for (const [stored, reason] of [
    [entries(0, 1), /holds 200 bytes, but 300 were acknowledged/],
    [entries(0, 1, 2, 3).subarray(0, 301), /holds 301 bytes/],
    [entries(0, 1, 1, 2), /entry 2 .* differs/],
    [entries(0, 2, 1), /entry 1 .* differs/],
  ] as const) {
    chunks.splice(0, chunks.length, stored);
    await t.rejects(verify(appender), reason);
  }
});
