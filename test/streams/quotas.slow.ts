/** The limits of the access file, on the streams of `loglog serve`. The rates are too low for timing to matter. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import t from 'tap';
import { readCertificates } from '../../common/certificates.js';
import { Printed } from '../cli/shell.js';
import { runExample } from '../manual/examples/run-example.js';
import { TestAuthority } from '../support/certificates.js';
import { loglogProgram } from '../support/program.js';
import { connectHttp2 } from './http2-client.js';

const text = { 'content-type': 'text/plain' };
const large = 'x'.repeat(500_000);
const protocols = ['http1', 'http2'];
const limitsByRole = {
  free: {},
  writer: { 'bytes-per-second': 1000 },
  reader: { 'bytes-per-second': 1000 },
  follower: { 'bytes-per-second': 1000 },
  counted: { 'appends-per-second': 1 },
  single: { streams: 1 },
};

const authority = await TestAuthority.create(t);
const tls = await authority.nodes('n1');
const file = join(authority.directory, 'access.json');
const clients = protocols.flatMap((protocol) =>
  Object.entries(limitsByRole).map(([role, limits]) => [
    `${role}-${protocol}`,
    { rights: ['append', 'read'], limits },
  ]),
);
await writeFile(file, JSON.stringify({ clients: Object.fromEntries(clients) }));
const args = [
  ['serve', '--id=n1', '--cluster-name=test', '--data=data', '--listen=127.0.0.1:0'],
  ['--streams=127.0.0.1:0', `--tls-cert=${tls.cert}`, `--tls-key=${tls.key}`],
  [`--tls-ca=${tls.ca}`, `--access=${file}`],
].flat();
const child = await runExample(t, loglogProgram, { args });
const [url] = await new Printed(child).match(/https:\S+\/v1\/stream\//);

/** Sends bodies in chunks, without Content-Length. */
function connectHttp1(files: typeof tls): ReturnType<typeof connectHttp2> {
  // The server ends a handshake after 5 s, which a hundred concurrent ones can take.
  const agent = new Agent({ ...readCertificates(files), keepAlive: true, maxSockets: 2 });
  t.teardown(() => agent.destroy());
  return async (method, path, headers, body) => {
    const sent = request(`${url}${path}`, { agent, method, headers });
    if (body !== undefined) sent.write(body);
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    return { status: response.statusCode ?? 0, headers: response.headers, body: textOf(response) };
  };
}

for (const protocol of protocols) {
  t.test(protocol, async (t) => {
    const as = async (role: keyof typeof limitsByRole) => {
      const files = await authority.client(`${role}-${protocol}`);
      return protocol === 'http1' ? connectHttp1(files) : connectHttp2(t, url, files);
    };
    const path = `${protocol}/a`;
    const free = await as('free');
    const owes = async (call: typeof free, who: string) => {
      const { status, body } = await call('GET', path);
      t.equal(status, 429, who);
      const seconds = Number(/retry in (\d+) ms/.exec(await body)?.[1]) / 1000;
      t.ok(seconds > 400 && seconds < 510, `each byte is counted once: ${seconds} s`);
    };

    const writer = await as('writer');
    t.equal((await writer('PUT', path, text, large)).status, 201);
    t.equal((await writer('POST', path, text, 'more')).status, 429);
    await owes(writer, 'writer');

    const reader = await as('reader');
    t.ok((await (await reader('GET', path)).body) === large, 'a rejected append stores nothing');
    await owes(reader, 'reader');

    const follower = await as('follower');
    const events = await follower('GET', `${path}?offset=-1&live=sse`);
    t.ok((await events.body).length > large.length, 'an SSE response ends');
    await owes(follower, 'follower');

    const counted = await as('counted');
    const posts = Array.from({ length: 100 }, () => counted('POST', path, text, 'y'));
    const statuses = (await Promise.all(posts)).map(({ status }) => status);
    t.same(new Set(statuses), new Set([204, 429]));

    const single = await as('single');
    const live = `${path}?offset=now&live=sse`;
    const first = await single('GET', live);
    t.equal((await single('GET', live)).status, 429);
    t.equal((await single('HEAD', path)).status, 200, 'only live reads count as streams');
    t.equal((await free('POST', path, { 'stream-closed': 'true' })).status, 204);
    await first.body;
    t.equal((await single('GET', live)).status, 200, 'a finished read frees its slot');
  });
}
