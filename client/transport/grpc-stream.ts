/** One gRPC call as a stream of messages. A unary call is a stream with one message in each direction. */
import type { StatusObject } from '@grpc/grpc-js';
import type { Outcome } from '../../proto/errors.js';
import { asLogLogError, grpcStatus, LogLogError } from '../../proto/errors.js';
import type { NodeMethod } from '../../proto/methods.js';
import type { GrpcTransport, SubchannelCall } from './grpc-internals.js';
import { messageBytesMax } from './grpc-internals.js';
import type { MessageStream, StreamHandlers } from './remote-service.js';

/** The compression flag and the length that precede each message. */
const prefixBytes = 5;

export type CallListener = Parameters<GrpcTransport['createCall']>[3];

export interface StreamHost {
  /** Converts the status of a failed call. `requestBytes` is set for a unary call. */
  errorOf(status: StatusObject, outcome: Outcome, requestBytes: number | undefined): LogLogError;
  /** Reads that are no longer wanted, with the time at which they were abandoned. */
  readonly abandoned: Map<{ cancel(): void }, number>;
  nowMs(): number;
}

export class GrpcStream<Request, Reply> implements MessageStream<Request, Reply>, CallListener {
  isClosed = false;
  readonly #method: NodeMethod<Request, Reply>;
  readonly #handlers: StreamHandlers;
  readonly #host: StreamHost;
  #call: SubchannelCall | undefined;
  #onMessage: (reply: Reply) => void = () => undefined;
  #requestBytes: number | undefined;
  #isFinished = false;

  constructor(method: NodeMethod<Request, Reply>, handlers: StreamHandlers, host: StreamHost) {
    this.#method = method;
    this.#handlers = handlers;
    this.#host = host;
  }

  /** If `create` throws, the stream closes with that error. Streams are opened from timers, where a throw would be fatal. */
  start(create: (listener: CallListener) => SubchannelCall): void {
    try {
      this.#call = create(this);
      this.#call.startRead();
    } catch (error) {
      this.#end(asLogLogError(error));
    }
  }

  onMessage(run: (reply: Reply) => void): void {
    this.#onMessage = run;
  }

  write(request: Request, onSent?: () => void): void {
    if (this.isClosed || this.#isFinished) return;
    let message: Buffer;
    try {
      message = this.#method.requestSerialize(request);
    } catch (error) {
      return this.#fail(grpcStatus.INTERNAL, `cannot encode the request: ${String(error)}`);
    }
    if (message.length > messageBytesMax)
      return this.#fail(grpcStatus.RESOURCE_EXHAUSTED, `request exceeds ${messageBytesMax} bytes`);
    const frame = Buffer.allocUnsafe(prefixBytes + message.length);
    frame.writeUInt8(0, 0);
    frame.writeUInt32BE(message.length, 1);
    message.copy(frame, prefixBytes);
    if (!this.#method.requestStream) this.#requestBytes = frame.length;
    this.#call?.sendMessageWithContext(onSent === undefined ? {} : { callback: onSent }, frame);
  }

  finish(): void {
    this.#isFinished = true;
    this.#call?.halfClose();
  }

  /**
   * Cancelling a call resets its HTTP/2 stream, and nghttp2 terminates a connection after 1,000 resets plus 33 per
   * second. So only a call that can change the log is cancelled at once, and a read gets some time to complete.
   */
  close(): void {
    if (this.isClosed) return;
    this.#end(undefined);
    if (this.#method.outcome === 'unknown') return this.cancel();
    // The node ends a half-closed tail when it has used up its credits or reached the end of the log.
    this.finish();
    this.#host.abandoned.set(this, this.#host.nowMs());
  }

  cancel(): void {
    this.#fail(grpcStatus.CANCELLED, 'cancelled by the client');
  }

  onReceiveMetadata(): void {}

  onReceiveMessage(frame: Buffer): void {
    this.#call?.startRead();
    if (this.isClosed) return;
    let reply: Reply;
    try {
      if (frame[0] !== 0) throw new Error('it is compressed');
      reply = this.#method.responseDeserialize(frame.subarray(prefixBytes));
    } catch (error) {
      return this.#fail(grpcStatus.INTERNAL, `cannot decode the reply: ${String(error)}`);
    }
    this.#onMessage(reply);
  }

  onReceiveStatus(status: StatusObject): void {
    this.#host.abandoned.delete(this);
    if (this.isClosed) return;
    const { outcome } = this.#method;
    const code: number = status.code;
    if (code !== 0) this.#end(this.#host.errorOf(status, outcome, this.#requestBytes));
    else this.#end(this.#isFinished ? undefined : closedByNode(outcome));
  }

  #fail(code: number, details: string): void {
    this.#call?.cancelWithStatus(code, details);
  }

  /** The caller must have its stream, and have returned from `close`, before the handler runs. */
  #end(error: LogLogError | undefined): void {
    this.isClosed = true;
    void Promise.resolve().then(() => this.#handlers.onClose(error));
  }
}

export function closedByNode(outcome: Outcome): LogLogError {
  return new LogLogError('UNAVAILABLE', 'node closed the stream', { outcome });
}
