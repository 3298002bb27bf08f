/**
 * Serves `RelayStream`. Each call on it passes through the service like a unary one, so it has its own permission check,
 * limits, trace, memory and cancellation.
 *
 * A stream is `open`, `draining` or `ended`. Draining announces the last accepted call, ignores later ones, and ends the
 * stream after the last reply. The client repeats the ignored calls as unary calls, so a stop or an overload leaves no
 * outcome in doubt.
 */
import type { Clock } from '../../common/clock.js';
import { errorToWire } from '../../proto/error-codec.js';
import { LogLogError } from '../../proto/errors.js';
import { publicError, statusFromError } from '../../proto/grpc.js';
import { batchBytesMax } from '../../proto/limits.js';
import type * as Wire from '../../proto/messages.js';
import { loglogMethods } from '../../proto/methods.js';
import type { RelayService } from '../../proto/relay.js';
import {
  relayMessageBytesMax,
  relayPieceBytesMax,
  streamedCallsMax,
} from '../../proto/relay-stream.js';
import { message } from '../../proto/schema.js';
import type { Sparse } from '../../proto/wire.js';
import { malformed } from '../../proto/wire.js';
import type { Lease } from './memory-budget.js';
import { messageOverheadBytes } from './message-reader.js';
import type { Multiplexing, ServerCall } from './server-call.js';
import { cancelledByClient, inTraceOf, queuedRepliesMax } from './server-calls.js';

const requests = message('RelayStreamRequest');
const replies = message('RelayStreamResponse');

/**
 * A burst of pieces takes at least one turn of the event loop. Bursts double while they follow each other within this
 * time, so that a fast link is filled and a slow one queues a single piece.
 */
const burstMsMax = 100;
const burstPiecesMax = 32;

/** A payload is a view, so a message stays in memory until the last of its calls has ended. */
interface HeldMessage {
  readonly bytes: number;
  readonly memory: Lease | undefined;
  calls: number;
}

interface AcceptedCall {
  readonly id: number;
  readonly controller: AbortController;
  readonly held: HeldMessage;
  /** The call's own share of the memory of its message. */
  readonly bytes: number;
  replyMemory: Lease | undefined;
}

export class RelayStreamCall {
  readonly #service: RelayService;
  readonly #stream: ServerCall;
  readonly #clock: Clock;
  readonly #report: (error: unknown) => void;
  readonly #connection: Multiplexing | undefined;
  readonly #calls = new Map<number, AcceptedCall>();
  /** The unsent rest of each long reply. The first one sends the next piece. */
  readonly #longReplies = new Map<AcceptedCall, Buffer>();
  #queuedPieces = 0;
  #burst = { startMs: -Infinity, pieces: 1 };
  #lastId = 0;
  #state: 'open' | 'draining' | 'ended' = 'open';

  /** `report` receives every error before its text is withheld from the client. */
  constructor(
    service: RelayService,
    stream: ServerCall,
    clock: Clock,
    report: (error: unknown) => void,
  ) {
    this.#service = service;
    this.#stream = stream;
    this.#clock = clock;
    this.#report = report;
    stream.start(
      {
        onMessage: (bytes) => this.#receive(bytes),
        onHalfClose: () => this.#drain(),
        onProblem: (error) =>
          error.code === 'RESOURCE_EXHAUSTED' ? this.#drain() : this.#fail(error),
        onCancelled: () => this.#cancelAll(),
      },
      1,
      relayMessageBytesMax,
    );
    this.#send({});
    this.#connection = stream.multiplex?.(() => this.#drain());
  }

  #receive(bytes: Buffer): void {
    try {
      const { cancelled, calls } = requests.decode(bytes);
      for (const id of cancelled) this.#cancel(id);
      const held = { bytes: bytes.length, memory: this.#connection?.memory.lease(), calls: 0 };
      for (const call of calls) this.#accept(call, held);
    } catch (error) {
      this.#fail(error);
    }
  }

