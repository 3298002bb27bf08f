/** Short-lived processes that emit and exit without closing, until their registrations fill the stream's limit. */
import t from 'tap';
import { createAdapter } from '../../../streams/socket-io/index.js';
import { consumersMax } from '../../../streams/state/consumers.js';
import { until } from '../../support/embedded-cluster.js';
import { range, TestClient } from './clients.js';
import { encodeAppend, encodeFrame } from '../../../streams/socket-io/encoding.js';
import { path, Servers } from './servers.js';

/** Stores what each emitter leaves: its registration, and messages from a producer of its own. */
async function leaveBehind({ loglog: { streams } }: Servers, count: number): Promise<void> {
  const leave = async (index: number): Promise<void> => {
    const from = index.toString(16).padStart(16, '0');
    await streams.consumer(path, from).save('now');
    const frames = [encodeFrame({ from, seq: 1, type: 'hello' })];
    // Some exit while they close, before their registration is removed.
    if (index % 10 === 0) frames.push(encodeFrame({ from, seq: 2, type: 'gone', instance: from }));
    await streams.append(path, encodeAppend(frames), {
      producer: { id: from, epoch: 0, sequence: 0 },
    });
  };
  await Promise.all(range(count).map(leave));
}

t.test('new instances evict the dead ones, and keep the live one', async (t) => {
  const servers = await Servers.open(t);
  const { streams } = servers.loglog;
  const live = await servers.start();
  const client = await TestClient.connect(t, live);
  await leaveBehind(servers, consumersMax - 1);
  const [a, b] = await Promise.all([servers.start(), servers.start()]);
  await until('the evictions', async () => (await streams.inspect(path))?.consumers.length === 3);
  for (const { io } of [live, a, b]) {
    await until('the members', async () => (await io.sockets.adapter.serverCount()) === 3);
    t.equal((await io.timeout(60_000).fetchSockets()).length, 1);
    io.emit('e');
  }
  await client.received('e', 3);
  t.ok(servers.warnings.length < 10, 'evictions are logged together');
});

t.test('if the registrations cannot be removed, the error says so', async (t) => {
  const servers = await Servers.open(t);
  const { link } = await servers.start();
  await leaveBehind(servers, consumersMax - 1);
  const { streams } = servers.loglog;
  link.streams.consumer = (...args) => ({
    ...streams.consumer(...args),
    remove: () => Promise.reject(new Error('denied')),
  });
  await t.rejects(createAdapter(link), {
    code: 'STREAM_CONFLICT',
    message: /1000 Socket.IO instances/,
  });
});
