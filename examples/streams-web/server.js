// A page that follows a stream while nodes of the cluster are killed.
//
// Start a cluster with `loglog dev --streams`, then this server, and open the page. It counts. Kill the leader: `loglog dev` prints
// how. The count continues, and no number is missing.

import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { open } from '@loglog/loglog';

const { PORT = '8080' } = process.env;

// Browsers may read the ticks. Only this process writes, with a secret that it has made up.
const secret = crypto.randomUUID();
const { client, streams } = await open({
  cluster: '127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620',
  authorize: ({ action, path, headers }) =>
    path === 'ticks' && (action === 'read' || headers['authorization'] === secret),
});
const handle = streams.handler();
const page = await readFile(new URL('index.html', import.meta.url));

const server = createServer((request, response) => {
  if (request.url?.startsWith('/v1/stream/')) handle(request, response);
  else response.writeHead(200, { 'content-type': 'text/html' }).end(page);
});
await new Promise((resolve) => server.listen(Number(PORT), '127.0.0.1', () => resolve(undefined)));
const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
const url = `http://127.0.0.1:${port}`;

const ticks = `${url}/v1/stream/ticks`;
const headers = { 'content-type': 'application/json', authorization: secret };
await fetch(ticks, { method: 'PUT', headers });
console.log(`open ${url}`);

for (let tick = (await countTicks()) + 1; ; tick += 1) {
  const { leader } = await client.status();
  await append(tick, JSON.stringify({ tick, leader }));
  await sleep(200);
}

/** A long stream takes several responses. The last one has `Stream-Up-To-Date`. */
async function countTicks() {
  for (let count = 0, offset = '-1'; ;) {
    const response = await fetch(`${ticks}?offset=${offset}`);
    if (!response.ok) throw new Error(await response.text());
    count += /** @type {unknown[]} */ (await response.json()).length;
    if (response.headers.has('stream-up-to-date')) return count;
    offset = response.headers.get('stream-next-offset') ?? offset;
  }
}

/**
 * Retries are safe: `Stream-Seq` must increase, so a tick that is already stored gets 409.
 * @param {number} tick
 * @param {string} body
 */
async function append(tick, body) {
  const sequence = { 'stream-seq': String(tick).padStart(16, '0') }; // compared as a string
  for (;;) {
    const response = await fetch(ticks, {
      method: 'POST',
      headers: { ...headers, ...sequence },
      body,
    });
    if (response.ok || response.status === 409) return;
    if (response.status !== 503) throw new Error(await response.text());
    await sleep(1000);
  }
}
