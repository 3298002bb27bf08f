/**
 * A replica's lower bound of steady time, the clock of TTLs (`Transaction.steadyMs`).
 *
 * The time of the log never decreases, so after a clock was set back it stands still until that has caught up. Monotonic
 * clocks keep running. Each replica therefore adds its bound to its commands: the steady time of an earlier command, plus
 * the time since it has applied that. The machine takes the later of the bound and the time of the log. It adds no offset to
 * the latter, so the time is not counted again if the clock is then corrected.
 */
import type { Clock } from '../../common/clock.js';
import type { ReplicaTimes, Root } from '../core/transaction.js';

/**
 * A command that is further behind this replica's bound may be from a replica that has just started. The bound is then
 * lowered to it, because the TTLs of that command would otherwise end early.
 */
const lagMsMax = 1000;

export class SteadyTime {
  readonly #clock: Clock;
  /** The largest recent difference between the steady time of a command and the monotonic time at which it was applied. */
  #offsetMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get leastMs(): number {
    return Math.max(0, Math.floor(this.#clock.monotonicMs() + this.#offsetMs));
  }

  get forCommand(): ReplicaTimes {
    return { steadyMs: this.leastMs, wallMs: Math.max(0, Math.floor(this.#clock.wallMs())) };
  }

  applied({ steadyMs }: Root, passedMs = 0): void {
    if (steadyMs === undefined) return;
    const offsetMs = steadyMs + passedMs - this.#clock.monotonicMs();
    if (offsetMs > this.#offsetMs || offsetMs < this.#offsetMs - lagMsMax)
      this.#offsetMs = offsetMs;
  }

  /**
   * No monotonic clock has measured the time while all nodes were stopped. A node that is alone takes it from its wall
   * clock, so that TTLs also run in a program that is started again and again. If that clock was behind the log and no
   * longer is, it may have been corrected, and tells nothing.
   */
  opened(root: Root, isAlone: boolean): void {
    const nowMs = this.#clock.wallMs();
    const { wallMs = 0, lastMs } = root;
    // A replica reads its clock a little before the leader does.
    const wasBehind = wallMs < lastMs - lagMsMax;
    const isKnown = isAlone && wallMs > 0 && !(wasBehind && nowMs >= lastMs);
    this.applied(root, isKnown ? Math.max(0, nowMs - (wasBehind ? wallMs : lastMs)) : 0);
  }

  /** The state may now be from another history, whose steady time is lower. */
  reset(): void {
    this.#offsetMs = -Infinity;
  }
}
