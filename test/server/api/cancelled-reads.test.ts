import type { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { loglogMethods } from '../../../proto/methods.js';
import { serve, until } from './grpc-fixture.js';
import {
  callHeaders,
  dataFrames,
  endHeaders,
  frame,
  grpcMessage,
  preface,
  rawSocket,
  reset,
  settings,
} from './raw-http2.js';

const streams = Array.from({ length: 100 }, (_, i) => 2 * i + 1);

const endings = {
  'a broken connection': (socket: Socket) => socket.destroy(),
  'a client that cancels them all': (socket: Socket) =>
    socket.write(Buffer.concat(streams.map((stream) => reset(stream)))),
};

for (const [name, end] of Object.entries(endings)) {
  t.test(`no page is read for the waiting calls of ${name}`, async (t) => {
    const { server, service } = await serve(t);
    const socket = rawSocket(server.address).resume();
    t.teardown(() => socket.destroy());
    socket.write(Buffer.concat([preface, settings(), ...streams.flatMap(tail)]));
    await until(() => service.tails.length === streams.length);
    let granted = 0;
    const settled = Promise.allSettled(
      service.tails.map(async ({ handlers }) => {
        await handlers.waitForCapacity?.();
        granted += 1;
      }),
    );
    await nextTurn();
    t.equal(granted, 2, 'the others wait for memory');

    end(socket);
    await settled;
    t.equal(granted, 2);
  });
}

function tail(stream: number): Buffer[] {
  const { path, requestSerialize } = loglogMethods.tail;
  const start = requestSerialize({ type: 'start', request: { offset: 0, limit: 1 }, pages: 1 });
  return [
    frame('headers', endHeaders, stream, callHeaders(path)),
    dataFrames(stream, grpcMessage(start)),
  ];
}
