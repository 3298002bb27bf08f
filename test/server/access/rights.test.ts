/** Every call, with every right, and with every kind of proof: only what the table allows. */
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import type { ClientIdentity } from '../../../client/transport/grpc-transport.js';
import { urisIn } from '../../../common/certificate-names.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import type { LogLogError } from '../../../proto/errors.js';
import type { NodeApi } from '../../../proto/methods.js';
import type { Right } from '../../../server/access/client-rules.js';
import { rights } from '../../../server/access/client-rules.js';
import { Access } from '../../../server/access/access.js';
import { authorizeWith } from '../../../server/access/stream-access.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { until } from '../api/grpc-fixture.js';
import { RecordingService } from '../api/recording-service.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { audience, calls, hashOf, issuer, startGuarded, TestIssuer } from './access-fixture.js';

/** What each call needs; null is enough for every client. */
const needed: Readonly<Record<keyof NodeApi, Right | null>> = {
  append: 'append',
  appendMany: 'append',
  write: 'append',
  stage: 'append',
  read: 'read',
  tail: 'read',
  readBase: 'read',
  holdCursor: 'read',
  readCursors: 'read',
  saveCursor: 'read',
  end: null,
  status: null,
  transfer: 'admin',
  trim: 'admin',
  reclaim: 'admin',
  reportState: 'append',
  changeMembers: 'admin',
  listLogs: null,
  changeLogs: 'admin',
  takeCut: 'read',
  relay: 'read',
};
const callNames = Object.keys(calls) as (keyof NodeApi)[];

/** Client `reader` has the right to read, and so on; `none` has none. */
const clients: Readonly<Record<string, readonly Right[]>> = {
  ...Object.fromEntries(rights.map((right) => [`only-${right}`, [right]])),
  all: rights,
  none: [],
};

const jwtRules = (keys: string) => ({ keys, issuer, audience });

async function outcomes(service: NodeApi): Promise<Record<string, string>> {
  const found = callNames.map(async (name) => [name, await calls[name](service)] as const);
  return Object.fromEntries(await Promise.all(found));
}

const everyCall = (outcome: (name: keyof NodeApi) => string) =>
  Object.fromEntries(callNames.map((name) => [name, outcome(name)]));

t.test('a client can do what its rights say, however it proves who it is', async (t) => {
  const server = await startGuarded(t, (keys) => ({
    clients: Object.fromEntries(
      Object.entries(clients).map(([name, own]) => [
        name,
        { rights: own, tokens: [hashOf(`token of ${name}`)] },
      ]),
    ),
    jwt: jwtRules(keys),
  }));
  const { ca } = await server.authority.nodes('n1');
  for (const [name, own] of Object.entries(clients)) {
    const expected = everyCall((call) => {
      const right = needed[call];
      if (call === 'readCursors' && own.includes('admin')) return 'ok';
      return right === null || own.includes(right) ? 'ok' : 'PERMISSION_DENIED';
    });
    const proofs: Readonly<Record<string, ClientIdentity>> = {
      certificate: { tls: await server.authority.client(name) },
      token: { tls: { ca }, token: `token of ${name}` },
      'JSON web token': { tls: { ca }, token: await server.issuer.sign(name) },
      'JSON web token with rights of its own': {
        tls: { ca },
        token: await server.issuer.sign(`somebody-${name}`, { scope: own.join(' ') }),
      },
    };
    for (const [proof, identity] of Object.entries(proofs)) {
      t.strictSame(await outcomes(server.connect(identity)), expected, `${name} by ${proof}`);
    }
  }
});

t.test('nobody else can do anything', async (t) => {
  const server = await startGuarded(t, (keys) => ({
    clients: {
      chat: { rights: ['read', 'append'], streams: ['chats/'], tokens: [hashOf('chat')] },
    },
    jwt: jwtRules(keys),
  }));
  const { ca } = await server.authority.nodes('n1');
  const sign = (...claims: Parameters<typeof server.issuer.sign>) => server.issuer.sign(...claims);
  const scope = { scope: 'read append admin observe' };
  const strangers: Readonly<Record<string, ClientIdentity>> = {
    'without a proof': { tls: { ca } },
    'with an unknown name': { tls: await server.authority.client('stranger') },
    'with an unknown token': { tls: { ca }, token: 'guess' },
    'with a token that has expired': {
      tls: { ca },
      token: await sign('x', scope, 1),
    },
    'with a token of another issuer': {
      tls: { ca },
      token: await (await startGuarded(t, () => ({ clients: {} }))).issuer.sign('x', scope),
    },
  };
  for (const [who, identity] of Object.entries(strangers)) {
    const denied = everyCall(() => 'UNAUTHENTICATED');
    t.strictSame(await outcomes(server.connect(identity)), denied, who);
  }
  const chat = await outcomes(server.connect({ tls: { ca }, token: 'chat' }));
  t.strictSame(
    chat,
    everyCall(() => 'PERMISSION_DENIED'),
    'who may only use some streams over HTTP',
  );
});

t.test('a node of the cluster can do everything', async (t) => {
  const server = await startGuarded(t, () => ({ clients: {} }));
  const node = server.connect({ tls: await server.authority.nodes('n1') });
  t.strictSame(
    await outcomes(node),
    everyCall(() => 'ok'),
  );
});

