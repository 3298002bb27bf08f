/** Caching, content negotiation, CORS and offsets, as RFC 9110 and the protocol specify them. */
import t from 'tap';
import type { StreamAccess } from '../../index.js';
import { allEvents } from './sse-events.js';
import { callerOf, nextOffset, serveListener, serveStreams } from './streams-server.js';

const text = { 'content-type': 'text/plain' };
const closed = { ...text, 'stream-closed': 'true' };

const authorize = ({ path }: StreamAccess) => (path.startsWith('public') ? 'public' : true);
const { url, streams } = await serveStreams(t, 1, { authorize });
const call = callerOf(url);

async function headersOf(path: string, headers = {}): Promise<Record<string, string>> {
  const response = await call('GET', path, headers);
  await response.arrayBuffer();
  return Object.fromEntries(response.headers);
}

t.test('private responses are revalidated, and public ones are fresh for a minute', async (t) => {
  const fresh = 'public, max-age=60, stale-while-revalidate=300';
  const cases = [
    ['private', {}, 'private, no-cache'],
    ['public', {}, fresh],
    ['public-ttl', { 'stream-ttl': '3600' }, 'public, no-cache'],
  ] as const;
  for (const [path, lifetime, expected] of cases) {
    const start = `${path}?offset=${nextOffset(await call('PUT', path, { ...text, ...lifetime }))}`;
    await call('POST', path, text, 'a');
    t.equal((await headersOf(`${start}&live=long-poll`))['cache-control'], expected);
    t.match((await headersOf(start))['cache-control'], 'no-cache', 'the tail can move');
    await call('POST', path, closed);
    t.equal((await headersOf(start))['cache-control'], expected);
    t.match((await headersOf(`${path}?offset=-1&live=long-poll`))['cache-control'], 'no-cache');
  }
  t.match((await headersOf('private'))['vary'], /Authorization, Cookie/);
});

t.test('shared caches may store only the data of a public stream', async (t) => {
  for (const path of ['private-all', 'public-all']) await call('PUT', path, closed, 'a');
  const control = async (path: string) => (await headersOf(path))['cache-control'];
  t.equal(await control('public-all?offset=-1&live=sse'), 'public, no-cache, no-transform');
  t.equal(await control('private-all?offset=-1&live=sse'), 'private, no-cache, no-transform');
  const reads = [
    'offset=now',
    'last=1',
    'last=1&live=sse',
    'offset=now&live=long-poll',
    'offset=x',
  ];
  for (const path of [
    ...reads.map((query) => `private-all?${query}`),
    'private-all',
    'missing',
    '',
  ])
    for (const method of ['GET', 'HEAD', 'OPTIONS'])
      for (const given of [{}, { 'if-none-match': '*' }]) {
        const response = await call(method, path, given);
        await response.arrayBuffer();
        t.match(
          response.headers.get('cache-control'),
          /^(private,|no-store$)/,
          `${method} ${path}`,
        );
      }
});

t.test('a long poll from now is not cacheable', async (t) => {
  await call('PUT', 'public-now', text);
  let isPending = true;
  const poll = headersOf('public-now?offset=now&live=long-poll').finally(() => (isPending = false));
  while (isPending) await call('POST', 'public-now', text, 'a');
  const headers = await poll;
  t.same([headers['cache-control'], headers['etag']], ['no-store', undefined]);
});

t.test('Accept-Encoding is negotiated, and each encoding has its own ETag', async (t) => {
  await call('PUT', 'long', text, 'a'.repeat(100_000));
  const accepting = (value: string) => headersOf('long', { 'accept-encoding': value });
  for (const value of ['gzip', 'br, GZIP ; q=0.5', '*'])
    t.equal((await accepting(value))['content-encoding'], 'gzip', value);
  for (const value of ['gzip;q=0', '*, gzip;q=0.000', 'gzip;q=0.1, identity', 'br'])
    t.equal((await accepting(value))['content-encoding'], undefined, value);
  t.not((await accepting('gzip'))['etag'], (await accepting('identity'))['etag']);
});

