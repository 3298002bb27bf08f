/** The console shows a caller no more than its own permissions allow. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { join } from 'node:path';
import t from 'tap';
import { serveNodeConsole } from '../../cli/serve/serve-console.js';
import { queriesMax, sessionsMax } from '../../console/backend/console-session.js';
import { startNode } from '../../embed/start-node.js';
import { hashOf } from '../server/access/access-fixture.js';
import { TestAuthority } from '../support/certificates.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { failOn } from '../streams/failed-groups.js';
import { ConsoleSocket } from './console-socket.js';

const denied = { code: 'PERMISSION_DENIED' };
const unauthenticated = { code: 'UNAUTHENTICATED' };

const authority = await TestAuthority.create(t);
const tls = await authority.nodes('n1');
const ca = readFileSync(tls.ca);
const access = join(authority.directory, 'access.json');
const clients: Record<string, object> = {
  reader: { rights: ['read'] },
  operator: { rights: ['admin', 'observe', 'append'] },
  auditor: { rights: ['read'], logs: ['*'] },
  monitor: { rights: ['observe'], logs: ['*'] },
  shop: { rights: ['read'], logs: ['orders'] },
  chat: { rights: ['read'], streams: ['chats/'] },
  store: { rights: ['read'], streams: ['store-*'] },
  'any-stream': { rights: ['read'], streams: ['chats/', '*'] },
  limited: { rights: ['read'], limits: { streams: 1 } },
  metered: { rights: ['read'], limits: { 'bytes-per-second': 1024 } },
  'metered-chat': { rights: ['read'], streams: ['chats/'], limits: { 'bytes-per-second': 1024 } },
  'by-token': { rights: ['read'] },
  'by-certificate': { rights: ['read'] },
};

/** The token of each client is its name. */
function saveClients(): void {
  const entries = Object.entries(clients).map(([name, rules]) => [
    name,
    { ...rules, tokens: [hashOf(name)] },
  ]);
  writeFileSync(`${access}.new`, JSON.stringify({ clients: Object.fromEntries(entries) }));
  renameSync(`${access}.new`, access);
}

async function certificateOf(
  name: string,
  issuer = authority,
): Promise<Record<'ca' | 'cert' | 'key', Buffer>> {
  const { cert, key } = await issuer.client(name);
  return { ca, cert: readFileSync(cert), key: readFileSync(key) };
}

saveClients();
const directory: string = await temporaryDirectory(t, async () => {
  await Promise.all([node.machines.close(), client.close()]);
  await node.stop();
});
const ports = { listen: '127.0.0.1:0', http: '127.0.0.1:0' };
const nodeOptions = { id: 'n1', clusterName: 'test', directory, tls, access, ...ports };
const node = await startNode(nodeOptions, { machines: { streams: {} } });
const client = node.client();
const streams = await node.machines.streams();

function request(path: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const options = { ca, headers, servername: 'localhost', agent: false };
    get(`https://${node.facts.httpAddress}${path}`, options, (response) =>
      resolve(response.resume()),
    ).on('error', reject);
  });
}

const withoutConsole = await request('/console/');
const proxy = 'https://ops.example.com';
const url = await serveNodeConsole(node, nodeOptions, { consoleOrigins: [proxy] }, () => streams);

t.test('a metrics port has no console by default', async (t) => {
  t.equal(withoutConsole.statusCode, 404);
});

t.test('a node serves a limited number of pages', async (t) => {
  for (let i = 0; i < sessionsMax; i += 1)
    await ConsoleSocket.open(t, url, { ca, token: 'reader' });
  await t.rejects(ConsoleSocket.open(t, url, { ca, token: 'reader' }), {
    code: 'RESOURCE_EXHAUSTED',
  });
  t.equal((await request('/livez')).statusCode, 200);
});

