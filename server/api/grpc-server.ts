/** Serves a NodeApi to gRPC clients: loglog.proto. */
import type { Server as SocketServer, Socket } from 'node:net';
import { createServer } from 'node:net';
import { createServer as createSecureServer } from 'node:tls';
import type { Caller } from '../../common/caller.js';
import type { Certificates } from '../../common/certificates.js';
import { renewCertificates, serverOptions } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { Logger } from '../../common/logger.js';
import { quiet } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { destroyAtExit } from '../../common/thread-exit.js';
import { asLogLogError, grpcStatus } from '../../proto/errors.js';
import { statusFromError } from '../../proto/grpc.js';
import type { NodeApi } from '../../proto/methods.js';
import { ClientConnections } from './client-connections.js';
import { healthMethods } from './health-methods.js';
import type { MemoryLimits } from './memory-budget.js';
import { MemoryBudget } from './memory-budget.js';
import type { ServeCall } from './methods.js';
import { grpcMethodsOf } from './methods.js';
import type { ServerCall } from './server-call.js';
import { reflectionMethods } from './reflection-methods.js';
import { StatusAnnouncer } from './status-announcer.js';

/** For requests and replies, until they have been handled and sent. */
export const clientMemory: MemoryLimits = {
  bytesMax: 40 * 2 ** 20,
  connectionBytesMax: 36 * 2 ** 20,
  leaseMsMax: 10_000,
};

const connectionsMaxDefault = 4096;

/** Longer than on the other ports, because an application may block for seconds during its handshake. */
export const clientHandshakeMsMax = 30_000;

/** The service for a caller. Throws a LogLogError for one that gets none. */
export type Admit = (caller: Caller) => NodeApi | Promise<NodeApi>;

interface GrpcServerOptions extends ListenAddress {
  /** By default everybody gets the service as it is. */
  readonly admit?: Admit;
  /** Without them, everything is sent as it is. */
  readonly certificates?: LiveFiles<Certificates> | undefined;
  /** Ends connections without a certificate that `ca` has signed. */
  readonly mustCertify?: boolean;
  readonly logger?: Logger;
  readonly connectionsMax?: number;
}

export class GrpcServer {
  /** `host:port`, as really bound. */
  readonly address: string;
  readonly #sockets: SocketServer;
  readonly #connections: ClientConnections;
  /** Every TCP connection, including those whose TLS handshake is unfinished. */
  readonly #accepted = new Set<Socket>();

  private constructor(address: string, sockets: SocketServer, connections: ClientConnections) {
    this.address = address;
    this.#sockets = sockets;
    this.#connections = connections;
    sockets.on('connection', (socket) => {
      this.#accepted.add(socket);
      socket.once('close', () => this.#accepted.delete(socket));
    });
  }

  /** Throws ADDRESS_IN_USE or CONFIG_INVALID when it cannot listen there. */
  static async start(service: NodeApi, options: GrpcServerOptions): Promise<GrpcServer> {
    const {
      logger = quiet,
      connectionsMax = connectionsMaxDefault,
      admit = () => service,
    } = options;
    const methods = grpcMethodsOf(logger, systemClock);
    // They tell nothing that needs a right, and probes have no credentials.
    const openMethods = new Map([...healthMethods(service), ...reflectionMethods()]);
    const budget = new MemoryBudget(clientMemory, systemClock);
    const connections = new ClientConnections(
      budget,
      connectionsMax,
      logger,
      (...[call, path, caller]) => {
        const serveOpenly = openMethods.get(path);
        const serve = methods.get(path);
        if (serveOpenly !== undefined) serveOpenly(call);
        else if (serve !== undefined) serveAs(() => admit(caller), call, serve);
        else call.end({ code: grpcStatus.UNIMPLEMENTED, details: `unknown method ${path}` });
      },
    );
    const announcer = new StatusAnnouncer(service);
    connections.onSession = (session) => announcer.add(session);
    const sockets = createSockets(options, (socket) => {
      connections.add(socket);
      destroyAtExit(socket);
    });
    const address = await listen(sockets, options, logger);
    return new GrpcServer(address, sockets, connections);
  }

  /** Accepts no more calls, and gives those that run at most `graceMs` to finish. */
  async close(graceMs: number): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#sockets.close(() => resolve()));
    await this.#connections.close(graceMs);
    for (const socket of this.#accepted) socket.destroy();
    await closed;
  }
}

function serveAs(admit: () => ReturnType<Admit>, call: ServerCall, serve: ServeCall): void {
  const deny = (error: unknown) => call.end(statusFromError(asLogLogError(error)));
  try {
    const service = admit();
    if (service instanceof Promise) service.then((found) => serve(call, found)).catch(deny);
    else serve(call, service);
  } catch (error) {
    deny(error);
  }
}

function createSockets(
  { certificates, mustCertify = true }: GrpcServerOptions,
  onSocket: (socket: Socket) => void,
): SocketServer {
  if (certificates === undefined) return createServer({ noDelay: true }, onSocket);
  const options = serverOptions(certificates.content, mustCertify);
  const server = createSecureServer(
    { ...options, handshakeTimeout: clientHandshakeMsMax, ALPNProtocols: ['h2'], noDelay: true },
    onSocket,
  );
  // Unlike the HTTP servers, a plain TLS server only reports a handshake that times out.
  server.on('tlsClientError', (_, socket) => socket.destroy());
  renewCertificates(server, certificates);
  return server;
}
