/** A request body without an end is refused soon after the limit. */
import { once } from 'node:events';
import { connect } from 'node:net';
import t from 'tap';
import { appendBytesMax } from '../../streams/state/stream-limits.js';
import { serveStreams } from './streams-server.js';

const { url, streams } = await serveStreams(t, 1);
await streams[0]?.create('a');

t.test('an endless chunked POST gets 413, and loses its connection', async (t) => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  t.teardown(() => void socket.destroy());
  let reply = '';
  socket.on('data', (data: Buffer) => (reply += data.toString())).on('error', () => {});
  const closed = new Promise((resolve) => socket.on('close', resolve));
  socket.write(
    'POST /v1/stream/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\nTransfer-Encoding: chunked\r\n\r\n',
  );
  const chunk = Buffer.from(`10000\r\n${'x'.repeat(2 ** 16)}\r\n`);
  while (socket.writable && socket.bytesWritten < 10 * appendBytesMax) {
    if (!socket.write(chunk)) await Promise.race([once(socket, 'drain').catch(() => {}), closed]);
    await new Promise(setImmediate);
  }
  t.ok(socket.bytesWritten < 4 * appendBytesMax, `${socket.bytesWritten} bytes were sent`);
  t.match(reply, /^HTTP\/1.1 413 [^]*connection: close/i);
  t.has(await streams[0]?.inspect('a'), { bytes: 0 });
});