t.test('Host and Origin must name the node or a listed origin', async (t) => {
  const page = await request('/console/');
  t.match(page, { statusCode: 200, headers: { 'content-security-policy': /^default-src 'none'/ } });
  t.equal((await request('/console/', { host: 'other.example.com' })).statusCode, 403);
  t.equal((await request('/console/', { host: 'ops.example.com' })).statusCode, 200);
  t.equal((await request('/console/missing')).statusCode, 404);
  t.equal((await request('/console')).headers.location, './console/');
  t.equal((await request('/livez', { connection: 'Upgrade', upgrade: 'h2c' })).statusCode, 200);
  const identity = { ...(await certificateOf('reader')), servername: 'localhost' };
  for (const origin of ['https://other.example.com', 'https://127.0.0.1', 'null', '']) {
    await t.rejects(
      ConsoleSocket.open(t, url, { ...identity, origin }),
      /403/,
      `origin '${origin}'`,
    );
  }
  const rebound = { origin: 'https://other.example.com', headers: { host: 'other.example.com' } };
  await t.rejects(ConsoleSocket.open(t, url, { ...identity, ...rebound }), /403/);
  await t.resolves(ConsoleSocket.open(t, url, { ...identity, origin: proxy }));
});

t.test('a caller must authenticate', async (t) => {
  const foreign = await certificateOf('reader', await TestAuthority.create(t, 'other'));
  for (const identity of [
    { ca },
    { ca, token: 'wrong' },
    await certificateOf('unlisted'),
    foreign,
  ]) {
    await t.rejects(ConsoleSocket.open(t, url, identity), unauthenticated);
  }
  await t.resolves(ConsoleSocket.open(t, url, { ca, headers: { authorization: 'Bearer reader' } }));
});

t.test('entries and cursors require the read permission on their log', async (t) => {
  const offsets = new Map([['', (await client.append('entry')).offset]]);
  for (const name of ['orders', 'payroll']) {
    await client.logs.create(name);
    offsets.set(name, (await client.log(name).append('entry')).offset);
    await client.log(name).cursor('mailer').save(0);
  }
  for (const [name, readable] of [
    ['reader', ''],
    ['shop', 'orders'],
    ['operator'],
    ['chat'],
  ] as const) {
    for (const identity of [{ ca, token: name }, await certificateOf(name)]) {
      const socket = await ConsoleSocket.open(t, url, identity);
      const listed = socket.ask('consumers', {}).then(({ rows }) => rows.map(({ log }) => log));
      if (name === 'chat') await t.rejects(listed, denied);
      else t.same(await listed, readable ? [readable] : [], `consumers for ${name}`);
      for (const [log, offset] of offsets) {
        const outcomes = await Promise.allSettled([
          socket.ask('entries', { log }),
          socket.ask('entry', { log, offset, at: 0 }),
          socket.ask('cursors', { log }),
          socket.ask('search', { log, text: 'entry', from: 0 }),
        ]);
        const expected = log === readable ? { status: 'fulfilled' } : { reason: denied };
        t.has(outcomes, [expected, expected, expected, expected], `${name} on '${log}'`);
      }
    }
  }
});

t.test('the overview omits the logs of other clients', async (t) => {
  const socket = await ConsoleSocket.open(t, url, { ca, token: 'shop' });
  const { logs, nodes, findings } = await socket.ask('overview', {});
  t.same(
    logs.map(({ name }) => name),
    ['', 'orders'],
  );
  t.notMatch(socket.transcript, 'payroll');
  await t.rejects(socket.ask('entries', { log: 'missing' }), denied, 'whether or not a log exists');
  // The CA has the same lifetime and was created first, so it ends the chain.
  t.equal(nodes[0]?.certificateExpiryMs, Date.parse(new X509Certificate(ca).validTo));
  t.ok(Number(nodes[0]?.diskFreeBytes) > 0 && Number(nodes[0]?.commitMicros) > 0);
  t.ok(findings.some(({ title }) => title === 'Certificate expires soon'));
});

