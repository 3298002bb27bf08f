/** Permissions per named log. The service has the logs `audit` and `shop-orders`. */
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import type { LogChange } from '../../../proto/logs.js';
import type { NodeApi, UnaryApi } from '../../../proto/methods.js';
import { forwardUnary } from '../../../proto/methods.js';
import { parseAccessRules } from '../../../server/access/access-file.js';
import { Access } from '../../../server/access/access.js';
import { authorizeWith } from '../../../server/access/stream-access.js';
import { until } from '../api/grpc-fixture.js';
import { RecordingService } from '../api/recording-service.js';
import { audience, calls, hashOf, issuer, startGuarded } from './access-fixture.js';

const { signal } = new AbortController();
const denied = 'PERMISSION_DENIED';
const rights = ['read', 'append'];
const dataCalls = [
  'append',
  'write',
  'stage',
  'read',
  'tail',
  'readBase',
  'holdCursor',
  'readCursors',
  'saveCursor',
  'relay',
] as const;

const clients = {
  plain: { rights },
  shop: { rights, logs: ['shop-*'] },
  both: { rights, logs: ['_default', 'shop-*'] },
  all: { rights, logs: ['*'] },
  exact: { rights, logs: ['shop$', 'audit$'] },
  nothing: { rights, logs: [] },
  reader: { rights: ['read'], logs: ['*'] },
  operator: { rights: ['admin'] },
  monitor: { rights: ['observe'] },
  shopAdmin: { rights: ['admin'], logs: ['shop-*'] },
};
const server = await startGuarded(t, (keys) => ({
  clients: Object.fromEntries(
    Object.entries(clients).map(([name, rules]) => [name, { ...rules, tokens: [hashOf(name)] }]),
  ),
  jwt: { keys, issuer, audience },
}));
const nodeTls = await server.authority.nodes('n1');
const connectAs = (token: string): NodeApi => server.connect({ tls: { ca: nodeTls.ca }, token });

/** Directs every call to a named log. */
function on(log: string, service: NodeApi): NodeApi {
  const clusterId = `id of ${log}`;
  const unary: UnaryApi = service;
  return {
    ...forwardUnary((name, request, aborted) => unary[name]({ ...request, clusterId }, aborted)),
    write: (hello, handlers) => service.write({ ...hello, clusterId }, handlers),
    stage: (hello, handlers) => service.stage({ ...hello, clusterId }, handlers),
    tail: (request, handlers) => service.tail({ ...request, clusterId }, handlers),
  };
}

/** The distinct results of the calls that need `read` or `append`. */
async function resultOf(service: NodeApi): Promise<string> {
  return [...new Set(await Promise.all(dataCalls.map((name) => calls[name](service))))].join();
}

/** On the default log, `shop-orders` and `audit`. */
function results(service: NodeApi): Promise<string[]> {
  return Promise.all([service, on('shop-orders', service), on('audit', service)].map(resultOf));
}

t.test('read and append apply to the listed logs, or else to the default log', async (t) => {
  t.same(await results(connectAs('plain')), ['ok', denied, denied]);
  t.same(await results(connectAs('shop')), [denied, 'ok', denied]);
  t.same(await results(connectAs('both')), ['ok', 'ok', denied]);
  t.same(await results(connectAs('all')), ['ok', 'ok', 'ok']);
  t.same(await results(connectAs('nothing')), [denied, denied, denied]);
  t.same(await results(server.connect({ tls: nodeTls })), ['ok', 'ok', 'ok'], 'a node');
  t.equal(await resultOf(on('unknown', connectAs('shop'))), 'WRONG_CLUSTER');
  const write = { service: 's', appends: true, payload: Buffer.alloc(1) };
  await t.rejects(on('audit', connectAs('reader')).relay(write, signal), { code: denied });
  await t.resolves(on('audit', connectAs('all')).relay(write, signal));
});

