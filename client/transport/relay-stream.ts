/**
 * The client's side of one `RelayStream` (server/api/relay-stream-call.ts). It is `opening` until the node's first message,
 * then `open`, `draining` while it only awaits replies, and finally `closed`.
 *
 * Node.js writes one message of a stream per turn of the event loop. So calls that arrive during a write share the next
 * message, and those that do not fit into it are declined. So are all of them in a busy process, where another turn could
 * cost a lease.
 */
import { listenForAbort } from '../../common/abort-listeners.js';
import { reasonOf } from '../../common/call-scope.js';
import { tracing } from '../../common/tracing.js';
import { errorFromWire } from '../../proto/error-codec.js';
import { LogLogError } from '../../proto/errors.js';
import type { TraceHeader } from '../../proto/messages.js';
import type { RelayReply, RelayRequest } from '../../proto/relay.js';
import { relayBytesMax } from '../../proto/relay.js';
import type { RelayStreamReply, RelayStreamRequest } from '../../proto/relay-stream.js';
import { smallMessageBytesMax, streamedCallsMax } from '../../proto/relay-stream.js';
import type { MessageStream, StreamHandlers } from './remote-service.js';
import type { Clock } from '../../common/clock.js';

/** Upper bounds of the encoded tags, lengths and numbers. */
const callFramingBytes = 32;
const headerFramingBytes = 12;
const idBytes = 10;

const cancellationsPerMessageMax = Math.floor(smallMessageBytesMax / idBytes);

/** The event loop counts as busy unless a write has begun and ended within this time. */
const quickTurnMsMax = 50;

export type RelayMessages = Pick<
  MessageStream<RelayStreamRequest, RelayStreamReply>,
  'onMessage' | 'write' | 'close'
>;

export type CallEnding = 'answered' | 'lost';

/** A connection, over gRPC or in the simulator. */
export interface RelayCarrier {
  unary(request: RelayRequest, signal: AbortSignal, token: string | undefined): Promise<RelayReply>;
  open(handlers: StreamHandlers, token: string | undefined): RelayMessages;
  /** Called when a call on the stream begins. The result is called when it ends. */
  track?(): (ending: CallEnding) => void;
}

export interface SizedCall {
  readonly request: RelayRequest;
  readonly trace: TraceHeader[];
  /** An upper bound of the call's share of a message. */
  readonly bytes: number;
}

interface PendingCall {
  readonly id: number;
  readonly request: RelayRequest;
  readonly trace: TraceHeader[];
  readonly signal: AbortSignal;
  readonly resolve: (reply: RelayReply | Promise<RelayReply>) => void;
  readonly reject: (error: LogLogError) => void;
  readonly unlisten: () => void;
  readonly onEnd: ((ending: CallEnding) => void) | undefined;
  readonly pieces: Buffer[];
  replyBytes: number;
}

export class RelayStream {
  readonly token: string | undefined;
  wasServed = false;
  readonly #carrier: RelayCarrier;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #messageBytesMax: number;
  readonly #messages: RelayMessages;
  readonly #calls = new Map<number, PendingCall>();
  #state: 'opening' | 'open' | 'draining' | 'closed' = 'opening';
  #lastId = 0;
  #lastSentId = 0;
  /** The encoded size of the calls after `#lastSentId`. */
  #unsentBytes = 0;
  readonly #unsentCancellations: number[] = [];
  #isWriting = false;
  #writeStartMs = -Infinity;
  /** When the last completed write began. */
  #sentStartMs = -Infinity;

  constructor(
    carrier: RelayCarrier,
    token: string | undefined,
    clock: Pick<Clock, 'monotonicMs'>,
    messageBytesMax: number,
  ) {
    this.#messageBytesMax = messageBytesMax;
    this.#clock = clock;
    this.token = token;
    this.#carrier = carrier;
    this.#messages = carrier.open({ onClose: (error) => this.#onClose(error) }, token);
    this.#messages.onMessage((reply) => this.#receive(reply));
  }

  get isRetired(): boolean {
    return this.#state === 'draining' || this.#state === 'closed';
  }

