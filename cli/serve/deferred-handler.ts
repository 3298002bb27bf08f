/** Lets a server listen before its streams are open. */
import type { RequestHandler } from '../../index.js';

/** Early requests wait for the handler. */
export function deferredHandler(handling: Promise<RequestHandler>): RequestHandler {
  let ready: RequestHandler | undefined;
  handling.then((handle) => (ready = handle)).catch(() => undefined);
  return (request, response) => {
    if (ready !== undefined) return ready(request, response);
    handling.then((handle) => handle(request, response)).catch(() => response.destroy());
  };
}
