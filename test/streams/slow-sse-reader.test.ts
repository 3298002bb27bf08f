/** A real connection that fills up. Node.js 24.24 loses `drain` after a string that is long in bytes but not in characters. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { get } from 'node:http';
import { Readable } from 'node:stream';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { request, simulated, text } from './simulated-streams.js';
import { allEvents, dataOf } from './sse-events.js';
import { serveListener, serveStreams } from './streams-server.js';

t.test('a reader that falls behind receives all multi-byte text', async (t) => {
  const [streams] = (await serveStreams(t, 1)).streams;
  if (streams === undefined) throw new Error('there is one node');
  const handler = streams.handler();
  let response: ServerResponse | undefined;
  const url = await serveListener(t, (request, each) => handler(request, (response = each)));
  await streams.create('a', { contentType: 'text/plain' });
  const [reply] = (await once(get(`${url}/v1/stream/a?offset=-1&live=sse`), 'response')) as [
    IncomingMessage,
  ];
  // Each append is an event of its own, with more bytes and fewer characters than the high-water mark.
  const piece = '€'.repeat((response?.writableHighWaterMark ?? 0) / 2);
  let count = 0;
  await until('a full connection', async () => {
    for (const last = count + 10; count < last; count += 1) await streams.append('a', piece);
    return (response?.socket?.writableLength ?? 0) > 0;
  });
  await streams.append('a', 'end', { close: true });
  const events = await allEvents(new Response(Readable.toWeb(reply) as ReadableStream));
  t.ok(dataOf(events) === `${piece.repeat(count)}end`);
});

for (const stops of [false, true]) {
  t.test(
    `an event outlasts its connection's lifetime ${stops ? 'only until the reader stops' : 'on a slow link'}`,
    simulated(async (t, { open, pause }) => {
      await using streams = await open();
      await streams.create('a', text);
      await streams.append('a', 'x'.repeat(2 * 2 ** 20));
      const { body } = await request(streams, 'a?offset=-1&live=sse');
      let received = '';
      const read = async (): Promise<void> => {
        for await (const chunk of body as AsyncIterable<Uint8Array>) {
          received += Buffer.from(chunk).toString();
          // The first 1.5 MB take 75 s.
          await pause(stops && received.length > 1_500_000 ? 40_000 : Math.ceil(chunk.length / 20));
        }
      };
      await read().catch(() => undefined);
      t.ok(received.length > 1_500_000);
      t.equal(received.includes('event: control'), !stops);
    }),
  );
}
