/** Values that JSON lacks, on each way between two servers. */
import t from 'tap';
import { TestClient } from './clients.js';
import { dropFrom, greeted, recovering, Servers, socketOf } from './servers.js';

const value = {
  since: new Date(1234),
  scores: [NaN, Infinity, -Infinity],
  text: new Date(5).toJSON(),
};

t.test('socket.data keeps its types after recovery', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair(recovering);
  const client = await greeted(t, a);
  socketOf(a, client).data = value;
  await dropFrom(a, client);
  t.equal(await client.reconnect(b), true);
  t.strictSame(socketOf(b, client).data, value);
});

t.test('fetchSockets and serverSideEmit keep the types', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  socketOf(b, await TestClient.connect(t, b)).data = value;
  t.strictSame((await a.io.fetchSockets())[0]?.data, value);
  b.io.on('echo', (given: unknown, ack: (reply: unknown) => void) => ack(given));
  t.strictSame(await a.io.serverSideEmitWithAck('echo', value), [value]);
});

t.test('a broadcast keeps the types up to the parser of the other server', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  const client = await TestClient.connect(t, b);
  const outgoing: unknown[] = [];
  socketOf(b, client).onAnyOutgoing((_, given) => outgoing.push(given));
  a.io.emit('e', value);
  await client.received('e');
  t.strictSame(outgoing, [value]);
  t.strictSame(client.values('e'), [JSON.parse(JSON.stringify(value))]);
});

t.test('an acknowledgement without a value is undefined on every server', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  for (const server of [a, b])
    (await TestClient.connect(t, server)).socket.on('ask', (ack: () => void) => ack());
  b.io.on('ask', (ack: () => void) => ack());
  t.strictSame(await a.io.timeout(30_000).emitWithAck('ask'), [undefined, undefined]);
  t.strictSame(await a.io.serverSideEmitWithAck('ask'), [undefined]);
});

t.test('fetchSockets returns sockets whose data exceeds one message together', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  for (const fill of [1, 2, 3])
    socketOf(b, await TestClient.connect(t, b)).data = Buffer.alloc(3 * 2 ** 20, fill);
  const sockets = await a.io.timeout(60_000).fetchSockets();
  t.same(
    sockets.map(({ data }) => (data as Buffer).at(-1)),
    [1, 2, 3],
  );
  t.same(servers.warnings, []);
});