t.test('catch-up reads and long polls honour If-None-Match', async (t) => {
  for (const path of ['long', 'long?offset=-1&live=long-poll']) {
    const { etag, vary } = await headersOf(path);
    for (const known of [`"other", W/${etag}`, '*']) {
      const { status, headers } = await call('GET', path, { 'if-none-match': known });
      t.same([status, headers.get('etag'), headers.get('vary')], [304, etag, vary]);
    }
  }
});

t.test('HEAD does not claim that the stream is empty', async (t) => {
  t.equal((await call('HEAD', 'long')).headers.get('content-length'), null);
});

t.test('Location has the scheme and host that the client used', async (t) => {
  const location = async (path: string, headers: Record<string, string>) =>
    (await call('PUT', path, headers)).headers.get('location');
  t.equal(await location('a', {}), `${url}/v1/stream/a`);
  t.equal(
    await location('b', { 'x-forwarded-proto': 'https, http' }),
    `${url.replace('http', 'https')}/v1/stream/b`,
  );
  t.equal(
    await location('c', { forwarded: 'proto=https;host="example.com:8443"' }),
    'https://example.com:8443/v1/stream/c',
  );
});

t.test('every response is sandboxed', async (t) => {
  await call('PUT', 'page', { ...closed, 'content-type': 'text/html' }, '<script></script>');
  for (const path of ['page', 'page?offset=-1&live=sse', 'missing', '']) {
    t.equal(
      (await headersOf(path))['content-security-policy'],
      "sandbox; default-src 'none'",
      path,
    );
  }
});

t.test('a preflight allows the headers of the application', async (t) => {
  const { headers } = await call('OPTIONS', 'a', {
    origin: 'https://app.example',
    'access-control-request-headers': 'traceparent,x-api-key',
  });
  t.equal(headers.get('access-control-allow-headers'), 'traceparent,x-api-key');
  t.equal(headers.get('access-control-allow-origin'), null);
});

t.test('origins restricts cross-origin reads and writes', async (t) => {
  const handle = streams[0]?.handler({ origins: ['https://App.example:443/'] });
  const own = await serveListener(t, (request, response) => handle?.(request, response));
  const call = callerOf(own);
  t.equal((await call('PUT', 'cors', { ...text, origin: own })).status, 201);
  const refused = await call('POST', 'cors', { ...text, origin: 'https://other.example' }, 'a');
  t.same([refused.status, refused.headers.get('access-control-allow-origin')], [403, null]);
  const allowed = await call('GET', 'cors', { origin: 'https://app.example' });
  t.match(Object.fromEntries(allowed.headers), {
    'access-control-allow-origin': 'https://app.example',
    'access-control-allow-credentials': 'true',
    vary: /^Origin, /,
  });
  t.equal(await allowed.text(), '');
  for (const origin of ['app.example', 'https://*.example', 'https://app.example/a']) {
    t.throws(() => streams[0]?.handler({ origins: [origin] }), { code: 'INVALID_ARGUMENT' });
  }
});

t.test('a fork has the offsets of its source up to the cut', async (t) => {
  const offsets = [nextOffset(await call('PUT', 'source', text, 'a'.repeat(40_000)))];
  const cut = nextOffset(await call('POST', 'source', text, 'b'.repeat(40_000)));
  t.equal(
    nextOffset(await call('PUT', 'fork', { 'stream-forked-from': '/v1/stream/source' })),
    cut,
  );
  t.equal(
    nextOffset(await call('PUT', 'nested', { 'stream-forked-from': '/v1/stream/fork' })),
    cut,
  );
  const append = (headers: object) =>
    call('POST', 'nested', { ...headers, 'if-match': `"${cut}"` }, 'c'.repeat(40_000));
  const appended = await append(text);
  t.same([appended.status, (await append(text)).status], [204, 412]);
  await call('POST', 'nested', closed);
  offsets.push(cut, nextOffset(appended));
  const offsetsFrom = async (offset: string) => {
    const events = await allEvents(await call('GET', `nested?offset=${offset}&live=sse`));
    return events.filter(({ event }) => event === 'data').map(({ id }) => id);
  };
  t.same(await offsetsFrom('-1'), offsets);
  t.same(offsets.toSorted(), offsets);

  // Earlier releases issued every offset with the id of the fork.
  const [first = '', ...rest] = offsets.map(
    (each) => nextOffset(appended).slice(0, 16) + each.slice(16),
  );
  t.same(await offsetsFrom(first), rest);
});
