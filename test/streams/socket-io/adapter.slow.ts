/** The operations of Socket.IO across servers. */
import t from 'tap';
import { createAdapter } from '../../../streams/socket-io/index.js';
import { until } from '../../support/embedded-cluster.js';
import { range, TestClient } from './clients.js';
import { recovering, Servers, settled, socketOf } from './servers.js';

t.test('broadcasts respect rooms, exceptions, flags, namespaces and names', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  const foreign = await servers.start({}, 'other');
  for (const { io } of [a, b]) io.of('/admin');
  const near = await TestClient.connect(t, a);
  const far = await TestClient.connect(t, b);
  const admin = await TestClient.connect(t, b, '/admin');
  const other = await TestClient.connect(t, foreign);
  await socketOf(b, far).join(['red', 'blue']);
  a.io.emit('e', 'all');
  a.io.to(['red', 'blue']).emit('e', 'rooms');
  a.io.except('red').emit('e', 'except');
  a.io.local.emit('e', 'local');
  socketOf(a, near).broadcast.emit('e', 'others');
  a.io.of('/admin').emit('e', 'admin');
  a.io.emit('end');
  await Promise.all([near.received('end'), far.received('end'), admin.received('e')]);
  t.same(near.values('e'), ['all', 'except', 'local']);
  t.same(far.values('e'), ['all', 'rooms', 'others']);
  t.same(admin.events, [['e', 'admin']]);
  a.io.volatile.emit('volatile');
  await far.received('volatile');
  foreign.io.emit('own');
  await other.received('own');
  t.same(other.events, [['own']]);
  t.same(servers.warnings, []);
});

t.test('binary data arrives as it was at the call', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  const client = await TestClient.connect(t, b);
  const bytes = Uint8Array.of(1, 2);
  const large = Buffer.alloc(3 * 2 ** 20, 5);
  a.io.emit('e', { nested: [bytes], text: '\u00000,1' }, large);
  bytes.fill(0);
  await client.received('e');
  t.strictSame(client.values('e'), [{ nested: [Buffer.of(1, 2)], text: '\u00000,1' }]);
  t.equal(large.equals(client.events[0]?.[2] as Buffer), true);
});

t.test('a broadcast collects the acknowledgements of all servers', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  await servers.start();
  const clients = await Promise.all([a, b, b].map((server) => TestClient.connect(t, server)));
  for (const [i, { socket }] of clients.entries())
    socket.on('ask', (ack: (value: unknown) => void) => ack(Buffer.of(i)));
  const all = a.io.timeout(30_000);
  const sorted = async (acks: Promise<Buffer[]>): Promise<number[]> =>
    [...Buffer.concat(await acks)].sort((x, y) => x - y);
  t.same(await sorted(all.emitWithAck('ask')), [0, 1, 2]);
  t.same(await sorted(all.local.emitWithAck('ask')), [0]);
  t.same(await all.to('empty').emitWithAck('ask'), []);
  const [remote] = await a.io.in(clients[2]?.id ?? '').fetchSockets();
  t.same(await remote?.timeout(30_000).emitWithAck('ask'), Buffer.of(2));

  await t.rejects(a.io.timeout(100).emitWithAck('ignored'), /timed out/);
  await clients[2]?.received('ignored');
  await until('the callbacks to be released', () =>
    [...b.io.sockets.sockets.values()].every((socket) => Reflect.get(socket, 'acks').size === 0),
  );
});

t.test('sockets on other servers are fetched, moved and disconnected in order', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  const near = await TestClient.connect(t, a);
  const far = await TestClient.connect(t, b);
  const socket = socketOf(b, far);
  socket.data = { key: Buffer.of(1) };
  Object.assign(socket.handshake, { sessionStore: socket });
  a.io.socketsJoin(['red', 'blue']);
  a.io.in(far.id).socketsLeave('blue');
  a.io.local.socketsJoin('local');
  const [first, second] = await a.io.in('red').fetchSockets();
  t.equal(first, socketOf(a, near));
  t.same(
    [second?.id, second?.rooms, second?.data],
    [far.id, new Set([far.id, 'red']), socket.data],
  );
  t.equal(second?.handshake.address, '127.0.0.1');
  t.equal((await a.io.except('blue').fetchSockets()).length, 1);
  t.equal((await a.io.local.fetchSockets()).length, 1);
  a.io.emit('bye');
  a.io.disconnectSockets(true);
  await Promise.all([near.disconnected(), far.disconnected()]);
  t.same([near.events, far.events], [[['bye']], [['bye']]]);
});

