/** A session is not recovered unless the client can get everything that it missed. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { range } from './clients.js';
import { dropFrom, greeted, path, recovering, Servers, settled, socketOf } from './servers.js';

t.test('recovery is refused where it would be wrong', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair(recovering);
  await t.test('after the server has disconnected the client', async (t) => {
    const client = await greeted(t, a);
    socketOf(a, client).disconnect();
    await client.disconnected();
    t.equal(await client.reconnect(b), false);
  });
  await t.test('with an invalid offset', async (t) => {
    for (const offset of [
      '',
      'text',
      `${'9'.repeat(16)}_${'0'.repeat(16)}.~:${'a'.repeat(16)}:1:1`,
    ]) {
      const client = await greeted(t, a);
      await dropFrom(a, client);
      Reflect.set(client.socket, '_lastOffset', offset);
      t.equal(await client.reconnect(b), false);
    }
  });
  await t.test('if the data could not be stored', async (t) => {
    const client = await greeted(t, a);
    socketOf(a, client).data = { id: 1n };
    await dropFrom(a, client);
    t.equal(await client.reconnect(b), false);
    t.match(servers.warnings, [/not sent: .*BigInt/]);
  });
  await t.test('after maxDisconnectionDuration', async (t) => {
    const brief = await servers.start({ connectionStateRecovery: { maxDisconnectionDuration: 1 } });
    const client = await greeted(t, brief);
    await dropFrom(brief, client);
    await sleep(5);
    t.equal(await client.reconnect(b), false);
  });
});

t.test('recovery is refused beyond the limit of the history', async (t) => {
  const server = await (await Servers.open(t)).start(recovering);
  const client = await greeted(t, server);
  await dropFrom(server, client);
  for (const _ of range(5)) {
    server.io.emit('e', Buffer.alloc(7 * 2 ** 20));
    await settled(server);
  }
  t.equal(await client.reconnect(server), false);
});

t.test('a server that has missed messages disconnects its clients and says so', async (t) => {
  const servers = await Servers.open(t);
  const { streams } = servers.loglog;
  const [a, b] = await servers.pair(recovering);
  const [stays, moves] = [await greeted(t, b), await greeted(t, b)];
  await settled(b);
  b.link.isReading = false;
  const tail = async (): Promise<string> => (await streams.inspect(path))?.nextOffset ?? '';
  for (const value of range(3)) {
    const before = await tail();
    a.io.emit('e', value);
    await until('the append', async () => (await tail()) > before);
  }
  await streams.trim(path, await tail());
  b.link.isReading = true;
  await Promise.all([stays.disconnected(), moves.disconnected()]);
  t.match(servers.warnings, [/messages were missed/]);
  t.equal(await stays.reconnect(b), false);
  t.equal(await moves.reconnect(a), true, 'the other server has everything');
  a.io.emit('e', 3);
  await Promise.all([
    until('the next', () => stays.values('e').includes(3)),
    moves.received('e', 4),
  ]);
  t.same(moves.values('e'), range(4));
});
