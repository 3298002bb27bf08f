/** The frames of a directory's socket, and the handshake of a named pipe. */
import { PassThrough } from 'node:stream';
import type { Socket } from 'node:net';
import t from 'tap';
import { presents } from '../../../embed/directory/named-pipe.js';
import { frameOf, FrameReader, socketLink } from '../../../embed/link/socket-link.js';
import { fc } from '../../support/seeds.js';

t.test('messages arrive whole, however the bytes are split', async (t) => {
  const message = fc.record(
    {
      call: fc.nat(),
      path: fc.string({ unit: 'binary' }),
      message: fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
    },
    { requiredKeys: ['call'], noNullPrototype: true },
  );
  const property = fc.property(fc.array(message), fc.array(fc.nat(100)), (sent, lengths) => {
    const received: object[] = [];
    const reader = new FrameReader<object>((each) => received.push(each));
    let rest = Buffer.concat(sent.flatMap(frameOf));
    for (const length of [...lengths, rest.length]) {
      reader.add(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
    return JSON.stringify(received) === JSON.stringify(sent);
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('a malformed frame closes the link', async (t) => {
  for (const bytes of ['GET / HTTP/1.1\r\n', '\x01\0\0\0\0\0\0\0{', '\x04\0\0\0\0\0\0\0null']) {
    const socket = new PassThrough();
    const closed = new Promise<void>((resolve) =>
      socketLink(socket).listen(() => t.fail('a message'), resolve),
    );
    socket.write(bytes);
    await t.resolves(closed);
  }
});

t.test('a pipe is trusted only after its secret, and keeps what follows', async (t) => {
  const secret = Buffer.alloc(32, 7);
  const pipeWith = (...parts: Buffer[]) => {
    const pipe = Object.assign(new PassThrough(), { setTimeout() {} });
    for (const part of parts) pipe.write(part);
    return pipe.end() as unknown as Socket;
  };
  t.equal(await presents(pipeWith(Buffer.alloc(32, 8)), secret), false);
  t.equal(await presents(pipeWith(secret.subarray(1)), secret), false);
  const pipe = pipeWith(
    secret.subarray(0, 5),
    secret.subarray(5),
    ...frameOf({ call: 1 }).map((part) => Buffer.from(part)),
  );
  t.equal(await presents(pipe, secret), true);
  t.strictSame(await new Promise((resolve) => socketLink(pipe).listen(resolve, () => {})), {
    call: 1,
  });
});