t.test('fetchSockets returns more sockets than fit into one reply', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  await Promise.all(range(101).map(() => TestClient.connect(t, b)));
  t.equal(new Set((await a.io.fetchSockets()).map(({ id }) => id)).size, 101);
});

t.test('with recovery, an event still precedes the disconnection', async (t) => {
  const server = await (await Servers.open(t)).start(recovering);
  const client = await TestClient.connect(t, server);
  const socket = socketOf(server, client);
  client.socket.on('ask', (ack: (value: number) => void) => ack(7));
  t.equal(await socket.emitWithAck('ask'), 7);
  socket.emit('bye', 1);
  socket.disconnect(true);
  await client.disconnected();
  t.same(client.values('bye'), [1]);
});

t.test('serverSideEmit reaches the other servers, and a listener may throw', async (t) => {
  const servers = await Servers.open(t);
  const a = await servers.start();
  t.same(await a.io.serverSideEmitWithAck('double', 1), []);
  const seen: unknown[] = [];
  for (const { io } of [a, ...(await servers.pair())]) {
    io.on('note', (value: unknown) => seen.push(value));
    io.on('double', (value: number, ack: (result: number) => void) => ack(2 * value));
    io.on('throw', () => JSON.parse('{'));
  }
  a.io.serverSideEmit('throw');
  a.io.serverSideEmit('note', Buffer.of(1));
  t.same(await a.io.serverSideEmitWithAck('double', 21), [42, 42]);
  t.same(seen, [Buffer.of(1), Buffer.of(1)]);
  t.match(servers.warnings, [/could not be handled: .*JSON/]);
});

t.test('a dynamic namespace may exist on some servers only, and come back', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair({ cleanupEmptyChildNamespaces: true });
  await servers.start();
  for (const { io } of [a, b]) io.of(/^\/team-\d+$/);
  const team = a.io.of('/team-1');
  t.same(await team.fetchSockets(), []);
  t.same(await team.serverSideEmitWithAck('anyone'), []);
  for (const round of range(2)) {
    const client = await TestClient.connect(t, b, '/team-1');
    client.socket.on('ask', (ack: (value: number) => void) => ack(round));
    t.same(await team.timeout(30_000).emitWithAck('ask'), [round]);
    client.socket.disconnect();
    await until('the cleanup', () => !b.io._nsps.has('/team-1'));
  }
});

t.test('an invalid packet is reported, reaches no client and blocks nothing', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  const near = await TestClient.connect(t, a);
  const far = await TestClient.connect(t, b);
  const circular: Record<string, unknown> = {};
  circular['self'] = circular;
  for (const value of [circular, 1n, Buffer.alloc(8 * 2 ** 20), 'valid']) a.io.emit('e', value);
  await Promise.all([near.received('e'), far.received('e')]);
  t.same([near.values('e'), far.values('e')], [['valid'], ['valid']]);
  t.match(servers.warnings, [/not sent: .*circular/, /not sent: .*limit is 8388608/]);
  await t.rejects(a.io.serverSideEmitWithAck('e', 1n), { code: 'INVALID_ARGUMENT' });
  await t.rejects(a.io.timeout(10).emitWithAck('e', circular), /timed out/);
  socketOf(b, far).data = circular;
  await t.rejects(a.io.fetchSockets(), /fetchSockets failed on instance .*circular/);
  await settled(a);
});

t.test('several servers can share the result of one call', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair({ adapter: await createAdapter(servers.loglog) });
  await until('the second server', async () => (await a.io.sockets.adapter.serverCount()) === 2);
  const client = await TestClient.connect(t, b);
  a.io.emit('e');
  await client.received('e');
  t.equal((await a.io.fetchSockets()).length, 1);
});

t.test('wrong arguments are rejected', async (t) => {
  const { loglog } = await Servers.open(t);
  await t.rejects(createAdapter(Promise.resolve(loglog) as never), /result of open/);
  await t.rejects(createAdapter(loglog, { name: 'a/b' }), /option name/);
  await loglog.close();
  await t.rejects(createAdapter(loglog), { code: 'CLOSED' });
});
