/**
 * The WebSocket connections of a node. Every node dials every other, so two connections lie between
 * any two nodes. Each carries messages one way, from the node that accepted it to the node that
 * dialled it, because a WebSocket server need not mask what it sends.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type RawData, WebSocket, WebSocketServer } from 'ws';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import type { Histogram } from '../../common/metrics.js';
import type { Metronome } from '../../common/metronome.js';
import { assert } from '../../proto/errors.js';
import { isSameCluster } from '../identity/founding.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { NodeId } from '../raft/types.js';
import { HandshakeTimeout } from './handshake-timeout.js';
import type { PeerHello, PeerIdentity } from './peer-codec.js';
import {
  decodePeerHello,
  encodePeerHello,
  encodePeerMessage,
  helloOf,
  mismatch,
} from './peer-codec.js';
import type { PeerHandlers, PeerMessage } from './peer-messages.js';

export interface ConnectionOptions extends PeerIdentity {
  /** The URL path of a named log. */
  readonly path?: string;
  /** The other nodes at first, and where they listen as `host:port`. */
  readonly peers: ReadonlyMap<NodeId, string>;
  /** A second address of a node, which is dialled when the first does not lead to it. */
  readonly otherAddresses?: ReadonlyMap<NodeId, string> | undefined;
  /** Called when a node has answered at an address, on the links of the default log. */
  readonly onReached?: (peer: NodeId, address: string) => void;
  readonly clock: Clock;
  /** Runs every `pingIntervalMs`, for the connections of all logs. */
  readonly pings: Metronome;
  readonly random: RandomSource;
  readonly logger: Logger;
  /** Without them, the nodes trust whoever connects. */
  readonly certificates?: NodeCertificates | undefined;
  /** Bytes that may wait for a peer besides one message; with more its connection is closed. */
  readonly inflightBytesMax: number;
  /** The largest message, encoded. */
  readonly messageBytesMax: number;
  /** Gets the hello of an authenticated node that has another cluster ID or lineage. */
  readonly onForeignCaller?: (hello: PeerHello) => void;
  /** Links time out after twice this, or after two seconds if that is longer. */
  readonly electionTimeoutMs?: number;
  /** How long a ping to a peer and its answer take. */
  readonly roundTrips: Histogram;
}

const linkTimeoutMsMin = 2_000;

/** How long a connection may be silent, and how long the first attempt at a handshake may take. */
export function linkTimeoutMs({ electionTimeoutMs = 0 }: ConnectionOptions): number {
  return Math.max(linkTimeoutMsMin, 2 * electionTimeoutMs);
}

/** A hello is all that a dialling node sends. */
export const helloBytesMax = 4096;

/** The WebSocket close code of a rejected hello; the reason says why. */
export const rejectedCloseCode = 4001;

/** The close code for a process that runs as a node that is there already; the reason says where. */
export const rivalCloseCode = 4002;

/** A close frame has room for 123 bytes of reason; cutting may leave one character of 3 bytes. */
const reasonBytesMax = 120;

/** How many reasons for rejections are remembered, so that several rejected nodes do not flood the log in turn. */
const rejectionsMax = 64;

export const pingIntervalMs = 500;

/** A connection is congested after this many ping intervals with a backlog, and is then kept for `congestedIntervals`. */
const backlogIntervalsMin = 2;
const congestedIntervals = 20;

/**
 * Pongs queue behind the messages to a peer. By default, ws closes a connection when 60 are queued, which is after 30 s
 * of a slow transfer. This allows 20 minutes. The types of ws lack the option.
 */
const pongLimit = { maxPendingAutoPongs: (20 * 60_000) / pingIntervalMs };

/** Tells where another process runs as the node that says hello; null if there is none. */
type FindRival = (hello: PeerHello, onFound: (address: string | null) => void) => void;

