/**
 * Chooses how the relayed calls of one connection travel. A message on an open stream costs much less than a unary call,
 * so the first successful call opens a stream for the later ones. No call waits for a stream: it is unary instead.
 *
 * Small and large calls have separate streams. A large message may wait for memory on the node and block its stream, which
 * must not delay the renewal of a lease.
 */
import type { Clock } from '../../common/clock.js';
import type { RelayReply, RelayRequest } from '../../proto/relay.js';
import { relayMessageBytesMax, smallMessageBytesMax } from '../../proto/relay-stream.js';
import type { RelayCarrier } from './relay-stream.js';
import { RelayStream, sizedCall } from './relay-stream.js';
import { slowAttemptMs, slowCheckMs } from '../timing.js';

/** The stream for the calls of one size class. */
interface Lane {
  readonly messageBytesMax: number;
  stream: RelayStream | undefined;
  openedMs: number;
}

export class RelayCalls {
  readonly #carrier: RelayCarrier;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #small = emptyLane(smallMessageBytesMax);
  readonly #large = emptyLane(relayMessageBytesMax);
  #isClosed = false;

  constructor(carrier: RelayCarrier, clock: Pick<Clock, 'monotonicMs'>) {
    this.#carrier = carrier;
    this.#clock = clock;
  }

  call(request: RelayRequest, signal: AbortSignal, token?: string): Promise<RelayReply> {
    const call = sizedCall(request);
    if (call.bytes > relayMessageBytesMax) return this.#carrier.unary(request, signal, token);
    const lane = call.bytes > smallMessageBytesMax ? this.#large : this.#small;
    // The node checks every call against the token that opened its stream.
    if (lane.stream?.token !== token) lane.stream?.drain();
    return lane.stream?.offer(call, signal) ?? this.#callUnary(lane, request, signal, token);
  }

  /** Calls in flight continue, as unary calls do. */
  close(): void {
    this.#isClosed = true;
    this.#small.stream?.drain();
    this.#large.stream?.drain();
  }

  async #callUnary(
    lane: Lane,
    request: RelayRequest,
    signal: AbortSignal,
    token: string | undefined,
  ): Promise<RelayReply> {
    const reply = await this.#carrier.unary(request, signal, token);
    if (this.#isClosed || lane.stream?.isRetired === false) return reply;
    const nowMs = this.#clock.monotonicMs();
    // The pause limits the cost of a token that changes with every call.
    if (nowMs - lane.openedMs >= (lane.stream?.wasServed ? slowCheckMs : slowAttemptMs)) {
      lane.openedMs = nowMs;
      lane.stream = new RelayStream(this.#carrier, token, this.#clock, lane.messageBytesMax);
    }
    return reply;
  }
}

function emptyLane(messageBytesMax: number): Lane {
  return { messageBytesMax, stream: undefined, openedMs: -Infinity };
}
