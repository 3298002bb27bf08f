/** Event streams whose rule changes or fails, or which are cut. */
import { once } from 'node:events';
import { connect, constants, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Permission } from '../../streams/http/http-context.js';
import { request, simulated, text } from './simulated-streams.js';
import { serveStreams } from './streams-server.js';

const longText = 'line\n'.repeat(400_000);

t.test(
  'a public event stream ends when the stream becomes private',
  simulated(async (t, { open, pause }) => {
    let permission: Permission = 'public';
    await using streams = await open({ authorize: () => permission });
    await streams.create('a', text);
    const events = (await request(streams, 'a?offset=-1&live=sse')).text();
    permission = true;
    await pause(5000);
    await streams.append('a', 'secret');
    t.notMatch(await events, 'secret');
  }),
);

t.test(
  'an EventSource keeps reconnecting while authorize throws',
  simulated(async (t, { open }) => {
    const authorize = (): never => {
      throw new Error('the database is failing over');
    };
    await using streams = await open({ authorize, logger: quiet });
    const { nextOffset } = await streams.create('a', { ...text, content: 'secret' });
    const headers = { 'last-event-id': nextOffset };
    const reconnect = await request(streams, 'a?offset=-1&live=sse', { headers });
    t.same([reconnect.status, await reconnect.text()], [200, 'retry:1000\n']);
    t.match(reconnect.headers.get('cache-control'), /^private,/);
    t.equal((await request(streams, 'a')).status, 500);
  }),
);

t.test(
  'a response of streams.fetch that is cut inside an event fails',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.create('a', { ...text, content: longText });
    const response = await request(streams, 'a?offset=-1&live=sse');
    await pause(100);
    await streams.close();
    await t.rejects(response.text(), /the event stream was cut/);
  }),
);

t.test('a response over HTTP/2 that is cut inside an event is reset with an error', async (t) => {
  const [streams] = (await serveStreams(t, 1, { authorize: () => true })).streams;
  await streams?.create('a', { ...text, content: longText });
  const server = createServer(streams?.handler()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.teardown(() => void (session.destroy(), server.close()));
  const response = session.request({ ':path': '/v1/stream/a?offset=-1&live=sse' });
  const closed = new Promise((resolve) => response.on('error', () => {}).on('close', resolve));
  await once(response, 'readable');
  await streams?.close();
  response.resume();
  await closed;
  t.equal(response.rstCode, constants.NGHTTP2_INTERNAL_ERROR);
});
