import { once } from 'node:events';
import type { ServerHttp2Stream } from 'node:http2';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { MemoryBudget } from '../../../server/api/memory-budget.js';
import { MessageReader } from '../../../server/api/message-reader.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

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

/** A budget that others contend for, and a call of this size that has been waiting for a minute. */
async function waitingCall(bytes: number) {
  const clock = new VirtualClock();
  const limits = { bytesMax: 2 ** 20, connectionBytesMax: 2 ** 20, leaseMsMax: 1000 };
  const budget = new MemoryBudget(limits, clock);
  const closed: string[] = [];
  const stream = new PassThrough();
  const memory = budget.connection(() => closed.push('waiting'));
  const reader = new MessageReader(stream as unknown as ServerHttp2Stream, memory, 1, {
    onMessage: () => reader.pause(),
    onHalfClose: () => {},
    onProblem: (error) => t.error(error),
  });
  const message = Buffer.alloc(5 + bytes);
  message.writeUInt32BE(bytes, 1);
  stream.write(message);
  await nextTurn();
  clock.advance(60_000);
  const request = (leaseBytes: number) => {
    const lease = budget.connection(() => closed.push('other')).lease();
    lease.request(leaseBytes, () => {});
    return lease;
  };
  return { clock, closed, request };
}

t.test('a small call that has waited long outlasts contention', async (t) => {
  const { clock, closed, request } = await waitingCall(20);
  for (const page of Array.from({ length: 10 }, () => request(600_000))) {
    clock.advance(900);
    page.release();
  }
  t.same(closed, []);
});

t.test('a waiting call gives way if it is large, or if it blocks all others', async (t) => {
  const large = await waitingCall(5000);
  large.request(2 ** 20);
  large.clock.advance(1);
  t.same(large.closed, ['waiting']);
  const small = await waitingCall(20);
  small.request(2 ** 20);
  small.clock.advance(999);
  t.same(small.closed, []);
  small.clock.advance(1);
  t.same(small.closed, ['waiting']);
});