t.test('a JSON web token lists its logs in the scope', async (t) => {
  const scoped = async (scope: string, subject = 'x'): Promise<string[]> =>
    results(connectAs(await server.issuer.sign(subject, { scope: `read append ${scope}` })));
  t.same(await scoped('loglog:logs:shop-*'), [denied, 'ok', denied]);
  t.same(
    await scoped('loglog:logs:shop loglog:logs:aud'),
    [denied, denied, denied],
    'names are exact',
  );
  t.same(await scoped('loglog:logs:shop-', 'shop'), [denied, 'ok', denied], 'an unused scope');
  const token = await server.issuer.sign('x', { scope: 'read loglog:logs:shop-' });
  await t.rejects(connectAs(token).listLogs({ linearizable: false }, signal), {
    code: 'UNAUTHENTICATED',
    message: /write 'loglog:logs:shop-\*'/,
  });
  t.same(await scoped('loglog:logs:_default loglog:logs:audit'), ['ok', denied, 'ok']);
  t.same(await scoped('loglog:logs:'), [denied, denied, denied], 'an empty prefix');
  t.same(await scoped('logs:audit'), ['ok', denied, denied], 'a scope of another service');
  t.same(await scoped('loglog:logs:*', 'shop'), [denied, 'ok', denied], 'the file has precedence');
});

t.test('a client sees only the logs that it has a permission for', async (t) => {
  const listed = async (client: string): Promise<string[]> => {
    const list = await connectAs(client).listLogs({ linearizable: false }, signal);
    return [...list.logs, ...list.unregistered].map(({ name }) => name);
  };
  t.same(await listed('plain'), []);
  t.same(await listed('shop'), ['shop-orders']);
  t.same(await listed('monitor'), ['audit', 'shop-orders', 'restored']);
  const shop = connectAs('shop');
  for (const call of [calls.status, calls.end]) {
    t.same(await Promise.all([shop, on('shop-orders', shop), on('audit', shop)].map(call)), [
      'ok',
      'ok',
      denied,
    ]);
  }
});

t.test('admin applies to the listed logs, or else to the whole cluster', async (t) => {
  t.equal(await calls.trim(on('audit', connectAs('operator'))), 'ok');
  const admin = connectAs('shopAdmin');
  t.equal(await calls.trim(on('shop-orders', admin)), 'ok');
  t.equal(await calls.trim(on('audit', admin)), denied);
  t.equal(await calls.changeMembers(admin), denied);
  const change = (wanted: LogChange, by = admin): Promise<unknown> =>
    by.changeLogs({ change: wanted }, signal);
  await t.resolves(change({ type: 'create', name: 'shop-carts' }));
  await t.resolves(change({ type: 'delete', key: 'key of shop-orders' }));
  await t.rejects(change({ type: 'create', name: 'carts' }), { code: denied });
  await t.rejects(change({ type: 'delete', key: 'key of audit' }), { code: 'UNKNOWN_LOG' });
  await t.rejects(change({ type: 'adopt', key: 'key of restored' }), { code: 'UNKNOWN_LOG' });
  await t.rejects(change({ type: 'create', name: 'shop-x' }, connectAs('shop')), { code: denied });
});

t.test('streams over HTTP require the default log', async (t) => {
  const options = { nodeUris: '', asksForCertificate: false, clock: systemClock, logger: quiet };
  const access = await Access.open({ file: server.accessFile, ...options });
  t.teardown(() => access.close());
  const mayRead = (token: string): Promise<boolean> => {
    const request = { socket: new Socket(), headers: { authorization: `Bearer ${token}` } };
    return authorizeWith(access)({
      action: 'read',
      path: 'a',
      request: request as IncomingMessage,
    });
  };
  t.same(await Promise.all(['plain', 'both', 'shop'].map(mayRead)), [true, true, false]);
});

