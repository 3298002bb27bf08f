/** Loops that emit faster than the stream stores, on a healthy cluster and during an outage. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { atQuickSize } from '../../support/sizes.js';
import { until } from '../../support/embedded-cluster.js';
import { range, TestClient } from './clients.js';
import { greeted, path, recovering, Servers, settled, socketOf } from './servers.js';

const roomCount = 120_000;

const bursts = [
  { name: 'small events', bytes: 20, options: {} },
  { name: 'recoverable events', bytes: 20, options: recovering, skip: atQuickSize },
  { name: 'volatile events', bytes: 20, options: {}, isVolatile: true, skip: atQuickSize },
  { name: 'more than the stream retains', bytes: 1000, options: {}, skip: atQuickSize },
];

for (const { name, bytes, options, isVolatile, skip = false } of bursts) {
  t.test(`one loop reaches 120,000 rooms: ${name}`, { skip }, async (t) => {
    const servers = await Servers.open(t);
    const [a, b] = await servers.pair(options);
    const client = await TestClient.connect(t, b);
    const sample = range(roomCount).filter((user) => user % 100 === 99);
    const socket = socketOf(b, client);
    await socket.join(sample.map((user) => `user:${user}`));
    // The transport may discard a volatile event, so the server's side counts.
    const sent: unknown[] = [];
    socket.onAnyOutgoing((_, user) => sent.push(user));
    const sender = isVolatile ? a.io.volatile : a.io;
    const text = 'x'.repeat(bytes);
    for (const user of range(roomCount)) sender.to(`user:${user}`).emit('e', user, text);
    t.same(servers.warnings, []);
    await a.io.timeout(120_000).fetchSockets();
    t.same(sent, sample);
    if (!isVolatile) await client.received('e', sent.length);
    t.same(servers.warnings, []);
  });
}

t.test('volatile events are dropped in an outage, but not in a long loop', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  const sent: unknown[] = [];
  socketOf(b, await TestClient.connect(t, b)).onAnyOutgoing((_, value) => sent.push(value));
  const stallMs = 5100;
  const emitBehindFiller = async (value: string, stall: () => unknown): Promise<void> => {
    a.link.isWriting = false;
    for (const _ of range(3)) a.io.to('empty').emit('fill', Buffer.alloc(6e6));
    await new Promise(setImmediate);
    await stall();
    a.io.volatile.emit('e', value);
    a.link.isWriting = true;
    await a.io.timeout(120_000).fetchSockets();
  };
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stallMs);
  await emitBehindFiller('loop', block);
  await emitBehindFiller('outage', () => sleep(stallMs));
  t.same(sent, ['loop']);
});

t.test('an instance that is still delivering a burst is not evicted', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  await TestClient.connect(t, b);
  b.link.readDelayMs = 200;
  for (const _ of range(25)) a.io.to('empty').emit('e', Buffer.alloc(600_000));
  t.equal((await a.io.timeout(120_000).fetchSockets()).length, 1);
  t.same(servers.warnings, []);
});

t.test('closing waits for a long queue while it is being stored', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  const client = await TestClient.connect(t, b);
  a.link.appendDelayMs = 150;
  for (const value of range(12)) a.io.emit('e', value, Buffer.alloc(600_000));
  await a.io.close();
  a.link.isWriting = false;
  await settled(b);
  await until('the events', () => client.values('e').length === 12, 20_000);
  t.same(client.values('e'), range(12));
});

t.test('a full queue serves local clients, and the others are reconnected', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair(recovering);
  const [near, far, away] = [await greeted(t, a), await greeted(t, b), await greeted(t, b)];
  await away.drop();
  await settled(b);
  a.link.isWriting = false;
  const filler = Buffer.alloc(8e6);
  for (const _ of range(33)) a.io.to('empty').emit('fill', filler);
  t.same(servers.warnings, []);
  a.io.emit('e', filler);
  await near.received('e');
  t.match(servers.warnings, [/not sent: .*waiting to be stored/]);
  a.link.isWriting = true;
  // Storing the queue takes much CPU time, so the wait restarts whenever the stream grows.
  const tail = async () => (await servers.loglog.streams.inspect(path))?.nextOffset;
  while (far.socket.connected) {
    const before = await tail();
    await until('the queue', async () => !far.socket.connected || (await tail()) !== before);
  }
  t.ok(servers.warnings.some((warning) => /were missed.*send queue/.test(warning)));
  t.equal(await far.reconnect(b), false);
  t.equal(await away.reconnect(b), false);
  t.equal(near.socket.connected, true);
});
