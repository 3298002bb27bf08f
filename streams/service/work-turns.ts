/** What a gateway learns from applied commands to time the claims of its workers. None of it affects the state. */
import type { Applied } from '../state/apply.js';
import { groupsMax } from '../state/groups.js';

export class WorkTurns {
  /** True from the opening of the gateway until the next command. The estimate of the log's time may be far behind then. */
  isAfterReplay = false;
  /** By group, the worker that claimed last, if it had capacity to spare. */
  readonly #waiting = new Map<string, number>();

  applied({ turn }: Applied): void {
    this.isAfterReplay = false;
    if (turn === undefined) return;
    if (this.#waiting.size > groupsMax) this.#waiting.clear();
    if (turn.hasCapacity) this.#waiting.set(turn.group, turn.worker);
    else this.#waiting.delete(turn.group);
  }

  /** All replicas see new work at once. If all their workers claimed it, all but one would write an entry in vain. */
  isAnothersTurn(group: string, worker: number): boolean {
    return (this.#waiting.get(group) ?? worker) !== worker;
  }
}
