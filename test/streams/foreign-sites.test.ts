/** Which pages may use the streams, by the headers that a browser sends. foreign-sites.slow.ts uses a real browser. */
import assert from 'node:assert/strict';
import t from 'tap';
import type { HandlerOptions } from '../../index.js';
import { quiet } from '../../common/logger.js';
import { textOf } from './simulated-streams.js';
import { callerOf, serveListener, serveStreams } from './streams-server.js';

type Headers = Record<string, string>;

const warnings: object[] = [];
const logger = { ...quiet, warn: (fields: object) => void warnings.push(fields) };
const {
  url,
  streams: [streams],
} = await serveStreams(t, 1, { logger });
assert(streams);
const call = callerOf(url);
const origin = 'https://other.example';
const cookie = 'session=1';
const text = { 'content-type': 'text/plain' };
await call('PUT', 'a', text);

t.test('another origin can neither read nor write', async (t) => {
  for (const headers of [
    { origin },
    { origin, cookie },
    { origin: 'null' },
    { origin: 'app://shop' },
    { origin: 'http://127.0.0.1:1' },
    { origin, 'x-forwarded-host': 'api.example' },
    { origin, 'sec-fetch-site': 'same-site' },
    { origin, 'sec-fetch-site': 'cross-site', 'x-forwarded-host': 'other.example' },
  ] as Headers[]) {
    warnings.length = 0;
    const preflight = await call('OPTIONS', 'a', headers);
    t.same([preflight.status, preflight.headers.get('access-control-allow-origin')], [204, null]);
    t.match(warnings, [{ reason: 'option origins' }], 'the log explains the CORS error');
    for (const method of ['GET', 'POST', 'DELETE']) {
      const response = await call(
        method,
        'a',
        { ...text, ...headers },
        method === 'POST' ? 'x' : undefined,
      );
      t.same([response.status, response.headers.get('access-control-allow-origin')], [403, null]);
      t.match(await response.text(), /option origins.*proxy pass on the Host header/);
    }
  }
  const request = new Request('https://api.example/v1/stream/a', { headers: { origin } });
  t.equal((await streams.fetch(request)).status, 403);
  t.equal(await textOf(streams.read('a')), '');
  const { headers } = await call('GET', 'a');
  t.equal(headers.get('cross-origin-resource-policy'), 'same-origin', 'nor embed a stream');
});

t.test('the same origin is served, also behind a reverse proxy', async (t) => {
  for (const headers of [
    { origin: url },
    // The proxy terminates TLS, and does not say so.
    { origin: url.replace('http', 'https') },
    // The proxy replaces Host.
    { origin, 'sec-fetch-site': 'same-origin' },
    { origin: 'null', 'sec-fetch-site': 'same-origin' },
    { origin, 'x-forwarded-host': 'Other.example:443' },
    { origin, forwarded: 'proto=https;host=other.example' },
    { origin: 'http://intranet:8080', 'x-forwarded-host': 'intranet:8080' },
  ] as Headers[])
    t.equal((await call('HEAD', 'a', { cookie, ...headers })).status, 200, JSON.stringify(headers));
});

t.test('options and middleware allow an origin, but a wildcard no credentials', async (t) => {
  const statuses = async (options: HandlerOptions, middleware: Headers = {}): Promise<number[]> => {
    const handle = streams.handler(options);
    const own = await serveListener(t, (request, response) => {
      for (const [name, value] of Object.entries(middleware))
        response.setHeader(`access-control-allow-${name}`, value);
      handle(request, response);
    });
    const credentials: Headers[] = [
      { authorization: 'Bearer a' },
      { cookie },
      { authorization: 'Basic YTpi' },
    ];
    return Promise.all(
      credentials.map(
        async (each) => (await callerOf(own)('HEAD', 'a', { origin, ...each })).status,
      ),
    );
  };
  t.same(await statuses({ origins: [origin] }), [200, 200, 200]);
  t.same(await statuses({}, { origin, credentials: 'true' }), [200, 200, 200]);
  t.same(await statuses({ origins: '*' }), [200, 403, 403]);
  t.same(await statuses({}, { origin: '*', credentials: 'true' }), [200, 403, 403]);
  t.same(await statuses({}, { origin }), [200, 403, 403]);
  t.same(await statuses({}, { origin: 'https://app.example' }), [403, 403, 403]);
  t.same(await statuses({ origins: [] }, { origin: '*' }), [403, 403, 403]);
});
