// An order service. Start it once, or on three hosts with LOGLOG_PEERS and LOGLOG_SECRET.

import { createServer } from 'node:http';
import { open } from '@loglog/loglog';
import { change, erase } from './orders.js';

const { streams } = await open({ directory: 'event-sourcing-data' });

const projection =
  process.env['PGHOST'] === undefined ? undefined : await import('./projection.js');
await projection?.project(await streams.feed('orders/'));

const route = /^\/orders\/(\w{1,64})(?:\/(\w{1,64})(?:\/(placed|paid|shipped|cancelled))?)?$/;

/** @type {(request: import('node:http').IncomingMessage) => Promise<[status: number, text: string]>} */
async function serve({ method, url = '/' }) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  const [, customer, order, type] = route.exec(pathname) ?? [];
  const path = `orders/${customer}/${order}`;
  if (method === 'DELETE' && customer !== undefined && order === undefined) {
    await erase(streams, customer);
    return [200, 'erased'];
  }
  if (method === 'GET' && order !== undefined && type === undefined) {
    const { messages } = await streams.load(path);
    return messages.length === 0 ? [404, 'no such order'] : [200, JSON.stringify(messages)];
  }
  if (method !== 'POST' || type === undefined) return [404, 'no such route'];
  const address = searchParams.get('address') ?? undefined;
  // An event is permanent, so reject what a projection could not store.
  if (type === 'placed' && (!address || address.includes('\0')))
    return [400, 'the address is missing or invalid'];
  const refusal = await change(streams, path, { type, address });
  return refusal === undefined ? [200, type] : [409, refusal];
}

const server = createServer((request, response) => {
  void serve(request)
    .catch((error) => /** @type {const} */ ([503, error.message]))
    .then(([status, text]) => {
      response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${text}\n`);
    });
});

server.listen(Number(process.env['PORT'] ?? 8080), '127.0.0.1', () => {
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  console.log(`open http://127.0.0.1:${port}`);
});
