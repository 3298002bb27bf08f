/** gRPC calls on one socket. The socket keeps the process alive only while a call is in progress. */
import type { StatusObject } from '@grpc/grpc-js';
import { Metadata } from '@grpc/grpc-js';
import type { Socket } from 'node:net';
import { reasonOf } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { addEmitter } from '../../common/keep-alive.js';
import { tracing } from '../../common/tracing.js';
import type { LogLogError, Outcome } from '../../proto/errors.js';
import { asLogLogError, withOutcome } from '../../proto/errors.js';
import { errorFromGrpc, unreachable } from '../../proto/grpc.js';
import type { NodeApi, NodeMethod } from '../../proto/methods.js';
import { loglogMethods } from '../../proto/methods.js';
import type { RelayReply, RelayRequest } from '../../proto/relay.js';
import { decodeAnnouncement } from '../../proto/status-digest.js';
import type { Session, SessionOwner } from '../connection/network.js';
import { ConnectionFull } from '../connection/network.js';
import { checkMs } from '../timing.js';
import type { GrpcTransport } from './grpc-internals.js';
import type { StreamHost } from './grpc-stream.js';
import { closedByNode, GrpcStream } from './grpc-stream.js';
import { proxyErrorOf } from './proxy-errors.js';
import { RelayCalls } from './relay-calls.js';
import type { CallEnding } from './relay-stream.js';
import type { Channel, MessageStream, StreamHandlers } from './remote-service.js';
import { remoteService } from './remote-service.js';
import { SocketMeter } from './socket-meter.js';

/** The streams of a connection that readers leave to other calls. */
const reservedStreamsMax = 16;

type TokenSource = () => string | undefined;

export interface SessionSettings {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly currentToken: TokenSource;
}

export interface OpenedSocket {
  readonly tcp: Socket;
  /** The TLS socket on top of `tcp`, or `tcp` itself. */
  readonly socket: Socket;
  readonly transport: GrpcTransport;
  readonly authority: string;
}

export class GrpcSession implements Session, Channel, StreamHost {
  readonly service: NodeApi;
  readonly abandoned: StreamHost['abandoned'] = new Map();
  owner: SessionOwner | undefined;
  statusDigest: number | undefined;
  readonly #opened: OpenedSocket;
  readonly #settings: SessionSettings;
  readonly #meter: SocketMeter;
  readonly #relays: RelayCalls;
  #calls = 0;
  #tails = 0;
  #hasEnded = false;
  #destroyReason: LogLogError | undefined;

