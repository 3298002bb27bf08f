/**
 * The time for which this thread has been running. A timer that fires late reveals a pause, as by SIGSTOP, a debugger or a
 * blocked event loop. The timer runs only while something is being measured.
 */
import type { Clock, Timer } from '../common/clock.js';

/** Up to this much of each pause is not detected. */
const tickMs = 2000;

export class AwakeTime {
  readonly #clock: Clock;
  readonly #closing: AbortSignal;
  #users = 0;
  #timer: Timer | undefined;
  /** When the timer should fire, on the monotonic clock. */
  #dueMs = Infinity;
  #pausedMs = 0;

  constructor(clock: Clock, closing: AbortSignal) {
    this.#clock = clock;
    this.#closing = closing;
    closing.addEventListener('abort', () => this.#timer?.cancel(), { once: true });
  }

  /** The monotonic time, less the pauses between `begin` and `end`. */
  nowMs(nowMs = this.#clock.monotonicMs()): number {
    if (nowMs > this.#dueMs) {
      this.#pausedMs += nowMs - this.#dueMs;
      this.#dueMs = nowMs;
    }
    return nowMs - this.#pausedMs;
  }

  begin(): void {
    this.#users += 1;
    if (this.#timer === undefined) this.#tick();
  }

  end(): void {
    this.#users -= 1;
  }

  readonly #tick = (): void => {
    this.nowMs();
    const isNeeded = this.#users > 0 && !this.#closing.aborted;
    this.#dueMs = isNeeded ? this.#clock.monotonicMs() + tickMs : Infinity;
    this.#timer = isNeeded ? this.#clock.after(tickMs, this.#tick) : undefined;
  };
}