  /** Returns undefined if the stream does not take the call. */
  offer(
    { request, trace, bytes }: SizedCall,
    signal: AbortSignal,
  ): Promise<RelayReply> | undefined {
    if (this.#state !== 'open' || this.#calls.size >= streamedCallsMax || signal.aborted)
      return undefined;
    if (this.#isWriting && this.#clock.monotonicMs() - this.#sentStartMs > quickTurnMsMax)
      return undefined;
    const unsentBytes = this.#unsentBytes + bytes;
    if (unsentBytes > this.#messageBytesMax) return undefined;
    this.#unsentBytes = unsentBytes;
    return new Promise((resolve, reject) => {
      const call: PendingCall = {
        id: (this.#lastId += 1),
        request,
        trace,
        signal,
        resolve,
        reject,
        unlisten: listenForAbort(signal, () => this.#cancel(call, reasonOf(signal))),
        onEnd: this.#carrier.track?.(),
        pieces: [],
        replyBytes: 0,
      };
      this.#calls.set(call.id, call);
      if (!this.#isWriting) this.#writeNext();
    });
  }

  /** Takes no more calls, and closes after the last reply. */
  drain(): void {
    if (this.#state === 'closed') return;
    this.#state = this.#calls.size > 0 ? 'draining' : 'closed';
    if (this.#state === 'closed') this.#messages.close();
  }

  readonly #writeNext = (): void => {
    const message = this.#state === 'closed' ? undefined : this.#takeUnsent();
    this.#isWriting = message !== undefined;
    this.#sentStartMs = this.#writeStartMs;
    if (message === undefined) return;
    this.#writeStartMs = this.#clock.monotonicMs();
    this.#messages.write(message, this.#writeNext);
  };

  /** Cancellations go first, so that the node never counts more calls than the client. */
  #takeUnsent(): RelayStreamRequest | undefined {
    if (this.#unsentCancellations.length > 0)
      return { cancelled: this.#unsentCancellations.splice(0, cancellationsPerMessageMax) };
    const calls = [];
    while (this.#lastSentId < this.#lastId) {
      const call = this.#calls.get((this.#lastSentId += 1));
      if (call === undefined) continue;
      const { clusterId, service, appends, payload } = call.request;
      calls.push({ id: call.id, clusterId, service, appends, trace: call.trace, payload });
    }
    this.#unsentBytes = 0;
    return calls.length > 0 ? { calls } : undefined;
  }

  #receive(reply: RelayStreamReply): void {
    this.wasServed = true;
    if (this.#state === 'opening') this.#state = 'open';
    if (reply.lastAccepted !== undefined) {
      this.drain();
      return this.#repeatAfter(reply.lastAccepted);
    }
    const call = this.#calls.get(reply.id);
    if (call === undefined) return;
    const { pieces } = call;
    pieces.push(reply.payload);
    call.replyBytes += reply.payload.length;
    if (call.replyBytes > relayBytesMax) {
      const message = `the node sent a relayed reply of more than ${relayBytesMax} bytes`;
      return this.#cancel(call, new LogLogError('INTERNAL', message, { outcome: 'unknown' }));
    }
    if (reply.more) return;
    this.#remove(call, 'answered');
    if (reply.error !== null) call.reject(errorFromWire(reply.error));
    else call.resolve({ payload: pieces.length === 1 ? reply.payload : Buffer.concat(pieces) });
  }

  #cancel(call: PendingCall, reason: LogLogError): void {
    this.#remove(call, 'lost');
    call.reject(reason);
    if (call.id <= this.#lastSentId) this.#unsentCancellations.push(call.id);
    if (!this.#isWriting) this.#writeNext();
  }

  /** Repeats the calls that the node has not executed and never will. */
  #repeatAfter(lastId: number): void {
    for (const call of this.#calls.values()) {
      if (call.id <= lastId) continue;
      this.#remove(call, 'lost');
      call.resolve(this.#carrier.unary(call.request, call.signal, this.token));
    }
  }

  /** The stream's status says nothing about the outcome of a single call. */
  #onClose(cause: LogLogError | undefined): void {
    this.#state = 'closed';
    this.#repeatAfter(this.#lastSentId);
    const message = cause?.message ?? 'node closed the stream';
    for (const call of this.#calls.values()) {
      this.#remove(call, 'lost');
      call.reject(new LogLogError('UNAVAILABLE', message, { outcome: 'unknown', cause }));
    }
  }

  #remove(call: PendingCall, ending: CallEnding): void {
    this.#calls.delete(call.id);
    call.unlisten();
    call.onEnd?.(ending);
    if (this.#state === 'draining') this.drain();
  }
}

export function sizedCall(request: RelayRequest): SizedCall {
  const trace = currentTrace();
  return { request, trace, bytes: encodedBytes(request, trace) };
}

function currentTrace(): TraceHeader[] {
  const headers = tracing()?.headers();
  return headers ? Object.entries(headers).map(([name, value]) => ({ name, value })) : [];
}

function encodedBytes(
  { service, clusterId = '', payload }: RelayRequest,
  trace: readonly TraceHeader[],
): number {
  let bytes = callFramingBytes + Buffer.byteLength(service) + Buffer.byteLength(clusterId);
  for (const { name, value } of trace)
    bytes += headerFramingBytes + Buffer.byteLength(name + value);
  return bytes + payload.length;
}
