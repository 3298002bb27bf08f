/**
 * Calls of one connection whose result is no longer wanted. Cancelling a call resets its HTTP/2 stream, and nghttp2
 * terminates a connection after 1,000 resets plus 33 per second. So a read gets some time to complete instead.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Outcome } from '../../proto/errors.js';

const graceMs = 1000;

interface Call {
  cancel(): void;
}

export class AbandonedCalls {
  readonly #clock: Clock;
  readonly #timers = new Map<Call, Timer>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A call that can change the log has the outcome `unknown`, and is cancelled at once. */
  add(call: Call, outcome: Outcome): void {
    if (outcome === 'unknown' || this.#isClosed) call.cancel();
    else
      this.#timers.set(
        call,
        this.#clock.after(graceMs, () => this.#cancel(call)),
      );
  }

  ended(call: Call): void {
    this.#timers.get(call)?.cancel();
    this.#timers.delete(call);
  }

  close(): void {
    this.#isClosed = true;
    for (const call of this.#timers.keys()) this.#cancel(call);
  }

  #cancel(call: Call): void {
    this.ended(call);
    call.cancel();
  }
}