t.test('who loses a right loses open streams, and a read that waits gets nothing', async (t) => {
  const service = new RecordingService();
  const rules = (own: readonly Right[]) => ({ clients: { app: { rights: own } } });
  const server = await startGuarded(t, () => rules(['append', 'read']), { service });
  const app = server.connect({ tls: await server.authority.client('app') });
  const streams = [calls.write(app), calls.stage(app), calls.tail(app)];
  const writing = new Promise<LogLogError | undefined>((resolve) => {
    const hello = { versions: { min: 1, max: 1 }, session: 2, epoch: 0 };
    app.write(hello, { onReply() {}, onDrain() {}, onClose: resolve });
  });
  service.gate = new Promise((resolve) => {
    void Promise.all(streams).then(() => resolve());
  });
  const reading = calls.read(app);
  await until(() => service.writes.length + service.stages.length + service.tails.length === 4);
  await until(() => service.requests.length === 1);
  await writeFile(server.accessFile, JSON.stringify(rules(['observe'])));
  const denied = 'PERMISSION_DENIED';
  t.strictSame(await Promise.all([...streams, reading]), [denied, denied, denied, denied]);
  t.match(await writing, { outcome: 'unknown' }, 'of what had no answer');
});

t.test('denied and administrative calls are logged', async (t) => {
  const logged: object[] = [];
  const log = (fields: object, message: string) => void logged.push({ ...fields, message });
  const logger = { debug: log, info: log, warn: log, error: log };
  const clients = { boss: { rights: ['admin'] }, app: { rights: ['read'] } };
  const server = await startGuarded(t, () => ({ clients }), { logger });
  await calls.trim(server.connect({ tls: await server.authority.client('boss') }));
  await calls.append(server.connect({ tls: await server.authority.client('app') }));
  t.match(logged, [
    {
      client: 'boss',
      address: '127.0.0.1',
      call: 'trim',
      request: { before: 0 },
      message: 'administrative call',
    },
    { client: 'app', address: '127.0.0.1', call: 'append', message: 'denied' },
  ]);
});

t.test('a JSON web token counts until it ends, also on a connection that is open', async (t) => {
  const issuer = await TestIssuer.create(await temporaryDirectory(t));
  const file = `${issuer.keysFile}-access`;
  await writeFile(file, JSON.stringify({ clients: {}, jwt: jwtRules(issuer.keysFile) }));
  let laterMs = 0;
  const clock = { ...systemClock, wallMs: () => Date.now() + laterMs };
  const access = await Access.open({
    file,
    nodeUris: '',
    asksForCertificate: true,
    clock,
    logger: quiet,
  });
  t.teardown(() => access.close());
  const authorization = `Bearer ${await issuer.sign('app', { scope: 'read' })}`;
  const principal = await access.identify({ socket: new Socket(), authorization });
  t.ok(principal.demand('read', 'read'));
  laterMs = 3_600_001;
  t.throws(() => principal.demand('read', 'read'), { code: 'UNAUTHENTICATED' });
});

t.test('a client of some streams cannot use others', async (t) => {
  const file = join(await temporaryDirectory(t), 'access.json');
  const chat = { rights: ['read'], streams: ['chats/', 'news'], tokens: [hashOf('chat')] };
  await writeFile(file, JSON.stringify({ clients: { chat } }));
  const options = { nodeUris: '', asksForCertificate: false, clock: systemClock, logger: quiet };
  const access = await Access.open({ file, ...options });
  t.teardown(() => access.close());
  const authorize = authorizeWith(access);
  const request = { socket: new Socket(), headers: { authorization: 'Bearer chat' } };
  const ask = (action: 'read' | 'list' | 'create', path: string) =>
    authorize({ action, path, request: request as IncomingMessage });
  t.ok(await ask('read', 'chats/1'));
  t.ok(await ask('list', 'chats/'));
  t.notOk(await ask('list', 'c'), 'nor see their names');
  t.notOk(await ask('read', 'secrets'));
  t.notOk(await ask('create', 'chats/2'), 'nor write without the right');
});

t.test('a name inside of another name is none', async (t) => {
  t.same(urisIn('DNS:a, URI:loglog://prod/node/n1, IP Address:127.0.0.1'), [
    'loglog://prod/node/n1',
  ]);
  t.same(urisIn('DNS:"a, URI:loglog://prod/node/n1, b", DNS:c'), []);
});

t.test('a mistake in the access file changes nothing, until it is corrected', async (t) => {
  const file = join(await temporaryDirectory(t), 'access.json');
  const write = (right: Right, more = {}) => {
    const app = { rights: [right], tokens: [hashOf('app')] };
    return writeFile(file, JSON.stringify({ clients: { app }, ...more }));
  };
  await write('append');
  const clock = new VirtualClock();
  const access = await Access.open({
    file,
    nodeUris: '',
    asksForCertificate: false,
    clock,
    logger: quiet,
  });
  const principal = await access.identify({ socket: new Socket(), authorization: 'Bearer app' });
  t.ok(principal.demand('append', 'append'));
  await write('read', { jwt: jwtRules('/no/such/file') });
  clock.advance(1000);
  t.ok(principal.demand('append', 'append'));
  await write('read');
  clock.advance(1000);
  t.throws(() => principal.demand('append', 'append'), { code: 'PERMISSION_DENIED' });
  t.ok(principal.demand('read', 'read'));
});
