// An order service. Start it once, or on three hosts with LOGLOG_PEERS and LOGLOG_SECRET.
//
//   POST /orders/CUSTOMER/ORDER/placed?address=TEXT     also paid, shipped and cancelled, without an address
//   GET /orders/CUSTOMER/ORDER                          the events of the order
//   DELETE /orders/CUSTOMER                             erases the customer

import { createServer } from 'node:http';
import { open } from '@loglog/loglog';
import { change, erase, load } from './orders.js';

const { streams } = await open({ directory: 'event-sourcing-data' });

// Add the feed before the first event, so that it knows the order and the time of each.
await streams.feed('orders/');
if (process.env['PGHOST'] !== undefined) void (await import('./projection.js')).project(streams);

const route = /^\/orders\/(\w{1,64})(?:\/(\w{1,64})(?:\/(placed|paid|shipped|cancelled))?)?$/;

/**
 * @param {import('node:http').IncomingMessage} request
 * @returns {Promise<[status: number, text: string]>}
 */
async function serve({ method, url = '/' }) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  const [, customer, order, type] = route.exec(pathname) ?? [];
  const path = `orders/${customer}/${order}`;
  if (method === 'DELETE' && customer !== undefined && order === undefined) {
    await erase(streams, customer);
    return [200, 'erased'];
  }
  if (method === 'GET' && order !== undefined && type === undefined) {
    const { events } = await load(streams, path);
    return events.length === 0 ? [404, 'no such order'] : [200, JSON.stringify(events)];
  }
  if (method !== 'POST' || type === undefined) return [404, 'no such route'];
  const address = searchParams.get('address') ?? undefined;
  // An event is permanent, so reject what a projection could not store.
  if (type === 'placed' && (!address || address.includes('\0')))
    return [400, 'the address is missing or invalid'];
  const event = /** @type {import('./orders.js').OrderEvent} */ ({ type, address });
  const refusal = await change(streams, path, event);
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
