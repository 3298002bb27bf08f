/** Binding a server to an address, with errors that name it. */
import { once } from 'node:events';
import type { Server, Socket } from 'node:net';
import { assert, LogLogError } from '../proto/errors.js';
import { addEmitter } from './keep-alive.js';
import type { Logger } from './logger.js';

export interface ListenAddress {
  readonly host: string;
  /** 0 lets the system choose. */
  readonly port: number;
  /** Lets other threads bind the same address. The kernel then distributes the connections. */
  readonly reusePort?: boolean | undefined;
}

/** Resolves to the address that was bound, as `host:port`; throws ADDRESS_IN_USE or CONFIG_INVALID. */
export async function listen(server: Server, at: ListenAddress, logger: Logger): Promise<string> {
  try {
    await bind(server, at).catch((error: NodeJS.ErrnoException) => {
      // `::` stands for every interface of either family, also on a kernel without IPv6.
      if (at.host !== '::' || error.code !== 'EAFNOSUPPORT') throw error;
      return bind(server, { ...at, host: '0.0.0.0' });
    });
  } catch (error) {
    throw listenError(error as NodeJS.ErrnoException, hostPort(at.host, at.port));
  }
  addEmitter(server.on('connection', (socket) => addEmitter(socket)));
  // A TLS handshake can complete after the server has closed its connections, and would keep it open indefinitely.
  server.on('secureConnection', (socket: Socket) => {
    if (!server.listening) socket.destroy();
  });
  // Emitted if the process has run out of file descriptors, for example: keep listening.
  server.on('error', (error) => logger.error({ err: error }, 'connection not accepted'));
  const address = server.address();
  assert(address !== null && typeof address === 'object', 'a TCP server has a TCP address');
  return hostPort(address.address, address.port);
}

async function bind(server: Server, { host, port, reusePort }: ListenAddress): Promise<void> {
  await once(server.listen({ host, port, ...(reusePort && { reusePort }) }), 'listening');
}

function listenError(error: NodeJS.ErrnoException, address: string): LogLogError {
  return error.code === 'EADDRINUSE'
    ? new LogLogError(
        'ADDRESS_IN_USE',
        `address ${address} is already in use; stop the other process or choose another port`,
        { cause: error },
      )
    : new LogLogError(
        'CONFIG_INVALID',
        `cannot listen on ${address}: ${error.message}; check the address`,
        {
          cause: error,
        },
      );
}

function hostPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
