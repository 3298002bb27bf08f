/** Failed writes, and a damaged stream. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { range, TestClient } from './clients.js';
import { path, Servers } from './servers.js';

t.test('retries neither repeat nor reorder broadcasts', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  const client = await TestClient.connect(t, b);
  for (const value of range(60)) {
    if (value % 20 === 0) a.link.lostReplies = 2;
    a.link.isWriting = value % 30 < 20 || value === 59;
    a.io.emit('e', value);
    await sleep(1);
  }
  a.io.emit('end');
  await client.received('end');
  t.same(client.values('e'), range(60));
});

t.test('the adapter survives foreign data in its stream, and its deletion', async (t) => {
  const servers = await Servers.open(t);
  const { streams } = servers.loglog;
  const [a, b] = await servers.pair();
  const client = await TestClient.connect(t, b);
  await streams.append(path, 'foreign');
  a.io.emit('e', 1);
  await client.received('e');
  t.match(servers.warnings, [/could not be handled: .*format 102/]);
  await streams.delete(path);
  await client.disconnected();
  await client.reconnect(b);
  await until('the others', async () => (await a.io.fetchSockets()).length === 1);
  a.io.emit('e', 2);
  await client.received('e', 2);
});