t.test('the prefix that the page offers lists the streams of a pattern', async (t) => {
  for (const path of ['store-1', 'store-2', 'stored']) await streams.create(path);
  const listed = async (token: string): Promise<string[]> => {
    const socket = await ConsoleSocket.open(t, url, { ca, token });
    const [prefix] = JSON.parse(
      /"streamPrefixes":(\[.*?\])/.exec(socket.transcript)?.[1] ?? '',
    ) as [string];
    return (await socket.ask('streams', { prefix })).streams.map(({ path }) => path);
  };
  t.same(await listed('store'), ['store-1', 'store-2']);
  t.same(await listed('any-stream'), ['store-1', 'store-2', 'stored']);
});

t.test('streams are restricted to the prefixes of the client', async (t) => {
  await streams.create('private/a', { contentType: 'application/json' });
  await streams.append('private/a', '[{"id":\n 12345678901234567890},"a,b"]');
  await streams.fork('private/a', 'chats/b');
  await streams
    .consumer('chats/b', 'private-consumer')
    .save((await streams.inspect('chats/b'))?.nextOffset ?? '');
  const socket = await ConsoleSocket.open(t, url, { ca, token: 'chat' });
  t.has(await socket.ask('streams', { prefix: 'chats/' }), { streams: [{ path: 'chats/b' }] });
  t.has(await socket.ask('stream', { path: 'chats/b' }), { closed: false });
  const { data } = await socket.ask('streamTail', { path: 'chats/b' });
  t.equal(atob(data), '{"id":12345678901234567890}\n"a,b"\n');
  t.notMatch(
    socket.transcript,
    'private',
    'neither the source of the fork nor a consumer is named',
  );
  const reader = await ConsoleSocket.open(t, url, { ca, token: 'reader' });
  t.has(await reader.ask('stream', { path: 'chats/b' }), {
    source: 'private/a',
    consumers: [{ name: 'private-consumer', lagBytes: 0 }],
  });
  await t.rejects(socket.ask('overview', {}), denied);
  await t.rejects(socket.ask('streams', { prefix: '' }), denied);
  for (const path of ['private/a', 'chats/../private/a', 'chats/%2e%2e/private/a']) {
    const refused = { code: /PERMISSION_DENIED|STREAM_NOT_FOUND|INVALID_ARGUMENT/ };
    await t.rejects(socket.ask('stream', { path }), refused);
    await t.rejects(socket.ask('streamTail', { path }), refused);
    await t.rejects(socket.ask('streamData', { path, from: '-1', at: 0 }), refused);
    await t.rejects(socket.ask('streamSearch', { path, text: 'a', from: '-1', at: 0 }), refused);
  }
  const operator = await ConsoleSocket.open(t, url, { ca, token: 'operator' });
  await t.rejects(operator.ask('streamTail', { path: 'chats/b' }), denied);
});

t.test('a stream has a size and time, and a shard for those who may know it', async (t) => {
  const [shard] = await streams.shard('chats/room/', { logs: 1 });
  const beforeMs = Date.now();
  await streams.create('chats/room/1');
  await streams.append('chats/room/1', 'hello');
  const open = (token: string): Promise<ConsoleSocket> => ConsoleSocket.open(t, url, { ca, token });
  const [row] = (await (await open('auditor')).ask('streams', { prefix: 'chats/room/' })).streams;
  t.has(row, { shard, usage: { bytes: 5, hasTtl: false } });
  t.ok(Number(row?.usage?.usedMs) >= beforeMs - 1000);
  for (const token of ['reader', 'chat']) {
    const socket = await open(token);
    await socket.ask('streams', { prefix: 'chats/room/' });
    await socket.ask('stream', { path: 'chats/room/1' });
    t.notMatch(socket.transcript, shard, token);
  }
  const prefixFor = async (token: string): Promise<string | undefined> => {
    const socket = await open(token);
    const find = async () =>
      (await socket.ask('overview', {})).logs.find(({ name }) => name === shard);
    await until('the shard', async () => (await find()) !== undefined);
    return (await find())?.prefix;
  };
  t.equal(await prefixFor('auditor'), 'chats/room/');
  t.equal(await prefixFor('monitor'), undefined);
});

