/** `serve --streams-threads`: what the threads of a node must share. Every request has a new connection, so all threads get some. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import type { IncomingMessage, OutgoingHttpHeaders, RequestOptions } from 'node:http';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import t from 'tap';
import { Printed } from '../cli/shell.js';
import { runExample } from '../manual/examples/run-example.js';
import type { CertificateFiles } from '../support/certificates.js';
import { TestAuthority } from '../support/certificates.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { serveArguments, serveNode, severalThreads } from './served-node.js';

/** Enough to reach every thread. No assertion depends on how the kernel distributes them. */
const connections = 30;

async function send(
  url: string,
  options: Omit<RequestOptions, 'headers'> & { headers?: OutgoingHttpHeaders } = {},
  body?: string,
) {
  const headers = { 'content-type': 'text/plain', ...options.headers };
  const sent = request(url, { agent: false, ...options, headers });
  return (await once(sent.end(body), 'response'))[0] as IncomingMessage;
}

const statusOf = async (...call: Parameters<typeof send>) =>
  (await send(...call)).resume().statusCode;

const times = <Result>(count: number, call: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));

const countOf = (statuses: unknown[], status: number) =>
  statuses.filter((each) => each === status).length;

t.test('the limits and permissions of the access file hold for the node', async (t) => {
  const directory = await temporaryDirectory(t);
  const limits = {
    free: {},
    readers: { streams: 2 },
    sockets: { connections: 2 },
    bytes: { 'bytes-per-second': 1000 },
  };
  const saveAccess = async (names: (keyof typeof limits)[]) => {
    const clients = names.map((name) => {
      const tokens = [`sha256:${createHash('sha256').update(name).digest('hex')}`];
      return [name, { rights: ['append', 'read'], tokens, limits: limits[name] }];
    });
    await writeFile(
      join(directory, 'new'),
      JSON.stringify({ clients: Object.fromEntries(clients) }),
    );
    await rename(join(directory, 'new'), join(directory, 'access.json'));
  };
  await saveAccess(['free', 'readers', 'sockets', 'bytes']);
  const { url, child } = await serveNode(t, severalThreads, ['--access=access.json'], directory);
  let log = '';
  child.stderr.on('data', (data) => (log += data));
  const as = (name: string, method = 'GET') => ({
    method,
    headers: { authorization: `Bearer ${name}` },
  });
  const live = `${url}a?offset=now&live=sse`;
  t.equal(await statusOf(`${url}a`, as('free', 'PUT')), 201);

  const anonymous = await times(connections, () => statusOf(`${url}a`));
  t.equal(countOf(anonymous, 403), connections);
  await until('each denial is logged', () => log.split('"denied"').length === connections + 1);

  const readers = await times(connections, () => send(live, as('readers')));
  const following = readers.filter(({ statusCode }) => statusCode === 200);
  t.equal(following.length, 2, 'live reads');

  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const sockets = await times(connections, () => statusOf(`${url}a`, { ...as('sockets'), agent }));
  t.equal(countOf(sockets, 200), 2, 'connections');
  agent.destroy();
  await until(
    'closed connections are not counted',
    async () => (await statusOf(`${url}a`, as('sockets'))) === 200,
  );

  t.equal(await statusOf(`${url}a`, as('bytes', 'POST'), 'x'.repeat(500_000)), 204);
  const inDebt = await times(connections, () => statusOf(`${url}a`, as('bytes', 'HEAD')));
  t.equal(countOf(inDebt, 429), connections, 'bytes');

  await saveAccess(['free']);
  await Promise.all(following.map((response) => text(response)));
  await until('every thread has reloaded the file', async () => {
    const revoked = await times(connections, () => statusOf(`${url}a`, as('readers')));
    return countOf(revoked, 403) === connections;
  });
});

t.test('a shutdown ends live readers, and keeps what was acknowledged', async (t) => {
  const directory = await temporaryDirectory(t);
  const { url, child } = await serveNode(t, severalThreads, [], directory);
  await statusOf(`${url}a`, { method: 'PUT' });
  const readers = await times(connections, () => send(`${url}a?offset=-1&live=sse`));
  const events = Promise.all(readers.map((response) => text(response)));
  const acknowledged: string[] = [];
  const writers = times(connections, async (writer) => {
    for (let count = 0; ; count += 1) {
      const entry = `<${writer}.${count}>`;
      const status = await statusOf(`${url}a`, { method: 'POST' }, entry).catch(() => undefined);
      if (status !== 204) return;
      acknowledged.push(entry);
    }
  });
  await until('appends', () => acknowledged.length > 200);
  const seenByAll = acknowledged[0] ?? '';
  child.kill('SIGTERM');
  t.same(await once(child, 'exit'), [0, null]);
  await writers;
  t.equal((await events).filter((each) => each.includes(seenByAll)).length, connections);

  const restarted = await serveNode(t, 1, [], directory);
  const stored: string[] = (await text(await send(`${restarted.url}a`))).match(/<.*?>/g) ?? [];
  t.equal(new Set(stored).size, stored.length, 'no append is stored twice');
  t.same(
    acknowledged.filter((entry) => !stored.includes(entry)),
    [],
  );
});

