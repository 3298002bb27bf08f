/** An estimate of the time that the leader would give a command now. Reads use it to tell what has expired. */
import type { Clock } from '../common/clock.js';

export class LogTime {
  readonly #clock: Clock;
  /** The time of the last command minus the monotonic time at which it was applied. */
  #offsetMs = -Infinity;
  /** How far the leader's clock was ahead of this one at the last own command. */
  #skewMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A replayed command is older than it appears, and the wall clock may be wrong, so the later of both counts. */
  get nowMs(): number {
    const clock = this.#clock;
    return Math.floor(
      Math.max(clock.monotonicMs() + this.#offsetMs, clock.wallMs() + (this.#skewMs ?? 0)),
    );
  }

  /** Until then, the estimate is as wrong as the wall clock. */
  get isSynchronized(): boolean {
    return this.#skewMs !== undefined;
  }

  applied(timeMs: number): void {
    this.#offsetMs = timeMs - this.#clock.monotonicMs();
  }

  /** An own command has just been applied, so the last one is recent. */
  synchronize(): void {
    this.#skewMs = this.#clock.monotonicMs() + this.#offsetMs - this.#clock.wallMs();
  }
}