  constructor(opened: OpenedSocket, settings: SessionSettings) {
    const { socket, transport } = opened;
    this.#opened = opened;
    this.#settings = settings;
    this.#meter = new SocketMeter(socket);
    this.#relays = new RelayCalls(
      {
        unary: (request, signal, token) => this.#relayUnary(request, signal, token),
        open: (handlers, token) => this.#stream(loglogMethods.relayStream, handlers, () => token),
        track: () => this.#track(),
      },
      settings.clock,
    );
    this.service = {
      ...remoteService(this),
      relay: (request, signal) => this.#relay(request, signal),
    };
    addEmitter(socket);
    socket.unref();
    // grpc-js would also reference the socket for an idle `RelayStream` or an abandoned read.
    transport.session.ref = transport.session.unref = () => undefined;
    transport.addDisconnectListener(() => this.close());
    transport.session.on('ping', (payload: Buffer) => {
      this.#meter.notePing();
      this.statusDigest = decodeAnnouncement(payload) ?? this.statusDigest;
    });
  }

  get isOpen(): boolean {
    const { socket, transport } = this.#opened;
    const { closed, destroyed } = transport.session;
    return !(this.#hasEnded || closed || destroyed || socket.destroyed);
  }

  get unconfirmedBytes(): number {
    return this.#meter.unconfirmedBytes;
  }

  transferredBytes(): number {
    return this.#meter.sample();
  }

  nowMs(): number {
    return this.#settings.clock.monotonicMs();
  }

  ping(): Promise<boolean> {
    return new Promise((resolve) => {
      if (!this.isOpen) return resolve(false);
      const onDelivered = this.#meter.beforeRequest();
      this.#opened.transport.session.ping((error) => {
        if (error) return resolve(false);
        this.#meter.notePing();
        onDelivered?.();
        resolve(true);
      });
    });
  }

  /** Cancels the abandoned reads that have had their time. */
  tick(): boolean {
    for (const [call, atMs] of this.abandoned) if (this.nowMs() - atMs >= checkMs) call.cancel();
    return this.abandoned.size > 0;
  }

  close(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.owner?.onEnd();
    this.#relays.close();
    for (const call of this.abandoned.keys()) call.cancel();
    this.#opened.transport.shutdown();
  }

  destroy(reason: LogLogError): void {
    const { tcp, socket } = this.#opened;
    this.#destroyReason = reason;
    // After a normal close, the kernel would keep sending the requests that their callers are about to repeat.
    if (!socket.destroyed && !socket.writableEnded) tcp.resetAndDestroy();
    socket.destroy();
  }

  errorOf(status: StatusObject, outcome: Outcome, requestBytes: number | undefined): LogLogError {
    if (this.#destroyReason !== undefined) return withOutcome(this.#destroyReason, outcome);
    const proxyError = this.isOpen
      ? proxyErrorOf(status.details, outcome, requestBytes)
      : undefined;
    return proxyError ?? errorFromGrpc(Object.assign(new Error(status.details), status), outcome);
  }

  open<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    handlers: StreamHandlers,
  ): MessageStream<Request, Reply> {
    const onEnd = this.#track();
    const isTail = method.path === loglogMethods.tail.path;
    if (isTail) this.#tails += 1;
    const onClose = (error?: LogLogError): void => {
      if (isTail) this.#tails -= 1;
      onEnd('lost');
      handlers.onClose(error);
    };
    const limit = isTail ? this.#tailsMax() : Infinity;
    if (this.#tails <= limit) return this.#stream(method, { onClose }, this.#settings.currentToken);
    const refused = new GrpcStream(method, { onClose }, this);
    refused.start(() => {
      throw new ConnectionFull(limit);
    });
    return refused;
  }

  #tailsMax(): number {
    const { maxConcurrentStreams: streams = Infinity } =
      this.#opened.transport.session.remoteSettings ?? {};
    return streams - Math.min(reservedStreamsMax, Math.floor(streams / 8));
  }

  call<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    request: Request,
    signal: AbortSignal,
    token = this.#settings.currentToken,
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(reasonOf(signal));
      let reply: Reply | undefined;
      const onEnd = this.#track();
      const cancel = (): void => stream.close();
      const onClose = (error?: LogLogError): void => {
        signal.removeEventListener('abort', cancel);
        onEnd(reply === undefined ? 'lost' : 'answered');
        if (signal.aborted) reject(reasonOf(signal));
        else if (error === undefined && reply !== undefined) resolve(reply);
        else reject(error ?? closedByNode(method.outcome));
      };
      const stream = this.#stream(method, { onClose }, token, tracing()?.headers());
      stream.onMessage((message) => (reply = message));
      stream.write(request);
      stream.finish();
      signal.addEventListener('abort', cancel, { once: true });
    });
  }

  #stream<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    handlers: StreamHandlers,
    currentToken: TokenSource,
    headers: Readonly<Record<string, string>> = {},
  ): MessageStream<Request, Reply> {
    const { transport, authority } = this.#opened;
    const stream = new GrpcStream(method, handlers, this);
    stream.start((listener) => {
      const [metadata, token] = [Metadata.fromHttp2Headers(headers), currentToken()];
      if (token !== undefined) metadata.set('authorization', `Bearer ${token}`);
      try {
        return transport.createCall(metadata, authority, method.path, listener, {});
      } catch (error) {
        throw unreachable('it closed the connection', error);
      }
    });
    return stream;
  }

  #relay(request: RelayRequest, signal: AbortSignal): Promise<RelayReply> {
    try {
      return this.#relays.call(request, signal, this.#settings.currentToken());
    } catch (error) {
      // The token function failed.
      return Promise.reject(asLogLogError(error));
    }
  }

  /** A `RelayStream` that ends hands back the calls that the node has not executed. */
  #relayUnary(
    request: RelayRequest,
    signal: AbortSignal,
    token: string | undefined,
  ): Promise<RelayReply> {
    if (this.isOpen || this.owner === undefined)
      return this.call(loglogMethods.relay, request, signal, () => token);
    this.close();
    return this.owner.service.relay(request, signal);
  }

  /** Counts a call until the returned function is called. */
  #track(): (ending: CallEnding) => void {
    const { socket } = this.#opened;
    const onDelivered = this.#meter.beforeRequest();
    if ((this.#calls += 1) === 1 && !socket.destroyed) socket.ref();
    return (ending) => {
      if ((this.#calls -= 1) === 0 && !socket.destroyed) socket.unref();
      if (ending === 'answered') onDelivered?.();
    };
  }
}