/** The connections that other nodes dialled: this node's messages leave on them. */
export class PeerAcceptor {
  readonly #options: ConnectionOptions;
  readonly #handlers: Pick<PeerHandlers, 'onAddress' | 'onLink'>;
  readonly #findRival: FindRival;
  readonly #server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: helloBytesMax,
    ...pongLimit,
  });
  readonly #connections = new Map<NodeId, WebSocket>();
  /** The hellos of the nodes in `#connections`. */
  readonly #hellos = new Map<NodeId, PeerHello>();
  readonly #timeout: HandshakeTimeout;
  /** The other ends of connections with a hello that was accepted. */
  readonly #peerEnds = new Set<string>();
  /** The total size of the messages that were given to a connection. */
  bytesSent = 0;
  /** The reasons for rejections that were logged since a node last connected. */
  readonly #rejections = new Set<string>();

  constructor(
    options: ConnectionOptions,
    handlers: Pick<PeerHandlers, 'onAddress' | 'onLink'>,
    findRival: FindRival,
  ) {
    this.#options = options;
    this.#handlers = handlers;
    this.#findRival = findRival;
    this.#timeout = new HandshakeTimeout(linkTimeoutMs(options));
  }

  /** The hello of each node that is connected. */
  get hellos(): ReadonlyMap<NodeId, PeerHello> {
    return this.#hellos;
  }

  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#server.handleUpgrade(request, socket, head, (websocket) => {
      this.#accept(websocket, request);
    });
  }

  isPeer(end: string): boolean {
    return this.#peerEnds.has(end);
  }

  send(to: NodeId, message: PeerMessage): void {
    const websocket = this.#connections.get(to);
    if (websocket?.readyState !== WebSocket.OPEN) return;
    const { inflightBytesMax, messageBytesMax, logger } = this.#options;
    const queuedBytes = websocket.bufferedAmount;
    // A single message of the largest size must not close the connection.
    if (queuedBytes > inflightBytesMax + messageBytesMax) {
      logger.warn(
        { peer: to, queuedBytes },
        'closing the connection to a peer that has stopped reading',
      );
      websocket.terminate();
      return;
    }
    const bytes = encodePeerMessage(message);
    assert(bytes.length <= messageBytesMax, `a message of ${bytes.length} bytes to a peer`);
    this.bytesSent += bytes.length;
    websocket.send(bytes);
  }

  hangUp(nodeId: NodeId): void {
    this.#hellos.delete(nodeId);
    this.#connections.get(nodeId)?.terminate();
  }

  /** Closes every connection; the other nodes dial again. */
  disconnect(): void {
    for (const websocket of this.#server.clients) websocket.terminate();
  }

  close(): void {
    this.#connections.clear();
    this.#hellos.clear();
    this.disconnect();
    this.#server.close();
  }

  #accept(websocket: WebSocket, request: IncomingMessage): void {
    const { clock, logger } = this.#options;
    websocket.on('error', (error) => logger.debug({ err: error }, 'a peer connection failed'));
    // For a named log the dialler's pings are enough, and pings are half the traffic of an idle replica.
    if (this.#options.path === undefined) pingRegularly(websocket, this.#options);
    const startMs = clock.monotonicMs();
    const timer = clock.after(this.#timeout.ms, () => {
      this.#timeout.expired();
      websocket.terminate();
    });
    websocket.once('close', () => timer.cancel());
    websocket.once('message', (data) => {
      const hello = this.#checkedHello(data, request.socket);
      if (typeof hello === 'string') {
        this.#reject(websocket, rejectedCloseCode, hello);
        return;
      }
      websocket.on('message', () => websocket.terminate()); // nothing may follow a hello
      this.#findRival(hello, (rivalAddress) => {
        if (websocket.readyState !== WebSocket.OPEN) return;
        timer.cancel();
        if (rivalAddress === null) {
          this.#timeout.completed(clock.monotonicMs() - startMs);
          closeWhenSilent(
            websocket,
            request.socket,
            this.#options,
            this.#options.path === undefined,
          );
          const end = remoteEnd(request.socket);
          this.#peerEnds.add(end);
          websocket.once('close', () => this.#peerEnds.delete(end));
          this.#connect(websocket, hello);
        } else {
          const reason = `another process runs as ${hello.nodeId} at ${rivalAddress}`;
          this.#reject(websocket, rivalCloseCode, reason);
        }
      });
    });
  }

  /** The hello, or why it is rejected. */
  #checkedHello(data: RawData, socket: Socket): PeerHello | string {
    const { nodeId } = this.#options;
    const hello = decoded(data, decodePeerHello);
    if (typeof hello === 'string') return hello;
    const { certificates, path, onForeignCaller } = this.#options;
    const doubt = unproven(hello.nodeId, socket, certificates);
    const isForeign = path === undefined && !isSameCluster(hello, this.#options);
    if (isForeign && doubt === undefined) onForeignCaller?.(hello);
    const problem = mismatch(hello, this.#options) ?? doubt;
    if (problem !== undefined) return problem;
    if (hello.nodeId === nodeId)
      return `node ${nodeId} dialled itself; check --peers, and the order of its hosts`;
    return hello;
  }

  /** A rejected node dials again and again, so each reason is logged once. */
  #reject(websocket: WebSocket, closeCode: number, reason: string): void {
    const level = this.#rejections.has(reason) ? 'debug' : 'warn';
    this.#options.logger[level]({ reason }, 'rejected a node');
    if (level === 'warn' && this.#rejections.size === rejectionsMax) this.#rejections.clear();
    this.#rejections.add(reason);
    const shown = Buffer.from(reason).subarray(0, reasonBytesMax).toString();
    websocket.close(closeCode, shown);
  }

  /** Replaces an older connection of the same node, which may not have noticed that it is dead. */
  #connect(websocket: WebSocket, hello: PeerHello): void {
    const { nodeId, clientAddress, incarnation } = hello;
    const older = this.#connections.get(nodeId);
    if (older !== undefined) {
      older.terminate();
      this.#drop(nodeId, older);
    }
    websocket.send(encodePeerHello(helloOf(this.#options)));
    this.#connections.set(nodeId, websocket);
    this.#hellos.set(nodeId, hello);
    this.#rejections.clear();
    websocket.once('close', () => this.#drop(nodeId, websocket));
    if (clientAddress !== '') this.#handlers.onAddress(nodeId, clientAddress);
    this.#handlers.onLink(nodeId, incarnation);
  }

  #drop(nodeId: NodeId, websocket: WebSocket): void {
    if (this.#connections.get(nodeId) !== websocket) return;
    this.#connections.delete(nodeId);
    this.#hellos.delete(nodeId);
    this.#handlers.onLink(nodeId, null);
  }
}

/** Why the other side is not that node; undefined if it is, or if nobody has a certificate. */
export function unproven(
  nodeId: NodeId,
  socket: Socket,
  certificates: NodeCertificates | undefined,
): string | undefined {
  const certified = certificates?.nodesAt(socket) ?? [nodeId];
  if (certified.includes(nodeId)) return undefined;
  return `it is not ${nodeId}, but has the certificate of ${certified.join(', ')}`;
}

/** Identifies a connection: a TCP socket and the TLS socket on top of it have the same value. */
export function remoteEnd({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

/**
 * Closes the connection when nothing comes; either side's pings keep it open. It counts bytes rather than
 * messages, since a large message may take long; and intervals rather than time, since a process that was
 * paused finds its time gone and the bytes still in the socket.
 *
 * On a congested link, TCP can stall for seconds after a lost packet, and a new connection would start the message again.
 * The link is congested if the peer is heard while pings or writes are still queued.
 */
export function closeWhenSilent(
  websocket: WebSocket,
  socket: Socket,
  options: ConnectionOptions,
  sendsPings: boolean,
): void {
  const { pings } = options;
  const silentIntervalsMax = Math.ceil(linkTimeoutMs(options) / pingIntervalMs);
  let bytesRead: number | undefined;
  let silentIntervals = 0;
  let backlogIntervals = 0;
  let graceIntervals = 0;
  let hasPong = true;
  websocket.on('pong', () => (hasPong = true));
  const timer = pings.subscribe(() => {
    silentIntervals = socket.bytesRead === bytesRead ? silentIntervals + 1 : 0;
    bytesRead = socket.bytesRead;
    graceIntervals = Math.max(0, graceIntervals - 1);
    if (silentIntervals === 0) {
      const hasBacklog = sendsPings ? !hasPong : websocket.bufferedAmount > 0;
      backlogIntervals = hasBacklog ? backlogIntervals + 1 : 0;
      if (backlogIntervals >= backlogIntervalsMin) graceIntervals = congestedIntervals;
    }
    hasPong = false;
    if (silentIntervals >= silentIntervalsMax && graceIntervals === 0) websocket.terminate();
  });
  websocket.once('close', () => timer.cancel());
}

export function pingRegularly(
  websocket: WebSocket,
  { pings, clock }: ConnectionOptions,
  onRoundTrip?: (durationMs: number) => void,
): void {
  const timer = pings.subscribe(() => websocket.ping(String(clock.monotonicMs())));
  websocket.once('close', () => timer.cancel());
  websocket.on('pong', (sent: Buffer) => {
    const durationMs = clock.monotonicMs() - Number(sent.toString('latin1'));
    // Other pings have other contents, which are no number.
    if (durationMs >= 0) onRoundTrip?.(durationMs);
  });
}

/** The value, or what is wrong with the bytes. */
export function decoded<Value extends object>(
  data: RawData,
  decode: (bytes: Buffer) => Value,
): Value | string {
  assert(Buffer.isBuffer(data), 'ws gives messages as Buffers');
  try {
    return decode(data);
  } catch (error) {
    return `malformed message: ${String(error)}`;
  }
}
