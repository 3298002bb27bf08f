/** Live readers keep a stream with a TTL alive. */
import { once } from 'node:events';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { callerOf, serveStreams } from './streams-server.js';

t.test('a stream outlives its TTL while it has a reader, and expires afterwards', async (t) => {
  const call = callerOf((await serveStreams(t, 1, { longPollMs: 7000 })).url);
  const status = async (path: string) => (await call('HEAD', path)).status;
  await call('PUT', 'sse', { 'stream-ttl': '3' });
  const events = await call('GET', 'sse?offset=-1&live=sse');
  await call('PUT', 'poll', { 'stream-ttl': '3' });
  t.equal((await call('GET', 'poll?offset=-1&live=long-poll')).status, 204);
  t.same(await Promise.all(['poll', 'sse'].map(status)), [200, 200]);
  await events.body?.cancel();
  for (const path of ['poll', 'sse'])
    await until(`${path} expires`, async () => (await status(path)) === 404);
});

t.test('a reader that leaves during authorization does not keep the stream alive', async (t) => {
  const { url } = await serveStreams(t, 1, {
    async authorize({ request }) {
      if (request.url?.includes('sse') === true) await once(request.socket.destroy(), 'close');
      return true;
    },
  });
  const call = callerOf(url);
  await call('PUT', 'left', { 'stream-ttl': '2' });
  await t.rejects(call('GET', 'left?offset=-1&live=sse'));
  await t.resolves(
    until('expiry', async () => (await call('HEAD', 'left')).status === 404, 30_000),
  );
});
