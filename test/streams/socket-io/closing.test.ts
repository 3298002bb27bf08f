/** Closing the server and the streams, in either order. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import { TestClient } from './clients.js';
import { path, recovering, Servers, socketOf } from './servers.js';

t.test('closing the server sends what its disconnect handlers emit', async (t) => {
  const servers = await Servers.open(t);
  const [a, b] = await servers.pair();
  const [near, far] = [await TestClient.connect(t, a), await TestClient.connect(t, b)];
  let fetched: Promise<unknown> | undefined;
  socketOf(a, near).on('disconnect', () => {
    a.io.emit('left');
    fetched = a.io.fetchSockets();
  });
  await a.io.close();
  await far.received('left');
  t.same(await fetched, []);
  t.same(servers.warnings, []);
});

t.test('what is emitted between a signal and closing is stored', async (t) => {
  const servers = await Servers.open(t);
  const { streams } = servers.loglog;
  const { io } = await servers.start();
  streams[internal].endLiveReaders();
  await streams[internal].finishJobs({});
  const before = await streams.inspect(path);
  t.same(before?.consumers, []);
  io.emit('last');
  await streams[internal].drain(1000);
  t.not((await streams.inspect(path))?.nextOffset, before?.nextOffset);
  t.same(servers.warnings, []);
});

t.test('between a signal and closing, a server still receives', async (t) => {
  const servers = await Servers.open(t);
  const { streams } = servers.loglog;
  const { io } = await servers.start();
  await streams.create('large', { content: Buffer.alloc(2 ** 20) });
  await streams.append('large', Buffer.alloc(2 ** 20));
  streams[internal].endLiveReaders();
  await streams[internal].finishJobs({});
  t.same(await io.to('empty').timeout(10_000).emitWithAck('confirm'), []);
  let bytes = 0;
  for await (const { data } of streams.read('large')) bytes += data.length;
  t.equal(bytes, 2 ** 21, 'and a read that is not live completes');
  t.same(servers.warnings, []);
});

t.test('after the streams are closed, the server continues alone', async (t) => {
  const servers = await Servers.open(t);
  const server = await servers.start(recovering);
  const client = await TestClient.connect(t, server);
  await servers.loglog.close();
  t.same(servers.warnings, []);
  server.io.emit('e');
  await client.received('e');
  t.equal((await server.io.fetchSockets()).length, 1);
  await t.rejects(server.io.serverSideEmitWithAck('e'), { code: 'CLOSED' });
  await client.drop();
  t.equal(await client.reconnect(server), false);
  await server.io.close();
  t.match(servers.warnings, [/not sent: the streams are closed/]);
});
