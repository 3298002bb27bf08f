/** Each side of `RelayStream` against a scripted peer: memory, limits, draining and the fallback to unary calls. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { RelayCalls } from '../../../../client/transport/relay-calls.js';
import type { StreamHandlers } from '../../../../client/transport/remote-service.js';
import { systemClock } from '../../../../common/system.js';
import { LogLogError } from '../../../../proto/errors.js';
import { loglogMethods } from '../../../../proto/methods.js';
import type { RelayService } from '../../../../proto/relay.js';
import type { RelayStreamReply, RelayStreamRequest } from '../../../../proto/relay-stream.js';
import { streamedCallsMax } from '../../../../proto/relay-stream.js';
import { clientMemory } from '../../../../server/api/grpc-server.js';
import { MemoryBudget } from '../../../../server/api/memory-budget.js';
import { RelayStreamCall } from '../../../../server/api/relay-stream-call.js';
import type { CallHandlers } from '../../../../server/api/server-call.js';
import { queuedRepliesMax } from '../../../../server/api/server-calls.js';
import { echo, echoService } from './fixture.js';

const { requestSerialize, responseDeserialize } = loglogMethods.relayStream;

/** Its client reads nothing. */
function serverSide() {
  const budget = new MemoryBudget(clientMemory, systemClock);
  const service = echoService();
  const replies: RelayStreamReply[] = [];
  const stream = {
    handlers: undefined as CallHandlers | undefined,
    queuedMessages: 0,
    isEnded: false,
    nowMs: 0,
    unsent: [] as (() => void)[],
    start(handlers: CallHandlers) {
      this.handlers = handlers;
    },
    multiplex: () => ({ memory: budget.connection(() => {}), setIdle() {} }),
    pause() {},
    resume() {},
    waitForCapacity: () => undefined,
    send(bytes: Buffer, onSent?: () => void) {
      replies.push(responseDeserialize(bytes));
      if (onSent) this.unsent.push(onSent);
    },
    end() {
      this.isEnded = true;
    },
  };
  void new RelayStreamCall(
    service,
    stream,
    { ...systemClock, monotonicMs: () => stream.nowMs },
    () => {},
  );
  const send = (request: RelayStreamRequest) =>
    stream.handlers?.onMessage(requestSerialize(request));
  const call = (id: number) =>
    send({ calls: [{ id, service: 'hold', payload: Buffer.alloc(1000) }] });
  return { budget, held: service.held, replies, stream, send, call };
}

t.test('each call holds memory until it ends', async (t) => {
  const { budget, held, replies, stream, send, call } = serverSide();
  for (const id of [1, 2, 3, 4]) call(id);
  t.ok(budget.usedBytes > 4000, 'requests');
  const waits = held.map(({ waitForCapacity }) => waitForCapacity?.());
  t.strictSame(waits.map(Boolean), [false, false, true, true]);
  send({ cancelled: [4] });
  await t.rejects(async () => waits[3], { code: 'CANCELLED' });
  for (const each of held.slice(0, 2)) each.resolve({ payload: Buffer.alloc(2 ** 20) });
  await waits[2];
  await nextTurn();
  send({ cancelled: [3] });
  t.equal(Math.floor(budget.usedBytes / 2 ** 20), 2, 'unread replies');
  t.equal(replies.length, 2, 'the greeting and one piece');
  stream.handlers?.onCancelled();
  t.equal(budget.usedBytes, 0);
});

t.test('a message is counted once, until the last of its calls ends', async (t) => {
  const { budget, send } = serverSide();
  const ids = Array.from({ length: 500 }, (_, index) => index + 1);
  send({ calls: ids.map((id) => ({ id, service: 'hold', payload: Buffer.alloc(100) })) });
  t.ok(budget.usedBytes < 2 ** 19, `${budget.usedBytes} bytes`);
  send({ cancelled: ids.slice(1) });
  t.equal(Math.floor(budget.usedBytes / 10_000), 5);
  send({ cancelled: [1] });
  t.equal(budget.usedBytes, 0);
});

