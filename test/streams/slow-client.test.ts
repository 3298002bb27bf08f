/** The protocol's client reads ahead of a slow consumer, and must still deliver the append that closes the stream. */
import { setTimeout as sleep } from 'node:timers/promises';
import { stream } from '@durable-streams/client';
import t from 'tap';
import { callerOf, serveStreams } from './streams-server.js';

const text = { 'content-type': 'text/plain' };
const served = await serveStreams(t, 1);
const call = callerOf(served.url);

for (const live of ['long-poll', 'sse'] as const)
  for (const count of [1, 2, 3, 4])
    t.test(
      `${live} delivers the last of ${count + 1} appends to a slow textStream()`,
      async (t) => {
        const path = `${live}-${count}`;
        await call('PUT', path, text, 'first,');
        const response = await stream({ url: `${served.url}/v1/stream/${path}`, live });
        const chunks = response.textStream();
        for (let sent = 1; sent <= count; sent += 1) {
          await call(
            'POST',
            path,
            { ...text, 'stream-closed': String(sent === count) },
            `${sent},`,
          );
          await sleep(25);
        }
        let received = '';
        for await (const chunk of chunks) received += await sleep(25, chunk);
        t.equal(received, `first,${'1,2,3,4,'.slice(0, 2 * count)}`);
      },
    );
