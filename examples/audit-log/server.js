// An audit log over HTTP: who did what, in order, and never changed afterwards.
//
//   POST /entries   appends the JSON in the body, and replies once it is safely stored
//   GET  /entries   streams all entries as server-sent events, then new ones as they come
//   GET  /history   returns the newest 20 entries, those before `?before=ID`, or those from `?since=DATE` on
//
// Browsers reconnect by themselves and send the id of the last event they have seen, as
// `Last-Event-ID`. That id is the entry's offset in the log, so a browser misses nothing.

import { LogLogError, open } from '@loglog/loglog';
import { once } from 'node:events';
import { createServer } from 'node:http';

const bodyBytesMax = 2 ** 20;
const pageEntries = 20;

const { client: log } = await open({ directory: 'audit-data' });

const page = `<!doctype html><title>Audit log</title><h1>Audit log</h1>
<form action="/history"><input type="date" name="since"> <button>Show history</button></form><ol></ol><script>
  new EventSource('/entries').onmessage = ({ data }) => {
    document.querySelector('ol').append(Object.assign(document.createElement('li'), { textContent: data }));
  };
</script>`;

const server = createServer((request, response) => {
  handle(request, response).catch((error) => {
    console.error(error);
    response.destroy();
  });
});

/**
 * @param {import('node:http').IncomingMessage} request
 * @param {import('node:http').ServerResponse} response
 */
async function handle(request, response) {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost');
  const route = `${request.method} ${pathname}`;
  if (route === 'POST /entries') await append(request, response);
  else if (route === 'GET /entries') await stream(request, response);
  else if (route === 'GET /history') await history(searchParams, response);
  else if (route === 'GET /') response.setHeader('content-type', 'text/html').end(page);
  else response.writeHead(404).end();
}

/**
 * Returns undefined if the body exceeds the limit.
 * @param {import('node:http').IncomingMessage} request
 */
async function readBody(request) {
  const chunks = [];
  let length = 0;
  for await (const chunk of request) {
    length += chunk.length;
    if (length <= bodyBytesMax) chunks.push(chunk);
  }
  return length <= bodyBytesMax ? Buffer.concat(chunks) : undefined;
}

/** @type {typeof handle} */
async function append(request, response) {
  const body = await readBody(request);
  if (body === undefined) {
    response.writeHead(413).end(`the body exceeds the limit of ${bodyBytesMax} bytes\n`);
    return;
  }
  let entry;
  try {
    const json = new TextDecoder('utf-8', { fatal: true }).decode(body);
    JSON.parse(json);
    // Keep the text, on one line: serializing the parsed value would round 64-bit ids.
    entry = json.replace(/[\r\n]/g, '');
  } catch {
    response.writeHead(400).end('the body must be JSON\n');
    return;
  }
  // Resolves when the entry is on disk; in a cluster, when it is on a majority of disks.
  const { offset } = await log.append(entry);
  response.writeHead(201, { 'content-type': 'application/json' }).end(`{"id":${offset}}\n`);
}

/** @type {typeof handle} */
async function stream(request, response) {
  const lastId = request.headers['last-event-id'];
  const from = lastId === undefined ? 0 : Number(lastId) + 1;
  const closed = new AbortController();
  response.on('close', () => closed.abort());
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
  response.flushHeaders();
  try {
    const entries = log.read({ from, follow: true, signal: closed.signal });
    for await (const { offset, time, data } of entries) {
      const text = `id: ${offset}\ndata: ${time.toISOString()} ${data.toString()}\n\n`;
      // With a string of multi-byte characters, Node.js 24.24 may never emit `drain`.
      const event = Buffer.from(text);
      // A slow reader slows down only its own stream.
      if (!response.write(event)) await once(response, 'drain', { signal: closed.signal });
    }
  } catch (error) {
    if (!closed.signal.aborted) throw error;
  }
}

/**
 * @param {URLSearchParams} query
 * @param {import('node:http').ServerResponse} response
 */
async function history(query, response) {
  const since = query.get('since');
  const to = query.has('before') ? Number(query.get('before')) : undefined;
  const range = since ? { since, to, limit: pageEntries } : { last: pageEntries, to };
  const entries = [];
  try {
    for await (const entry of log.read(range)) entries.push(entry);
  } catch (error) {
    const code = error instanceof LogLogError && error.code;
    if (code !== 'INVALID_ARGUMENT' && code !== 'OFFSET_INVALID') throw error;
    response.writeHead(400).end('since must be an ISO 8601 date, and before must be an id\n');
    return;
  }
  const items = entries.map(
    ({ offset, time, data }) =>
      `{"id":${offset},"time":"${time.toISOString()}","entry":${data.toString()}}`,
  );
  const older = entries[0] === undefined ? null : `/history?before=${entries[0].offset}`;
  response.setHeader('content-type', 'application/json');
  response.end(`{"entries":[${items.join(',')}],"older":${JSON.stringify(older)}}\n`);
}

const port = Number(process.env['PORT'] ?? 8080);
server.listen(port, '127.0.0.1', () => console.log(`open http://127.0.0.1:${port}`));