t.test('a fast link queues many pieces of a reply, and a slow link one', async (t) => {
  const { held, stream, call } = serverSide();
  call(1);
  held[0]?.resolve({ payload: Buffer.alloc(2 ** 22) });
  await nextTurn();
  const queued = [1, 1, 1, 1, 1, 1, 500, 500].map((tookMs) => {
    stream.nowMs += tookMs;
    for (const onSent of stream.unsent.splice(0)) onSent();
    return stream.unsent.length;
  });
  t.strictSame(queued, [2, 4, 8, 16, 32, 32, 1, 1]);
});

for (const limit of ['calls', 'unread replies', 'memory']) {
  t.test(`at the limit of ${limit}, the node answers what it has accepted`, async (t) => {
    const { held, replies, stream, call } = serverSide();
    const count = limit === 'calls' ? streamedCallsMax : 1;
    for (let id = 1; id <= count; id += 1) call(id);
    if (limit === 'unread replies') stream.queuedMessages = queuedRepliesMax;
    if (limit === 'memory') stream.handlers?.onProblem(new LogLogError('RESOURCE_EXHAUSTED', ''));
    call(count + 1);
    t.strictSame(
      [held.length, replies.at(-1)?.lastAccepted, stream.isEnded],
      [count, count, false],
    );
    for (const each of held) each.resolve({ payload: Buffer.alloc(0) });
    await nextTurn();
    t.strictSame([replies.at(-1)?.id, stream.isEnded], [count, true]);
  });
}

/** Its first call has opened a stream. */
async function clientSide() {
  const peer = {
    nowMs: 0,
    streams: [] as StreamHandlers[],
    receive(_reply: RelayStreamReply) {},
    completeWrite: undefined as (() => void) | undefined,
  };
  const calls = new RelayCalls(
    {
      unary: async () => ({ payload: Buffer.from('unary') }),
      open(handlers) {
        peer.streams.push(handlers);
        return {
          onMessage: (run) => void (peer.receive = run),
          write: (_message, onSent) => void (peer.completeWrite = onSent),
          close() {},
        };
      },
    },
    { monotonicMs: () => peer.nowMs },
  );
  const api: RelayService = { relay: (request, signal) => calls.call(request, signal) };
  const call = () => echo(api, '').catch(({ outcome }: LogLogError) => outcome);
  const reply = (fields: Partial<RelayStreamReply>) =>
    peer.receive({ id: 0, error: null, more: false, payload: Buffer.from('streamed'), ...fields });
  await call();
  return { peer, call, reply };
}

t.test('the client repeats exactly the calls that the node has not accepted', async (t) => {
  const { peer, call, reply } = await clientSide();
  reply({});
  const calls = [call(), call()];
  peer.completeWrite?.();
  reply({ lastAccepted: 1 });
  reply({ id: 1 });
  t.strictSame(await Promise.all([...calls, call()]), ['streamed', 'unary', 'unary']);
});

t.test('after a failure of the stream, only unsent calls are repeated', async (t) => {
  const { peer, call, reply } = await clientSide();
  reply({});
  const calls = [call(), call()];
  peer.streams[0]?.onClose(new LogLogError('UNAVAILABLE', '', { outcome: 'none' }));
  t.strictSame(await Promise.all(calls), ['unknown', 'unary']);
});

t.test('a node without the stream gets unary calls until it is upgraded', async (t) => {
  const { peer, call, reply } = await clientSide();
  const early = call();
  peer.streams[0]?.onClose(new LogLogError('PROTOCOL_VERSION', ''));
  t.strictSame([await early, await call(), peer.streams.length], ['unary', 'unary', 1]);
  peer.nowMs += 10_000;
  await call();
  reply({});
  const late = call();
  reply({ id: 1 });
  t.equal(await late, 'streamed');
});