t.test('a group is shown only to clients that may read all of its logs', async (t) => {
  const secret = { data: 'secret data', error: 'secret error' };
  await streams.shard('secret/', { logs: 1 });
  await failOn(streams, 'sharded', { prefix: 'secret/', onFailure: 'skip' }, ['secret/1'], secret);
  await failOn(streams, 'plain', { prefix: 'chats/plain/' }, ['chats/plain/1']);
  const open = (token: string): Promise<ConsoleSocket> => ConsoleSocket.open(t, url, { ca, token });
  const auditor = await open('auditor');
  // An earlier overview has counted the backlogs, and that count is reused for some seconds.
  await until(
    'both failures',
    async () =>
      (await auditor.ask('groups', {})).groups.filter(({ lag }) => lag?.parked || lag?.deadLetters)
        .length === 2,
  );
  t.has(await auditor.ask('groups', {}), {
    groups: [
      { name: 'plain', lag: { parked: 1 } },
      { name: 'sharded', lag: { deadLetters: 1 } },
    ],
    hiddenCount: 0,
  });
  t.match(await auditor.ask('group', { name: 'sharded' }), {
    failures: [{ path: 'secret/1', error: secret.error, letter: { preview: btoa(secret.data) } }],
  });

  const reader = await open('reader');
  t.has(await reader.ask('groups', {}), { groups: [{ name: 'plain' }], hiddenCount: 1 });
  t.has(await reader.ask('group', { name: 'plain' }), { failures: [{ path: 'chats/plain/1' }] });
  for (const name of ['sharded', 'missing'])
    await t.rejects(reader.ask('group', { name }), { code: 'STREAM_NOT_FOUND' });
  const groupsInHeader = async (socket: ConsoleSocket): Promise<string> => {
    const { findings } = await socket.ask('overview', {});
    return findings
      .flatMap(({ texts }) =>
        texts.flatMap((text) => /^consumer group (\S+)/.exec(text)?.[1] ?? []),
      )
      .join();
  };
  await until('the findings', async () => (await groupsInHeader(auditor)) === 'plain,sharded');
  t.equal(await groupsInHeader(reader), 'plain');
  t.equal(await groupsInHeader(await open('monitor')), '');
  t.notMatch(reader.transcript, /secret|streams-/);

  for (const token of ['chat', 'shop', 'operator', 'monitor']) {
    const socket = await open(token);
    await t.rejects(socket.ask('groups', {}), denied, token);
    await t.rejects(socket.ask('group', { name: 'plain' }), denied, token);
  }
});

t.test('queues, keys and locks require the read permission on the default log', async (t) => {
  const job = { queue: 'bull:mail', id: '1' };
  for (const token of ['reader', 'chat', 'shop', 'operator', 'monitor']) {
    const socket = await ConsoleSocket.open(t, url, { ca, token });
    const outcomes = await Promise.allSettled([
      socket.ask('queues', { prefix: '' }),
      socket.ask('jobs', { queue: job.queue, state: 'failed' }),
      socket.ask('job', job),
      socket.ask('jobValue', { ...job, field: 'data', at: 0 }),
      socket.ask('keys', { prefix: 'chats/' }),
      socket.ask('key', { key: 'chats/1' }),
      socket.ask('keyValue', { key: 'chats/1', at: 0 }),
      socket.ask('locks', { prefix: 'chats/' }),
    ]);
    t.has(
      outcomes,
      Array(8).fill(token === 'reader' ? { status: 'fulfilled' } : { reason: denied }),
      token,
    );
  }
});

t.test('tails count against the limit of the client', async (t) => {
  const socket = await ConsoleSocket.open(t, url, { ca, token: 'limited' });
  const id = socket.start('entries', { log: '' });
  await t.rejects(socket.ask('entries', { log: '' }), { code: 'RESOURCE_EXHAUSTED' });
  socket.send({ type: 'cancel', id });
  await t.resolves(socket.ask('entries', { log: '' }));
});