t.test('removing a prefix ends the streams and waiting reads on that log', async (t) => {
  const service = new RecordingService();
  const rules = (prefix: string): object => ({ clients: { app: { rights, logs: [prefix] } } });
  const own = await startGuarded(t, () => rules('audit'), { service });
  const app = on('audit', own.connect({ tls: await own.authority.client('app') }));
  const streams = Promise.all([calls.write(app), calls.tail(app)]);
  service.gate = streams.then(() => undefined);
  const reads = Promise.all([calls.read(app), calls.relay(app)]);
  await until(() => service.writes.length + service.tails.length + service.requests.length === 4);
  await writeFile(own.accessFile, JSON.stringify(rules('shop-orders')));
  t.same([...(await streams), ...(await reads)], [denied, denied, denied, denied]);
});

t.test('the access file rejects names that cannot match', async (t) => {
  const parse = (more: object): unknown =>
    parseAccessRules({ clients: { a: { rights, ...more } } });
  for (const prefix of ['', '$', 'a$$', 'a*b', '**', 'Shop', '_', 'a b', null, ['a']]) {
    t.throws(() => parse({ logs: [prefix] }), /clients\.a\.logs has .* use a name/);
  }
  for (const path of ['', null]) t.throws(() => parse({ streams: [path] }), /matches no stream/);
  for (const list of ['logs', 'streams'])
    t.throws(() => parse({ [list]: ['shop-'] }), {
      code: 'CONFIG_INVALID',
      message: /write 'shop-\*'/,
    });
  t.throws(() => parse({ logs: null }), /must be a list/);
  t.throws(() => parse({ logs: ['a'], streams: ['a'] }), /both streams and logs/);
});

t.test('an entry that ends in $ grants one log', async (t) => {
  t.same(await results(connectAs('exact')), [denied, denied, 'ok']);
  const scope = 'read append loglog:logs:shop$ loglog:logs:audit$';
  t.same(await results(connectAs(await server.issuer.sign('x', { scope }))), [
    denied,
    denied,
    'ok',
  ]);
});

t.test('a name is exact, and the log line of a denial says so', async (t) => {
  const scopes = {
    exact: { logs: ['tenant-1'] },
    prefix: { logs: ['tenant-*'] },
    user: { streams: ['users/1', 'chats/', 'jobs/a*'] },
  };
  const file = `${server.accessFile}.prefixes`;
  const entries = Object.entries(scopes).map(
    ([name, scope]) => [name, { rights, ...scope, tokens: [hashOf(name)] }] as const,
  );
  await writeFile(file, JSON.stringify({ clients: Object.fromEntries(entries) }));
  const reasons: unknown[] = [];
  const warn = ({ reason }: { readonly reason?: string }) => void reasons.push(reason);
  const logger = { ...quiet, warn };
  const access = await Access.open({
    file,
    nodeUris: '',
    asksForCertificate: false,
    clock: systemClock,
    logger,
  });
  t.teardown(() => access.close());
  const as = async (name: string) =>
    access.identify({ socket: new Socket(), authorization: `Bearer ${name}` });
  const [exact, prefix] = [await as('exact'), await as('prefix')];
  exact.demand('read', 'read', 'tenant-1');
  prefix.demand('read', 'read', 'tenant-12');
  t.throws(() => exact.demand('read', 'read', 'tenant-12'), { code: denied });
  t.throws(() => prefix.demand('read', 'read', 'tenant'), { code: denied });
  const request = { socket: new Socket(), headers: { authorization: 'Bearer user' } };
  const may = (action: 'read' | 'list', path: string) =>
    authorizeWith(access)({ action, path, request: request as IncomingMessage });
  for (const path of ['users/1', 'users/1/a', 'users/%31/a', 'chats/a', 'jobs/a', 'jobs/ab'])
    t.ok(await may('read', path), path);
  for (const path of ['users/10', 'users/1-a', 'users/1%2Fa', 'chats', 'jobs/b'])
    t.notOk(await may('read', path), path);
  for (const path of ['users/1/', 'chats/', 'jobs/a']) t.ok(await may('list', path), path);
  t.notOk(await may('list', 'users/1'), 'the listing would include users/10');
  t.equal(reasons.length, 8);
  for (const reason of reasons) t.match(reason, 'names are exact, and a prefix ends in *');
});
