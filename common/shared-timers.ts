/** Timeouts of concurrent calls, which almost never expire. A Node.js timer for each is a tenth of an append's cost. */
import type { Clock, Timer } from './clock.js';

/** Timeouts of equal length that start within this time share a timer, so one may expire that much early. */
const windowMs = 1;

/** Shorter timeouts are exact. */
const sharedDelayMsMin = 1000;

interface Shared {
  readonly startMs: number;
  readonly delayMs: number;
  readonly timer: Timer;
  /** In the order of their start; undefined once cancelled. */
  readonly callbacks: ((() => void) | undefined)[];
  /** The number of callbacks that are not cancelled. At 0, the timer is cancelled too, and none may join. */
  active: number;
}

export class SharedTimers implements Pick<Clock, 'after'> {
  readonly #clock: Clock;
  #latest: Shared | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  after(delayMs: number, run: () => void): Timer {
    if (delayMs < sharedDelayMsMin) return this.#clock.after(delayMs, run);
    const shared = this.#sharedFor(delayMs);
    const index = shared.callbacks.push(run) - 1;
    shared.active += 1;
    return {
      cancel() {
        if (shared.callbacks[index] === undefined) return;
        shared.callbacks[index] = undefined;
        shared.active -= 1;
        if (shared.active === 0) shared.timer.cancel();
      },
    };
  }

  #sharedFor(delayMs: number): Shared {
    const nowMs = this.#clock.monotonicMs();
    const latest = this.#latest;
    if (latest?.delayMs === delayMs && latest.active > 0 && nowMs - latest.startMs < windowMs)
      return latest;
    const callbacks: Shared['callbacks'] = [];
    const timer = this.#clock.after(delayMs, () => callbacks.forEach((run) => run?.()));
    this.#latest = { startMs: nowMs, delayMs, timer, callbacks, active: 0 };
    return this.#latest;
  }
}