t.test('a search is charged for what it scans', async (t) => {
  const { offset: from } = await client.append(Buffer.alloc(2 ** 20, 'x'));
  const socket = await ConsoleSocket.open(t, url, { ca, token: 'metered' });
  const input = { log: '', text: 'absent', from };
  t.ok((await socket.ask('search', input)).scannedBytes >= 2 ** 20);
  const delayed = socket.start('search', input);
  // Results that are not metered overtake the search, which waits for the quota.
  for (let i = 0; i < 3; i += 1) await socket.ask('cursors', { log: '' });
  t.notMatch(socket.transcript, `"id":${delayed},`);
});

t.test('reads of a stream count against the same limits', async (t) => {
  const path = 'chats/long';
  await streams.create(path);
  await streams.append(path, Buffer.alloc(2 ** 20, 'x'));
  const start = { path, from: '-1', at: 0 };
  const search = { ...start, text: 'absent' };
  const metered = await ConsoleSocket.open(t, url, { ca, token: 'metered-chat' });
  t.equal((await metered.ask('streamSearch', search)).scannedBytes, 2 ** 20);
  const delayed = [
    metered.start('streamSearch', search),
    metered.start('streamData', start),
    metered.start('streamTail', { path }),
  ];
  for (let i = 0; i < 3; i += 1) await metered.ask('stream', { path });
  for (const id of delayed) t.notMatch(metered.transcript, `"id":${id},`);

  const limited = await ConsoleSocket.open(t, url, { ca, token: 'limited' });
  const id = limited.start('streamSearch', search);
  t.has(await limited.receive(id), { state: 'running' });
  await t.rejects(limited.ask('streamTail', { path }), { code: 'RESOURCE_EXHAUSTED' });
  limited.send({ type: 'next', id });
  t.has(await limited.receive(id), { state: 'complete' });
  limited.send({ type: 'next', id });
  await limited.ask('stream', { path });
  await t.resolves(limited.ask('streamTail', { path }), 'a finished search does not count');
});

t.test('revocation ends idle tails, and removal ends the connection', async (t) => {
  const identities = {
    'by-token': { ca, token: 'by-token' },
    'by-certificate': await certificateOf('by-certificate'),
  };
  for (const [name, identity] of Object.entries(identities)) {
    const socket = await ConsoleSocket.open(t, url, identity);
    const tails = [
      socket.start('entries', { log: '' }),
      socket.start('streamTail', { path: 'chats/b' }),
    ];
    for (const id of tails) await socket.receive(id);
    clients[name] = { rights: ['append'] };
    saveClients();
    for (const id of tails) await t.rejects(socket.receive(id), denied, name);
    delete clients[name];
    saveClients();
    await t.rejects(socket.receive(), unauthenticated, name);
  }
});

t.test('invalid messages get an error', async (t) => {
  const open = (): Promise<ConsoleSocket> => ConsoleSocket.open(t, url, { ca, token: 'reader' });
  const queries = [
    { name: 'append' },
    { name: 'toString' },
    { name: 'entries', input: null },
    { name: 'entries', input: {} },
  ];
  for (const message of [
    null,
    7,
    { type: 'hello' },
    { type: 'next' },
    ...queries.map((query) => ({ type: 'open', id: 1, ...query })),
  ]) {
    const socket = await open();
    socket.send(message);
    await t.rejects(socket.receive(1), { code: 'INVALID_ARGUMENT' }, JSON.stringify(message));
  }
  const socket = await open();
  await t.rejects(socket.ask('entries', { log: '', from: -1 }), { code: 'OFFSET_INVALID' });
  await t.rejects(socket.ask('entries', { log: '', from: 2 ** 50 }), { code: 'OFFSET_BEYOND_END' });
  for (let i = 0; i <= queriesMax; i += 1) socket.start('overview', {});
  await t.rejects(socket.receive(), { code: 'RESOURCE_EXHAUSTED' });
});
