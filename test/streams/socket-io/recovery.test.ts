/** Connection state recovery across servers. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { range, TestClient } from './clients.js';
import { dropFrom, greeted, recovering, Servers, settled, socketOf } from './servers.js';

t.test('a session moves to a server that started later, with what it missed', async (t) => {
  const servers = await Servers.open(t);
  const a = await servers.start(recovering);
  const client = await greeted(t, a);
  const { id } = client;
  await socketOf(a, client).join('red');
  socketOf(a, client).data = { user: 7 };
  a.io.emit('e', 'before');
  a.io.local.emit('local', 'a string is not an offset');
  await client.received('local');
  await dropFrom(a, client);
  a.io.to('red').emit('e', Buffer.of(1));
  a.io.to(id).emit('e', 'direct');
  a.io.to('blue').emit('e', 'other room');
  a.io.except('red').emit('e', 'excluded');
  a.io.volatile.emit('e', 'volatile');
  a.io.of('/admin').emit('e', 'other namespace');
  await a.io.close();
  const b = await servers.start(recovering);
  t.equal(await client.reconnect(b), true);
  const socket = socketOf(b, client);
  t.same([socket.id, socket.rooms, socket.data], [id, new Set([id, 'red']), { user: 7 }]);
  await dropFrom(b, client);
  t.equal(await client.reconnect(b), true, 'a second recovery repeats nothing');
  b.io.emit('end');
  await client.received('end');
  t.same(client.values('e'), ['before', Buffer.of(1), 'direct']);
  t.same(servers.warnings, []);
});

t.test('a client that keeps moving gets every broadcast once, in order', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair(recovering);
  const client = await greeted(t, a);
  let count = 0;
  const timer = setInterval(() => {
    a.io.emit('a', count);
    b.io.emit('b', count++);
  }, 1);
  t.teardown(() => clearInterval(timer));
  for (const server of [b, b, a, b, a, a, b, a, b, a]) {
    await sleep(10);
    await client.drop();
    t.equal(await client.reconnect(server), true);
  }
  clearInterval(timer);
  await Promise.all([client.received('a', count), client.received('b', count)]);
  t.same([client.values('a'), client.values('b')], [range(count), range(count)]);
});

t.test('broadcasts during the middleware arrive, and a rejected client gets none', async (t) => {
  const options = { connectionStateRecovery: { skipMiddlewares: false } };
  const [a, b] = await (await Servers.open(t)).pair(options);
  const client = await greeted(t, a);
  await dropFrom(a, client);
  a.io.emit('e', 1);
  let isAllowed = false;
  b.io.use((_socket, next) => {
    if (!isAllowed) return next(new Error('denied'));
    a.io.emit('e', 2);
    void (async () => {
      await settled(a);
      next();
    })();
  });
  await t.rejects(client.reconnect(b), /denied/);
  t.same(Reflect.get(client.socket, 'receiveBuffer'), []);
  isAllowed = true;
  await until('the old connection', () => client.socket.io.engine.readyState === 'closed');
  t.equal(await client.reconnect(b), true);
  await client.received('e', 2);
  t.same(client.values('e'), [1, 2]);
});

t.test('a client may return before its server has noticed that it left', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair(recovering);
  for (const target of [a, b]) {
    const old = await greeted(t, a);
    const stale = socketOf(a, old);
    stale.data = { latest: true };
    const client = await TestClient.connect(t, target);
    await client.drop();
    for (const field of ['_pid', '_lastOffset'])
      Reflect.set(client.socket, field, Reflect.get(old.socket, field));
    t.equal(await client.reconnect(target), true);
    t.same([stale.connected, client.id], [false, stale.id]);
    t.same(socketOf(target, client).data, { latest: true });
    t.equal((await a.io.in(client.id).fetchSockets()).length, 1);
  }
});

t.test('a session leaves a server that is cut off, without duplicates later', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair(recovering);
  const client = await greeted(t, a);
  await socketOf(a, client).join('red');
  await settled(a);
  a.link.isWriting = false;
  a.io.to('red').emit('e', 1);
  await client.received('e');
  await client.drop();
  a.io.to('red').emit('e', 2);
  t.equal(await client.reconnect(b), true);
  a.link.isWriting = true;
  await client.received('e', 2);
  t.same(client.values('e'), [1, 2]);
  await dropFrom(b, client);
  t.equal(await client.reconnect(a), true, 'the late records have not replaced the session');
});

t.test('a connection may be quiet for longer than maxDisconnectionDuration', async (t) => {
  const options = { connectionStateRecovery: { maxDisconnectionDuration: 60_000 } };
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair(options);
  const client = await greeted(t, a);
  await dropFrom(a, client);
  // The last field of an offset is the time of its event.
  const offset = String(Reflect.get(client.socket, '_lastOffset'));
  Reflect.set(client.socket, '_lastOffset', offset.replace(/\d+$/, '0'));
  t.equal(await client.reconnect(b), true);
});

t.test('an offset of a lost history gets a new session', async (t) => {
  const server = await (await Servers.open(t)).start(recovering);
  const client = await greeted(t, server);
  await dropFrom(server, client);
  await settled(server);
  t.equal(await client.reconnect(server), true);
  server.io.emit('stored');
  await client.received('stored');
  await dropFrom(server, client);
  // After a revert to a copy, the stream has the same place with another check.
  const offset = String(Reflect.get(client.socket, '_lastOffset'));
  const lost = offset.replace(/_[\da-f]{12}\./, '_000000000000.');
  t.not(lost, offset);
  Reflect.set(client.socket, '_lastOffset', lost);
  t.equal(await client.reconnect(server), false);
});
