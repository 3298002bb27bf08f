/** What a gateway learns from applied commands to time the claims of its workers. None of it affects the state. */
import type { Clock } from '../../common/clock.js';
import type { Applied } from '../state/apply.js';
import { groupsMax } from '../state/groups.js';

export class WorkTurns {
  /** True from the opening of the gateway until the next command: `logMs` can be behind by the age of the last one. */
  isAfterReplay = false;
  readonly #clock: Clock;
  /** By group, the worker that claimed last, if it had capacity to spare. */
  readonly #waiting = new Map<string, number>();
  /** How far the leader's time is ahead of the monotonic clock, by the best evidence and by the last command. */
  #offsetMs: number | undefined;
  #lastOffsetMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The leader's time, as far as it can be derived from the commands. The local clock may be wrong. */
  get logMs(): number {
    return this.#offsetMs === undefined
      ? this.#clock.wallMs()
      : this.#clock.monotonicMs() + this.#offsetMs;
  }

  applied(timeMs: number, { turn }: Applied): void {
    this.isAfterReplay = false;
    this.#lastOffsetMs = timeMs - this.#clock.monotonicMs();
    // A command that is replayed or arrives late is older than it appears.
    this.#offsetMs = Math.max(this.#offsetMs ?? -Infinity, this.#lastOffsetMs);
    if (turn === undefined) return;
    if (this.#waiting.size > groupsMax) this.#waiting.clear();
    if (turn.hasCapacity) this.#waiting.set(turn.group, turn.worker);
    else this.#waiting.delete(turn.group);
  }

  /** An own command has just been applied, so the last one is recent. A new leader's clock may be behind the old one's. */
  synchronize(): void {
    this.#offsetMs = this.#lastOffsetMs;
  }

  /** All replicas see new work at once. If all their workers claimed it, all but one would write an entry in vain. */
  isAnothersTurn(group: string, worker: number): boolean {
    return (this.#waiting.get(group) ?? worker) !== worker;
  }
}
