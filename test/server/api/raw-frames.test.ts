/** Frames that no gRPC library sends. Whatever a client does, it harms only itself. */
import { once } from 'node:events';
import t from 'tap';
import { loglogMethods } from '../../../proto/methods.js';
import { callUnary, serve } from './grpc-fixture.js';
import {
  callHeaders,
  endHeaders,
  endStream,
  frame,
  preface,
  rawSocket,
  reset,
  settings,
} from './raw-http2.js';
import { status } from './recording-service.js';

const paths = [...Object.values(loglogMethods).map(({ path }) => path), '/loglog.v1.LogLog/Later'];

t.test('a call may be reset in the packet that begins it', async (t) => {
  const { server, client } = await serve(t);
  for (const path of paths) {
    for (const flags of [endHeaders, endHeaders | endStream]) {
      const socket = rawSocket(server.address);
      const headers = frame('headers', flags, 1, callHeaders(path));
      socket.write(Buffer.concat([preface, settings(), headers, reset(1)]));
      await once(socket, 'data');
      socket.destroy();
    }
  }
  t.strictSame(await callUnary(client, loglogMethods.status, {}), status);
});
