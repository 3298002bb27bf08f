/** The peer port: answers cluster discovery, and passes each WebSocket to the log that its path names. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { ClusterAnswer } from '../identity/bootstrap.js';
import { discoveryPath, encodeAnswer } from '../identity/discovery.js';
import type { ConnectionOptions, PeerAcceptor } from './peer-connections.js';
import { remoteEnd } from './peer-connections.js';

export interface ListenerOptions extends Pick<ConnectionOptions, 'certificates' | 'logger'> {
  readonly listen: ListenAddress;
  /** The reply to cluster discovery; undefined while the node does not know its cluster. */
  readonly cluster: () => ClusterAnswer | undefined;
}

type Acceptor = Pick<PeerAcceptor, 'upgrade' | 'isPeer'>;

/** Followed by the key of a named log. Every other path belongs to the default log. */
export const logsPath = '/logs/';

/**
 * Each other node holds one; the rest is for nodes that redial before the old one is gone. Above the limit, the
 * oldest connection without a handshake is closed, so that unauthenticated clients cannot keep the nodes apart.
 */
const peerConnectionsMax = 64;

/** Added to the limit for each named log. */
const connectionsPerLog = 16;

/** For the HTTP request that asks for a WebSocket. */
const requestMsMax = 5_000;

export class PeerListener {
  /** `host:port`, as really bound. */
  address = '';
  readonly #http: Server;
  /** By the other end, oldest first. */
  readonly #sockets = new Map<string, Socket>();
  /** By path; that of the default log is empty. */
  readonly #acceptors = new Map<string, Acceptor>();

  /** Throws ADDRESS_IN_USE or CONFIG_INVALID. */
  static async listen(options: ListenerOptions): Promise<PeerListener> {
    const listener = new PeerListener(options);
    listener.address = await listen(listener.#http, options.listen, options.logger);
    return listener;
  }

  private constructor({ certificates, cluster }: ListenerOptions) {
    const limits = {
      headersTimeout: requestMsMax,
      requestTimeout: requestMsMax,
      connectionsCheckingInterval: requestMsMax,
    };
    const onRequest = (request: IncomingMessage, response: ServerResponse): void =>
      answer(request, response, cluster());
    this.#http = certificates?.createServer(limits, onRequest) ?? createServer(limits, onRequest);
    this.#http.on('connection', (socket: Socket) => this.#admit(socket));
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
  }

  attach(path: string, acceptor: Acceptor): void {
    this.#acceptors.set(path, acceptor);
  }

  detach(path: string): void {
    this.#acceptors.delete(path);
  }

  /** Resolves when every socket is closed, including those of the acceptors. */
  close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#http.close(() => resolve()));
    for (const socket of this.#unauthenticated()) socket.destroy();
    return closed;
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { url = '' } = request;
    const acceptor = this.#acceptors.get(url.startsWith(logsPath) ? url : '');
    if (acceptor !== undefined) return acceptor.upgrade(request, socket, head);
    socket.on('error', () => socket.destroy());
    socket.end(`HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n${starting}`, () =>
      socket.destroy(),
    );
  }

  #admit(socket: Socket): void {
    const end = remoteEnd(socket);
    this.#sockets.set(end, socket);
    socket.once('close', () => this.#sockets.delete(end));
    const namedLogs = Math.max(0, this.#acceptors.size - 1);
    if (this.#sockets.size <= peerConnectionsMax + connectionsPerLog * namedLogs) return;
    this.#unauthenticated()[0]?.destroy();
  }

  /** The connections that have not completed the peer handshake, oldest first. */
  #unauthenticated(): Socket[] {
    const acceptors = [...this.#acceptors.values()];
    return [...this.#sockets]
      .filter(([end]) => !acceptors.some((acceptor) => acceptor.isPeer(end)))
      .map(([, socket]) => socket);
  }
}

const starting = 'this node is still starting\n';

function answer(
  request: IncomingMessage,
  response: ServerResponse,
  cluster: ClusterAnswer | undefined,
): void {
  const isDiscovery = request.method === 'GET' && request.url === discoveryPath;
  if (isDiscovery && cluster !== undefined) {
    response.writeHead(200, { Connection: 'close', 'Content-Type': 'application/json' });
    response.end(encodeAnswer(cluster));
  } else if (isDiscovery) {
    response.writeHead(503, { Connection: 'close', 'Content-Type': 'text/plain' });
    response.end(starting);
  } else {
    response.writeHead(426, { Connection: 'close', Upgrade: 'websocket' });
    response.end('this is the peer port; it accepts only WebSocket connections from other nodes\n');
  }
}
