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

/** How far steady time was ahead of the wall clock in an earlier process. It keeps TTLs running in short-lived programs. */
export interface SavedLead {
  /** Returns 0 if nothing is saved, or if the wall clock may have been stepped since. */
  load(): number;
  save(leadMs: number): void;
}

export class SteadyTime {
  readonly #clock: Clock;
  readonly #saved: SavedLead | undefined;
  #savedLeadMs = 0;
  /** The largest recent difference between the steady time of a command and the monotonic time at which it was applied. */
  #offsetMs = -Infinity;

  constructor(clock: Clock, saved?: SavedLead) {
    this.#saved = saved;
    this.#clock = clock;
  }

  get leastMs(): number {
    return Math.max(0, Math.floor(this.#clock.monotonicMs() + this.#offsetMs));
  }

  get forCommand(): ReplicaTimes {
    return { steadyMs: this.leastMs, wallMs: Math.max(0, Math.floor(this.#clock.wallMs())) };
  }

  applied({ steadyMs }: Root): void {
    if (steadyMs === undefined) return;
    const offsetMs = steadyMs - this.#clock.monotonicMs();
    if (offsetMs > this.#offsetMs || offsetMs < this.#offsetMs - lagMsMax)
      this.#offsetMs = offsetMs;
  }

  /**
   * The wall clock alone cannot measure how long the node was stopped, because a correction looks like elapsed time. A stop
   * therefore counts only if the saved lead is still valid.
   */
  opened(root: Root): void {
    this.applied(root);
    this.#savedLeadMs = this.#saved?.load() ?? 0;
    // The last command may be from a process that did not use the saved lead, or from another history.
    const leadMs = Math.min(this.#savedLeadMs, (root.steadyMs ?? 0) - (root.wallMs ?? 0));
    if (leadMs <= 0) return;
    const offsetMs = this.#clock.wallMs() + leadMs - this.#clock.monotonicMs();
    this.#offsetMs = Math.max(this.#offsetMs, offsetMs);
  }

  /** Call it when an own command has just been applied. It writes only after a step of the wall clock. */
  saveLead(): void {
    if (this.#saved === undefined) return;
    const leadMs = Math.max(0, this.leastMs - Math.ceil(this.#clock.wallMs()));
    if (Math.abs(leadMs - this.#savedLeadMs) <= lagMsMax) return;
    this.#savedLeadMs = leadMs;
    this.#saved.save(leadMs);
  }

  /** The state may now be from another history, whose steady time is lower. */
  reset(): void {
    this.#offsetMs = -Infinity;
  }
}