  #accept(request: Wire.StreamedCall, held: HeldMessage): void {
    if (this.#calls.size >= streamedCallsMax) this.#drain();
    if (this.#stream.queuedMessages >= queuedRepliesMax) this.#drain();
    if (this.#state !== 'open') return;
    const { id } = request;
    if (id <= this.#lastId)
      throw malformed(`call ids must increase, got ${id} after ${this.#lastId}`);
    this.#lastId = id;
    const bytes = messageOverheadBytes + request.payload.length;
    held.calls += 1;
    held.memory?.resize(bytes + (held.calls === 1 ? held.bytes : held.memory.bytes));
    held.memory?.park();
    const call = { id, controller: new AbortController(), held, bytes, replyMemory: undefined };
    this.#calls.set(id, call);
    if (this.#calls.size === 1) this.#connection?.setIdle(false);
    void this.#answer(call, request);
  }

  async #answer(call: AcceptedCall, streamed: Wire.StreamedCall): Promise<void> {
    const { id, clusterId, service, appends, payload, trace } = streamed;
    const request =
      clusterId === '' ? { service, appends, payload } : { clusterId, service, appends, payload };
    const headers =
      trace.length === 0
        ? undefined
        : Object.fromEntries(trace.map(({ name, value }) => [name, value]));
    try {
      const reply = await inTraceOf(headers, loglogMethods.relay.path, () =>
        this.#service.relay(request, call.controller.signal, () => this.#waitForCapacity(call)),
      );
      if (!this.#calls.has(id)) return;
      if (reply.payload.length > relayPieceBytesMax) return this.#sendLong(call, reply.payload);
      this.#send({ id, payload: reply.payload });
    } catch (error) {
      this.#report(error);
      if (!this.#calls.has(id)) return;
      this.#send({ id, error: errorToWire(publicError(error)) });
    }
    this.#remove(call);
  }

  #waitForCapacity(call: AcceptedCall): Promise<void> | undefined {
    const { signal } = call.controller;
    signal.throwIfAborted();
    const lease = (call.replyMemory ??= this.#connection?.memory.lease());
    let onGranted = () => {};
    if (lease?.request(batchBytesMax + messageOverheadBytes, () => onGranted()) !== false)
      return undefined;
    return new Promise((resolve, reject) => {
      onGranted = resolve;
      signal.addEventListener('abort', () => reject(cancelledByClient()));
    });
  }

  #sendLong(call: AcceptedCall, payload: Buffer): void {
    call.replyMemory ??= this.#connection?.memory.lease();
    call.replyMemory?.resize(payload.length);
    this.#longReplies.set(call, payload);
    this.#sendBurst();
  }

  /** One burst is queued at a time, so a short reply waits for no more than that. */
  #sendBurst(): void {
    if (this.#queuedPieces > 0 || this.#longReplies.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    const isFast = nowMs - this.#burst.startMs < burstMsMax;
    const pieces = isFast ? Math.min(2 * this.#burst.pieces, burstPiecesMax) : 1;
    // A reply that is inserted again is visited again, after the others.
    for (const [call, rest] of this.#longReplies) {
      const more = rest.length > relayPieceBytesMax;
      this.#longReplies.delete(call);
      this.#send({ id: call.id, more, payload: rest.subarray(0, relayPieceBytesMax) }, () => {
        this.#queuedPieces -= 1;
        this.#sendBurst();
      });
      if (more) this.#longReplies.set(call, rest.subarray(relayPieceBytesMax));
      else this.#remove(call);
      if ((this.#queuedPieces += 1) === pieces) break;
    }
    this.#burst = { startMs: nowMs, pieces };
  }

  #send(reply: Sparse<Wire.RelayStreamResponse>, onSent?: () => void): void {
    this.#stream.send(replies.encode(reply), onSent);
  }

  #cancel(id: number): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    this.#longReplies.delete(call);
    this.#remove(call);
    call.controller.abort(cancelledByClient());
  }

  #remove(call: AcceptedCall): void {
    this.#calls.delete(call.id);
    const { held } = call;
    held.calls -= 1;
    held.memory?.resize(held.calls === 0 ? 0 : held.memory.bytes - call.bytes);
    call.replyMemory?.release();
    if (this.#calls.size > 0) return;
    this.#connection?.setIdle(true);
    this.#endIfDrained();
  }

  #drain(): void {
    if (this.#state !== 'open') return;
    this.#state = 'draining';
    this.#send({ lastAccepted: this.#lastId });
    this.#endIfDrained();
  }

  #endIfDrained(): void {
    if (this.#state !== 'draining' || this.#calls.size > 0) return;
    this.#state = 'ended';
    this.#stream.end();
  }

  #fail(error: unknown): void {
    this.#report(error);
    const { code, message } = publicError(error);
    const outcome = this.#calls.size > 0 ? 'unknown' : 'none';
    this.#cancelAll();
    this.#stream.end(statusFromError(new LogLogError(code, message, { outcome })));
  }

  #cancelAll(): void {
    this.#state = 'ended';
    for (const id of this.#calls.keys()) this.#cancel(id);
  }
}
