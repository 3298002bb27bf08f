// A replicated key-value store over HTTP. Every process has all keys, and a write on any of them is on all.
//
//   PUT /colour       body: the value; with the header if-match, only if the key has this version
//   GET /colour       the value, and its version as the header etag
//   DELETE /colour

import { createServer } from 'node:http';
import { Machine, open } from '@loglog/loglog';

/** In base64, a value must fit into one log entry. */
const bodyBytesMax = 10 * 2 ** 20;

const { PORT = '8080' } = process.env;

const { client } = await open({ directory: 'key-value-data' });

/** @typedef {{ value: string, version: number }} Stored */

/** @type {Machine<{ version: number, ok: boolean }>} */
const keys = await Machine.open(client, {
  name: 'keys',
  directory: `key-value-${PORT}-data`, // each process needs its own store
  apply({ command, offset, store }) {
    const { key, value, expected } = JSON.parse(command.toString());
    const { version } = /** @type {Stored | undefined} */ (store.get(key)) ?? { version: 0 };
    if (expected !== undefined && expected !== version) return { ok: false, version };
    if (value === undefined) store.delete(key);
    else store.set(key, { value, version: offset });
    return { ok: true, version: offset };
  },
});

/**
 * @param {import('node:http').IncomingMessage} request
 * @param {import('node:http').ServerResponse} response
 */
async function serve(request, response) {
  const key = request.url ?? '/';
  if (request.method === 'GET') {
    await keys.barrier(); // includes the earlier writes of all processes
    const found = /** @type {Stored | undefined} */ (keys.store.get(key));
    response.writeHead(found ? 200 : 404, found && { etag: String(found.version) });
    response.end(found && Buffer.from(found.value, 'base64'));
    return;
  }
  const body = await readBody(request);
  if (body === undefined) {
    response.writeHead(413).end(`the body exceeds the limit of ${bodyBytesMax} bytes\n`);
    return;
  }
  const value = request.method === 'DELETE' ? undefined : body.toString('base64');
  const match = request.headers['if-match'];
  const expected = match === undefined ? undefined : Number(match);
  const command = JSON.stringify({ key, value, expected });
  const { ok, version } = await keys.submit(command);
  response.writeHead(ok ? 204 : 412, { etag: String(version) }).end();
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

const server = createServer((request, response) => {
  serve(request, response).catch((error) => response.writeHead(503).end(`${error.message}\n`));
});

server.listen(Number(PORT), '127.0.0.1', () => {
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  console.log(`open http://127.0.0.1:${port}`);
});
