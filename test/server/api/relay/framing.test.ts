/** Bad input on `RelayStream` ends that stream, and nothing else. */
import { once } from 'node:events';
import type { IncomingHttpHeaders } from 'node:http2';
import { connect } from 'node:http2';
import t from 'tap';
import { loglogMethods } from '../../../../proto/methods.js';
import { relayMessageBytesMax } from '../../../../proto/relay-stream.js';
import { grpcMessage } from '../raw-http2.js';
import { echo, serveEcho } from './fixture.js';

const { path, requestSerialize } = loglogMethods.relayStream;
const callOf = (id: number, service = 'echo') =>
  grpcMessage(requestSerialize({ calls: [{ id, service }] }));

const inputs: readonly (readonly [string, Buffer, RegExp])[] = [
  ['no protobuf', grpcMessage(Buffer.from('ffffff', 'hex')), /cannot be decoded/],
  ['no id', callOf(0), /ids must increase/],
  ['a repeated id', callOf(5), /ids must increase/],
  [
    'an unsafe id',
    grpcMessage(Buffer.from('0a0a20ffffffffffffffff7f', 'hex')),
    /must be an integer/,
  ],
  ['too long', grpcMessage(Buffer.alloc(0), relayMessageBytesMax + 1), /at most 65536 bytes/],
  ['compressed', Buffer.from([1, 0, 0, 0, 0]), /compressed/],
  ['truncated', callOf(6).subarray(0, 8), /ended within a message/],
];

t.test('bad input ends the stream and cancels its calls', async (t) => {
  const { server, service, connect: connectOther } = await serveEcho(t);
  const other = await connectOther();
  const session = connect(`http://${server.address}`);
  t.teardown(() => session.destroy());
  const send = async (...messages: Buffer[]) => {
    const stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
    });
    stream.resume().end(Buffer.concat(messages));
    return ((await once(stream, 'trailers')) as [IncomingHttpHeaders])[0];
  };
  for (const [name, bytes, expected] of inputs) {
    const trailers = await send(callOf(5, 'hold'), bytes);
    t.match(decodeURI(String(trailers['grpc-message'])), expected, name);
    t.equal(service.held.pop()?.signal.aborted, true);
  }
  t.strictSame(service.echoed, []);
  const harmless = [{}, { cancelled: [9] }].map((each) => grpcMessage(requestSerialize(each)));
  t.equal((await send(...harmless, callOf(1)))['grpc-status'], '0');
  t.equal(await echo(other, 'unharmed'), 'unharmed');
});
