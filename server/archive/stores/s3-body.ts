/** The idle timeout of response bodies. Some releases of the SDK stop timing a request once its headers arrive. */
import type { S3 } from '@aws-sdk/client-s3';
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { Clock } from '../../../common/clock.js';
import { idleTimeoutMs } from './s3-settings.js';

const checksPerTimeout = 6;

/** Covers every body: the SDK itself reads those of listings and errors. */
export function timeIdleBodies(client: S3, clock: Clock): void {
  client.middlewareStack.add(
    (next, { commandName }) =>
      async (request) => {
        const result = await next(request);
        const response = result.response as { body: Readable; readonly statusCode: number };
        watch(response.body as IncomingMessage, clock);
        // Some releases read these bodies through a pipe, and wait forever if its source fails.
        if (commandName !== 'GetObjectCommand' || response.statusCode >= 300)
          response.body = Readable.from([await buffer(response.body)], { objectMode: false });
        return result;
      },
    // The innermost position, which sees the response before anything reads it.
    { step: 'deserialize', priority: 'low' },
  );
}

/** Polls the socket, because a `data` listener would start the flow before the reader is attached. */
function watch(body: IncomingMessage, clock: Clock): void {
  const { socket } = body;
  if (body.complete || body.destroyed) return;
  let { bytesRead } = socket;
  let idleChecks = 0;
  const check = (): void => {
    if (body.complete) return;
    idleChecks = socket.bytesRead === bytesRead ? idleChecks + 1 : 0;
    ({ bytesRead } = socket);
    if (idleChecks < checksPerTimeout) timer = clock.after(idleTimeoutMs / checksPerTimeout, check);
    else body.destroy(Object.assign(new Error('the response stalled'), { name: 'TimeoutError' }));
  };
  let timer = clock.after(idleTimeoutMs / checksPerTimeout, check);
  body.once('close', () => timer.cancel());
}
