/** Shares an HTTP port between the web console and the monitoring endpoints. */
import type { IncomingMessage, Server } from 'node:http';
import { ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';

export const consolePath = '/console/';

export interface ConsoleHandler {
  request(request: IncomingMessage, response: ServerResponse): void;
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void;
  /** Closes the upgraded connections, which the HTTP server no longer tracks. */
  close(): void;
}

/** Includes the paths that redirect to the console. */
export function isConsoleRequest({ url = '' }: IncomingMessage): boolean {
  return /^\/(console(\/.*)?)?(\?|$)/.test(url);
}

export function routeUpgrades(server: Server, handler: ConsoleHandler): void {
  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => socket.destroy());
    if (request.url === `${consolePath}socket`) return handler.upgrade(request, socket, head);
    // With this listener, Node.js no longer serves requests that merely offer an upgrade, such as to h2c.
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(request.socket);
    response.once('finish', () => request.socket.destroySoon());
    request.socket.once('timeout', () => socket.destroy());
    server.emit('request', request, response);
  });
}
