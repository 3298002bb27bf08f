/** The jobs and locks that this process holds, so that a shutdown can let them finish. */
import { deferred } from '../../common/call-scope.js';

export class RunningWork {
  /** Set by a shutdown. Workers then claim no more jobs. */
  isStopping = false;
  #count = 0;
  #idle = deferred<void>();

  /** Adds to the number of things in progress, or subtracts from it. */
  add(change: number): void {
    this.#count += change;
    if (this.#count > 0 || !this.isStopping) return;
    this.#idle.resolve();
    this.#idle = deferred();
  }

  /** Resolves when nothing is in progress. */
  stop(): Promise<void> {
    this.isStopping = true;
    return this.#count === 0 ? Promise.resolve() : this.#idle.promise;
  }
}
