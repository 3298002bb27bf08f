/** A handler without an access policy on a developer's machine, and the pages that the browser shows. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { callerOf, serveListener, serveStreams } from './streams-server.js';

const {
  url,
  streams: [streams],
} = await serveStreams(t, 1);
assert(streams);
const call = callerOf(url);
const origin = 'https://other.example';
await call('PUT', 'a');

t.test('another site can neither read nor write', async (t) => {
  for (const headers of [
    { origin },
    { origin: 'null' },
    { origin: 'http://localhost.other.example' },
    { origin: 'http://192.168.1.5.other.example' },
    { origin: 'http://192.168.1.5', 'sec-fetch-site': 'cross-site' },
    // Next.js adds these to a direct request.
    { origin, 'x-forwarded-host': 'localhost:3000', 'x-forwarded-for': '::1' },
  ]) {
    const preflight = await call('OPTIONS', 'a', headers);
    t.same([preflight.status, preflight.headers.get('access-control-allow-origin')], [204, null]);
    for (const method of ['GET', 'POST', 'DELETE']) {
      const response = await call(method, 'a', headers);
      t.same([response.status, response.headers.get('access-control-allow-origin')], [403, null]);
      t.match(await response.text(), /option origins.*proxy pass on the Host header/);
    }
  }
  const request = new Request('http://[::1]:3000/v1/stream/a', { headers: { origin } });
  t.equal((await streams.fetch(request)).status, 403);
  t.equal((await call('HEAD', 'a')).status, 200);
});

t.test('local pages and proxied applications are served', async (t) => {
  for (const headers of [
    { origin: 'http://localhost:5173' },
    { origin: 'https://shop.localhost' },
    // A phone that uses a development proxy, which replaces Host and adds no header.
    { origin: 'http://192.168.1.5:5173' },
    { origin: 'http://laptop.local:5173' },
    { origin: 'http://intranet' },
    { origin: 'app://shop' },
    { origin, 'sec-fetch-site': 'same-origin' },
    { origin, 'x-forwarded-host': 'api.example' },
    { origin, forwarded: 'for=192.0.2.1' },
    { origin, 'x-forwarded-for': '192.0.2.1' },
  ])
    t.equal((await call('HEAD', 'a', headers)).status, 200, JSON.stringify(headers));
  const request = new Request('https://api.example/v1/stream/a', { headers: { origin } });
  t.equal((await streams.fetch(request)).status, 200);
  const { host, hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  socket.write(`HEAD /v1/stream/a HTTP/1.0\r\nHost: ${host}\r\nOrigin: ${origin}\r\n\r\n`);
  t.match(await text(socket), /^HTTP\/1.1 200/, "as with nginx's defaults");
});

t.test('options, middleware and production allow the site', async (t) => {
  for (const origins of ['*', [origin]] as const) {
    const request = new Request(`${url}/v1/stream/a`, { headers: { origin } });
    t.equal((await streams.fetch(request, { origins })).status, 200);
  }
  const handle = streams.handler();
  const withCors = await serveListener(t, (request, response) =>
    handle(request, response.setHeader('access-control-allow-origin', '*')),
  );
  t.equal((await callerOf(withCors)('HEAD', 'a', { origin })).status, 200);
  const { env } = process;
  t.teardown(() => void (process.env = env));
  process.env = { ...env, NODE_ENV: 'production' };
  t.equal((await call('HEAD', 'a', { origin })).status, 200);
});
