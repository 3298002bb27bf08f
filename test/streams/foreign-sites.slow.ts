/** Pages of other origins in Chromium, against a handler whose rule checks a cookie. */
import assert from 'node:assert/strict';
import type { RequestListener } from 'node:http';
import { request as forward } from 'node:http';
import { createServer } from 'node:https';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { Page } from 'playwright-core';
import t from 'tap';
import { readCertificates } from '../../common/certificates.js';
import type { HandlerOptions } from '../../index.js';
import { launchBrowser, withoutBrowser } from '../support/browser.js';
import { TestAuthority } from '../support/certificates.js';
import { text, textOf } from './simulated-streams.js';
import { serveListener, serveStreams } from './streams-server.js';

/** Signs the visitor in. The browser sends this cookie with requests from any site. */
const signIn: RequestListener = (_request, response) =>
  response
    .writeHead(200, {
      'content-type': 'text/html',
      'set-cookie': 'user=ada; SameSite=None; Secure',
    })
    .end('<!doctype html>');

/** Resolves with the body, or `blocked` if the browser withholds the response. */
function fetchIn(page: Page, url: string, init: object = {}): Promise<string> {
  return page.evaluate(
    ([url, init]) =>
      fetch(url, { credentials: 'include', ...init }).then(
        (response) => response.text(),
        () => 'blocked',
      ),
    [url, init] as const,
  );
}

t.test('a cookie works only for the pages that may use it', { skip: withoutBrowser }, async (t) => {
  const {
    streams: [streams],
  } = await serveStreams(t, 1, { authorize: ({ headers }) => headers['cookie'] === 'user=ada' });
  assert(streams);
  const tls = await (await TestAuthority.create(t)).nodes('n1');
  const page = await (await launchBrowser(t, tls.cert)).newPage();
  const posts: [cookie: string | undefined, status: number][] = [];
  const application = (options: HandlerOptions = {}): Promise<string> => {
    const handle = streams.handler(options);
    return serveListener(t, (request, response) => {
      if (!request.url?.startsWith('/v1/')) return signIn(request, response);
      if (request.method === 'POST')
        response.on('finish', () => posts.push([request.headers.cookie, response.statusCode]));
      handle(request, response);
    });
  };
  const own = await application();
  const otherPort = await serveListener(t, signIn);
  const otherSite = otherPort.replace('127.0.0.1', 'localhost');
  const post = { method: 'POST', body: 'x' };

  await t.test('another origin can neither read nor write', async (t) => {
    await streams.create('a', { ...text, content: 'private' });
    await page.goto(own);
    for (const server of [own, await application({ origins: '*' })]) {
      for (const origin of [otherSite, otherPort]) {
        await page.goto(origin);
        const url = `${server}/v1/stream/a`;
        for (const init of [{}, { method: 'DELETE' }, post])
          t.equal(await fetchIn(page, url, init), 'blocked');
        await fetchIn(page, url, { ...post, mode: 'no-cors' });
        const form = `<form method="post" enctype="text/plain" action="${url}"><input name="a"><button>Go</button></form>`;
        await page.setContent(form);
        await Promise.all([page.waitForURL(url), page.getByRole('button').click()]);
      }
    }
    t.equal(await textOf(streams.read('a')), 'private');
    t.same(
      posts.map(([, status]) => status),
      Array(12).fill(403),
    );
    t.ok(
      posts.some(([cookie]) => cookie === 'user=ada'),
      'although the browser has sent the cookie',
    );
  });

  await t.test('a listed origin can', async (t) => {
    await streams.create('b', text);
    const url = `${await application({ origins: [otherPort] })}/v1/stream/b`;
    await page.goto(otherPort);
    await fetchIn(page, url, post);
    t.equal(await fetchIn(page, url), 'x');
  });

  await t.test(
    'and so can the same origin, behind a proxy that ends TLS and replaces Host',
    async (t) => {
      const proxy = createServer(
        readCertificates({ cert: tls.cert, key: tls.key }),
        (request, response) => {
          const headers = { ...request.headers, host: new URL(own).host };
          const sent = forward(
            `${own}${request.url}`,
            { method: request.method, headers },
            (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
          );
          request.pipe(sent.on('error', () => response.destroy()));
        },
      );
      t.teardown(() => proxy.close().closeAllConnections());
      await once(proxy.listen(0, '127.0.0.1'), 'listening');
      await streams.create('c', text);
      for (const origin of [own, `https://127.0.0.1:${(proxy.address() as AddressInfo).port}`]) {
        await page.goto(origin);
        await fetchIn(page, '/v1/stream/c', post);
      }
      t.equal(await fetchIn(page, '/v1/stream/c'), 'xx');
    },
  );
});
