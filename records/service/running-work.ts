/** The jobs and locks that this process holds, so that a shutdown can let them finish. */
import { deferred } from '../../common/call-scope.js';

/** In the warning about unfinished jobs. */
const namesMax = 10;

export interface RunningWorker {
  /** With BullMQ's prefix. */
  readonly queue: string;
  readonly jobIds: ReadonlySet<string>;
  /** Whether a handler is running for which the application waits, in `worker.close()` or `worker.pause()`. */
  readonly isAwaited: () => boolean;
}

export class RunningWork {
  /** From their first claim until they are closed. */
  readonly workers = new Set<RunningWorker>();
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

  get hasAwaitedJobs(): boolean {
    return [...this.workers].some(({ isAwaited }) => isAwaited());
  }

  unfinished(): { names: string[]; count: number } {
    const names = [...this.workers].flatMap(({ queue, jobIds }) =>
      [...jobIds].map((id) => `${queue}:${id}`),
    );
    return { names: names.slice(0, namesMax), count: names.length };
  }

  /** Resolves when nothing is in progress. */
  stop(): Promise<void> {
    this.isStopping = true;
    return this.#count === 0 ? Promise.resolve() : this.#idle.promise;
  }
}
