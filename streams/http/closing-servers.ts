/**
 * Ends the live readers of a server on which `close` was called, which would otherwise wait for them. Node.js emits no
 * event before the last connection has ended, so the server is polled for as long as it has live readers.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Responder } from './responses.js';

const pollMs = 500;

interface Server {
  readonly listening: boolean;
}

interface Watch {
  readonly readers: Set<() => void>;
  timer?: Timer;
}

/** Servers that have been seen listening. One that is handed its sockets, as with sticky sessions, never listens. */
const watches = new WeakMap<Server, Watch>();

/** Called when a request arrives, because its server may be closed before it begins to wait. */
export function noteServer(response: Responder): void {
  const server = serverOf(response);
  if (server?.listening === true && !watches.has(server))
    watches.set(server, { readers: new Set() });
}

/** Calls `end` once if the server of the response stops listening before the response closes. */
export function onServerClosing(clock: Clock, response: Responder, end: () => void): void {
  const server = serverOf(response);
  const watch = server && watches.get(server);
  if (server === undefined || watch === undefined) return;
  const { readers } = watch;
  const poll = (): void => {
    if (server.listening) return void (watch.timer = clock.after(pollMs, poll));
    for (const endReader of readers) endReader();
    readers.clear();
  };
  if (readers.size === 0) watch.timer = clock.after(pollMs, poll);
  readers.add(end);
  response.once('close', () => {
    readers.delete(end);
    if (readers.size === 0) watch.timer?.cancel();
  });
}

/** Whether `close` was called on the server of the response. */
export function isServerClosing(response: Responder): boolean {
  const server = serverOf(response);
  return server?.listening === false && watches.has(server);
}

/** Undefined for a request of `streams.fetch`. */
function serverOf({ req }: Responder): Server | undefined {
  return (Object(req.socket) as { readonly server?: Server | null }).server ?? undefined;
}
