/**
 * Chooses how the relayed calls of one connection travel. A message on an open stream costs much less than a unary call,
 * so the first successful call opens a stream for the later ones. No call waits for a stream: it is unary instead.
 */
import type { Clock } from '../../common/clock.js';
import type { RelayReply, RelayRequest } from '../../proto/relay.js';
import type { RelayCarrier } from './relay-stream.js';
import { RelayStream } from './relay-stream.js';
import { slowAttemptMs, slowCheckMs } from '../timing.js';

export class RelayCalls {
  readonly #carrier: RelayCarrier;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #stream: RelayStream | undefined;
  #openedMs = -Infinity;
  #isClosed = false;

  constructor(carrier: RelayCarrier, clock: Pick<Clock, 'monotonicMs'>) {
    this.#carrier = carrier;
    this.#clock = clock;
  }

  call(request: RelayRequest, signal: AbortSignal, token?: string): Promise<RelayReply> {
    // The node checks every call against the token that opened its stream.
    if (this.#stream?.token !== token) this.#stream?.drain();
    return this.#stream?.offer(request, signal) ?? this.#callUnary(request, signal, token);
  }

  /** Calls in flight continue, as unary calls do. */
  close(): void {
    this.#isClosed = true;
    this.#stream?.drain();
  }

  async #callUnary(
    request: RelayRequest,
    signal: AbortSignal,
    token: string | undefined,
  ): Promise<RelayReply> {
    const reply = await this.#carrier.unary(request, signal, token);
    if (this.#isClosed || this.#stream?.isRetired === false) return reply;
    const nowMs = this.#clock.monotonicMs();
    // The pause limits the cost of a token that changes with every call.
    if (nowMs - this.#openedMs >= (this.#stream?.wasServed ? slowCheckMs : slowAttemptMs)) {
      this.#openedMs = nowMs;
      this.#stream = new RelayStream(this.#carrier, token, this.#clock);
    }
    return reply;
  }
}