t.test('a second node cannot use the same port', async (t) => {
  const { host } = new URL((await serveNode(t, severalThreads)).url);
  const args = [...serveArguments, `--streams=${host}`, `--streams-threads=${severalThreads}`];
  const second = await runExample(t, loglogProgram, { args });
  const [errors, [status]] = await Promise.all([text(second.stderr), once(second, 'exit')]);
  t.match(errors, `address ${host} is already in use`);
  t.not(status, 0);
});

t.test('a thread that crashes ends the node with the status of a failure', async (t) => {
  const preload = join(await temporaryDirectory(t), 'crash.cjs');
  await writeFile(preload, `if (!require('node:worker_threads').isMainThread) throw Error('boom')`);
  const args = [...serveArguments, '--streams=127.0.0.1:0', '--streams-threads=2'];
  const child = await runExample(t, loglogProgram, {
    args,
    env: { NODE_OPTIONS: `-r ${preload}` },
  });
  const [errors, [status]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
  t.match(errors, /worker thread "loglog http 1" has exited: Error: boom/);
  t.equal(status, 1);
});

t.test('the port of the streams is open before the node can report that it is ready', async (t) => {
  const port = await freeBasePort(1);
  const flags = [`--streams=127.0.0.1:${port}`, `--streams-threads=${severalThreads}`];
  const child = await runExample(t, loglogProgram, { args: [...serveArguments, ...flags] });
  await new Printed(child).match(/serves clients/);
  t.equal(await statusOf(`http://127.0.0.1:${port}/v1/stream/a`), 404);
});

t.test('the node has the same metrics', async (t) => {
  const namesWith = async (threads: number) => {
    const { printed } = await serveNode(t, threads, ['--http=127.0.0.1:0']);
    const [, address] = await printed.match(/readyz on (\S+)/);
    const metrics = await text(await send(`http://${address}/metrics`));
    return metrics.match(/^# TYPE \S+/gm) ?? [];
  };
  const [one, several] = await Promise.all([namesWith(1), namesWith(severalThreads)]);
  t.ok(one.length > 50);
  t.same(several, one);
});

for (const threads of [1, severalThreads]) {
  t.test(`denied requests are counted once, with --streams-threads=${threads}`, async (t) => {
    const directory = await temporaryDirectory(t);
    const tokens = [`sha256:${createHash('sha256').update('observer').digest('hex')}`];
    const clients = { observer: { rights: ['observe', 'read'], tokens } };
    await writeFile(join(directory, 'access.json'), JSON.stringify({ clients }));
    const headers = { authorization: 'Bearer observer' };
    const countAfter = async (
      requests: Parameters<typeof send>[1][],
      flags: string[],
      cwd?: string,
    ) => {
      const { url, printed } = await serveNode(t, threads, ['--http=127.0.0.1:0', ...flags], cwd);
      const [, address] = await printed.match(/readyz on (\S+)/);
      for (const options of requests) await times(connections, () => statusOf(`${url}a`, options));
      const metrics = await text(await send(`http://${address}/metrics`, { headers }));
      return Number(/^loglog_server_denied_calls_total\S* (\d+)/m.exec(metrics)?.[1]);
    };
    const [allowed, anonymous, forbidden] = [{ headers }, {}, { headers, method: 'PUT' }];
    t.equal(
      await countAfter([allowed, anonymous, forbidden], ['--access=access.json'], directory),
      2 * connections,
    );
    const foreignPage = { headers: { origin: 'https://example.com' } };
    t.equal(await countAfter([anonymous, foreignPage], []), connections);
  });
}

/** Sends one request over a new connection. With TLS 1.3, the ticket arrives after the handshake. */
async function handshake(url: string, client: CertificateFiles, session?: Buffer) {
  const { hostname: host, port } = new URL(url);
  const [cert, key, ca] = [client.cert, client.key, client.ca].map((path) => readFileSync(path));
  const socket = connect({ host, port: Number(port), cert, key, ca, session });
  let ticket: Buffer | undefined;
  socket.on('session', (issued) => (ticket = issued));
  await once(socket, 'secureConnect');
  const isResumed = socket.isSessionReused();
  socket.write('GET /v1/stream/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
  return { isResumed, status: (await text(socket)).split(' ')[1], ticket };
}

t.test('every thread resumes a TLS session, until the certificates change', async (t) => {
  const authority = await TestAuthority.create(t);
  const [{ cert, key, ca }, client] = [await authority.nodes('n1'), await authority.client('app')];
  const flags = [`--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`];
  const { url } = await serveNode(t, severalThreads, flags);
  const resumedWith = async (ticket: Buffer | undefined): Promise<number> => {
    const results = await times(connections, () => handshake(url, client, ticket));
    t.same(new Set(results.map(({ status }) => status)), new Set(['404']));
    return results.filter(({ isResumed }) => isResumed).length;
  };
  const before = await handshake(url, client);
  t.equal(await resumedWith(before.ticket), connections);
  await authority.nodes('n1');
  t.equal(await resumedWith((await handshake(url, client)).ticket), connections, 'after a reload');
  // A resumed session skips the check of the client's certificate, whose CA may have been removed.
  t.equal(await resumedWith(before.ticket), 0, 'a session from before the reload');
});
