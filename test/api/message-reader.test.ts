import { once } from 'node:events';
import type { ServerHttp2Stream } from 'node:http2';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { MemoryBudget } from '../../server/api/memory-budget.js';
import { MessageReader } from '../../server/api/message-reader.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

t.test('a call that waits for the rest of a message pins no slab of the buffer pool', async (t) => {
  const limits = { bytesMax: 2 ** 20, connectionBytesMax: 2 ** 20, leaseMsMax: 1000 };
  const memory = new MemoryBudget(limits, new VirtualClock()).connection(() => t.fail('closed'));
  const stream = new PassThrough();
  const messages: Buffer[] = [];
  const reader = new MessageReader(stream as unknown as ServerHttp2Stream, memory, 1, {
    onMessage: (bytes) => messages.push(bytes),
    onHalfClose: () => reader.close(),
    onProblem: (error) => t.error(error),
  });
  for (const part of [
    [0, 0],
    [0, 0, 3, 7],
    [8, 9],
  ])
    stream.write(Buffer.from(part));
  await once(stream.end(), 'end');
  t.strictSame(messages, [Buffer.of(7, 8, 9)]);
  t.equal(messages[0]?.buffer.byteLength, 3);
});
