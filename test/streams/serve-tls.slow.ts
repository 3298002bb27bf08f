/** `loglog serve --streams` with TLS. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { readCertificates } from '../../common/certificates.js';
import { Printed, Shell } from '../cli/shell.js';
import { runExample } from '../manual/examples/run-example.js';
import { launchBrowser, withoutBrowser } from '../support/browser.js';
import { TestAuthority } from '../support/certificates.js';
import { loglogProgram } from '../support/program.js';
import { atQuickSize } from '../support/sizes.js';
import { connectHttp2 } from './http2-client.js';
import { serveListener } from './streams-server.js';

const text = { 'content-type': 'text/plain' };
const authority = await TestAuthority.create(t);
const tls = await authority.nodes('n1');

/** Returns the URL of the streams. */
async function serve(t: Test, ...flags: string[]): Promise<string> {
  const node = ['--id=n1', '--cluster-name=test', '--data=data', '--listen=127.0.0.1:0'];
  const streams = ['--streams=127.0.0.1:0', `--tls-cert=${tls.cert}`, `--tls-key=${tls.key}`];
  const child = await runExample(t, loglogProgram, {
    args: ['serve', ...node, ...streams, ...flags],
  });
  return (await new Printed(child).match(/https:\S+\/v1\/stream\//))[0];
}

t.test('seven tabs follow a stream', { skip: atQuickSize || withoutBrowser }, async (t) => {
  const url = await serve(t);
  const call = connectHttp2(t, url, tls);
  await call('PUT', 'a', text, 'one');
  const page = await serveListener(t, (_, response) => {
    response.setHeader('content-type', 'text/html').end(`<p></p><script>
      new EventSource('${url}a?offset=-1&live=sse')
        .addEventListener('data', ({ data }) => document.querySelector('p').append(data));
    </script>`);
  });
  const context = await (await launchBrowser(t, tls.cert)).newContext();
  for (let i = 0; i < 7; i += 1) await (await context.newPage()).goto(page);
  await call('POST', 'a', text, ' two');
  for (const tab of context.pages()) await t.resolves(tab.getByText('one two').waitFor());
});

t.test('access rules apply to HTTP/2 and to every spelling of a prefix', async (t) => {
  const file = join(authority.directory, 'access.json');
  const rules = {
    rights: ['append', 'read'],
    streams: ['u/a@b/', 'café/', 'x%3ay/'],
    limits: { connections: 1 },
  };
  await writeFile(file, JSON.stringify({ clients: { app: rules } }));
  const url = await serve(t, `--tls-ca=${tls.ca}`, `--access=${file}`);
  const call = connectHttp2(t, url, await authority.client('app'));
  for (const path of ['u/a%40b/1', 'caf%c3%a9/1', 'x:y/1'])
    t.equal((await call('PUT', path, text)).status, 201, path);
  for (const path of ['u/a@b%2F1', 'u/a@b/%2e%2e/c', 'u/a%2540b/1'])
    t.equal((await call('PUT', path, text)).status, 403, path);
  t.match(await (await call('GET', '?prefix=caf%C3%A9/')).body, '"caf%c3%a9/1"');

  const events = await call('GET', 'u/a@b/1?offset=-1&live=sse');
  const appended = await call('POST', 'u/a@b/1', { ...text, 'stream-closed': 'true' }, 'a');
  t.equal(appended.status, 204, 'concurrent requests count as one connection');
  t.match(await events.body, 'data:a\n');

  const [response] = (await once(get(url, readCertificates(tls)), 'response')) as [IncomingMessage];
  t.match(response.resume(), {
    httpVersion: '1.1',
    statusCode: 200,
    headers: { 'keep-alive': 'timeout=75' },
  });
});

t.test('only the permission delete lets a client trim or delete a stream', async (t) => {
  const file = join(authority.directory, 'deleting.json');
  const clients = {
    writer: { rights: ['append', 'read'], streams: ['chats/'] },
    reader: { rights: ['read', 'delete'], streams: ['chats/'] },
    moderator: { rights: ['append', 'delete'], streams: ['chats/'] },
  };
  await writeFile(file, JSON.stringify({ clients }));
  const url = await serve(t, `--tls-ca=${tls.ca}`, `--access=${file}`);
  const as = async (name: string) => connectHttp2(t, url, await authority.client(name));
  const [writer, reader, moderator] = [
    await as('writer'),
    await as('reader'),
    await as('moderator'),
  ];
  await writer('PUT', 'chats/1', text, 'history');
  const listing = await (await writer('GET', '?prefix=chats/')).body;
  const [{ nextOffset }] = JSON.parse(listing).streams;
  const trim = { 'stream-trim-before': String(nextOffset) };
  for (const refused of [
    await writer('POST', 'chats/1', trim),
    await writer('DELETE', 'chats/1'),
  ]) {
    t.equal(refused.status, 403);
    t.match(await refused.body, /action 'delete', which .*the access file must allow/);
  }
  t.equal((await reader('DELETE', 'chats/1')).status, 403, 'it needs append too');
  t.equal(await (await writer('GET', 'chats/1')).body, 'history');
  t.equal((await moderator('POST', 'chats/1', trim)).status, 204);
  t.equal((await moderator('DELETE', 'chats/1')).status, 204);
});

t.test('--streams-origins lists the pages that may use the streams', async (t) => {
  const origin = 'https://app.example';
  const unlisted = connectHttp2(t, await serve(t), tls);
  t.equal((await unlisted('PUT', 'a', { origin })).status, 403);
  const listed = connectHttp2(
    t,
    await serve(t, `--streams-origins=http://localhost:3000, ${origin}/`),
    tls,
  );
  t.equal((await listed('PUT', 'a', { origin })).status, 201);
  t.equal((await listed('PUT', 'a', { origin: 'http://localhost:4000' })).status, 403);
  const insecure = connectHttp2(t, await serve(t, '--insecure'), tls);
  t.equal((await insecure('PUT', 'a', { origin })).status, 403, 'also with --insecure');
  t.equal((await insecure('PUT', 'a')).status, 201);
  t.match(
    (await new Shell().run(['serve', '--streams-origins=app.example'])).stderr,
    "invalid origin 'app.example'",
  );
});
