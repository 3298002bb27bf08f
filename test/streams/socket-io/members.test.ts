/** Instances that are idle, silent or gone. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { TestClient } from './clients.js';
import { path, recovering, Servers, settled } from './servers.js';
import { machineLog } from '../../support/machine-log.js';

t.test('an idle cluster writes nothing, and its members outlast their messages', async (t) => {
  const servers = await Servers.open(t);
  const { streams, client } = servers.loglog;
  const [a, b] = await servers.pair(recovering);
  await TestClient.connect(t, b);
  await settled(b);
  // Any periodic message would prevent this. A late message of the connection, or a digest record, only delays it.
  await until('silence for longer than every interval of the adapter', async () => {
    const { end } = await machineLog(client).end();
    await sleep(1200);
    return (await machineLog(client).end()).end === end;
  });
  const info = await streams.inspect(path);
  t.has(info, { maxBytes: 64 * 2 ** 20, maxAgeSeconds: 3600 });
  await streams.trim(path, info?.nextOffset ?? '');
  const late = await servers.start();
  t.equal(await late.io.sockets.adapter.serverCount(), 3);
  t.equal((await late.io.fetchSockets()).length, 1);
  await b.io.close();
  await until('its farewell', async () => (await a.io.sockets.adapter.serverCount()) === 2);
  t.equal((await streams.inspect(path))?.consumers.length, 2);
  t.same(servers.warnings, []);
});

t.test('requests continue without a silent instance, until it returns', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  await TestClient.connect(t, b);
  b.link.isReading = false;
  await t.rejects(a.io.timeout(50).fetchSockets(), { code: 'DEADLINE' });
  const patient = a.io.timeout(60_000);
  t.same(await Promise.all([patient.fetchSockets(), patient.emitWithAck('e')]), [[], []]);
  t.equal(await a.io.sockets.adapter.serverCount(), 1);
  t.match(servers.warnings, [/does not respond/]);
  b.link.isReading = true;
  await until('its return', async () => (await a.io.fetchSockets()).length === 1);
  t.equal((await servers.loglog.streams.inspect(path))?.consumers.length, 2);
});

t.test('a broadcast fails if an instance stops before its clients acknowledge', async (t) => {
  const [a, b] = await (await Servers.open(t)).pair();
  const client = await TestClient.connect(t, b);
  const rejected = t.rejects(a.io.timeout(500).emitWithAck('e'), /timed out/);
  await client.received('e');
  await b.io.close();
  await rejected;
});
