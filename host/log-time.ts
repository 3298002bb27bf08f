/**
 * An estimate of the time that the leader would give a command now. Reads use it to tell what has expired, and upkeep to
 * tell what is due. It never affects the state.
 */
import type { Clock } from '../common/clock.js';

export class LogTime {
  readonly #clock: Clock;
  /** The time of the last command minus the monotonic time at which it was applied. */
  #lastOffsetMs = -Infinity;
  /** The largest such difference since the last own command: a replayed or delayed command is older than it appears. */
  #offsetMs = -Infinity;
  /** How far the leader's clock was ahead of this one at the last own command. */
  #skewMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The later of two estimates, because the last command may be old, and the wall clock may be behind. */
  get nowMs(): number {
    const clock = this.#clock;
    return Math.floor(
      Math.max(clock.monotonicMs() + this.#offsetMs, clock.wallMs() + (this.#skewMs ?? 0)),
    );
  }

  /** False before the first own command. Until then, the estimate is as wrong as the wall clock. */
  get isSynchronized(): boolean {
    return this.#skewMs !== undefined;
  }

  applied(timeMs: number): void {
    this.#lastOffsetMs = timeMs - this.#clock.monotonicMs();
    this.#offsetMs = Math.max(this.#offsetMs, this.#lastOffsetMs);
  }

  /** Call it when an own command has just been applied. A new leader's clock may be behind that of the previous one. */
  synchronize(): void {
    this.#offsetMs = this.#lastOffsetMs;
    this.#skewMs = this.#clock.monotonicMs() + this.#offsetMs - this.#clock.wallMs();
  }
}
