/**
 * Threads whose temporary node has stopped. A test suite opens one node after another, and a new thread spends most of its
 * time loading and compiling code. The node does not run in the test's own thread, where fake timers and mocks would reach it.
 */
import type { Worker } from 'node:worker_threads';
import type { Clock } from '../../common/clock.js';

export const idleThreadsMax = 4;
export const idleMsMax = 3000;

/** Bounds the memory that stopped nodes leave behind in a thread. */
export const usesMax = 50;

type IdleWorker = Pick<Worker, 'ref' | 'unref' | 'terminate'> & NodeJS.EventEmitter;

interface Idle<Thread> {
  readonly worker: Thread;
  readonly remove: () => void;
  /** Referenced here, because a background timer does not keep its callback alive. */
  readonly end: () => void;
}

export class IdleThreads<Thread extends IdleWorker = Worker> {
  readonly #timers: Pick<Clock, 'after'>;
  readonly #idle = new Set<Idle<Thread>>();
  /** A thread has a copy of the environment variables as they were at its start. */
  readonly #histories = new WeakMap<Thread, { readonly environment: string; uses: number }>();

  constructor(timers: Pick<Clock, 'after'>) {
    this.#timers = timers;
  }

  /** Returns an idle thread that was started with the same environment variables, or else the one from `start`. */
  take(environment: NodeJS.ProcessEnv, start: () => Thread): { worker: Thread; isNew: boolean } {
    const wanted = JSON.stringify(environment);
    for (const { worker, remove } of this.#idle) {
      const history = this.#histories.get(worker);
      if (history?.environment !== wanted) continue;
      history.uses += 1;
      remove();
      worker.ref();
      return { worker, isNew: false };
    }
    const worker = start();
    this.#histories.set(worker, { environment: wanted, uses: 1 });
    return { worker, isNew: true };
  }

  /** An idle thread does not keep the process alive. */
  add(worker: Thread): void {
    const [oldest] = this.#idle;
    if (this.#idle.size === idleThreadsMax) oldest?.end();
    const remove = (): void => {
      this.#idle.delete(idle);
      timer.cancel();
      worker.off('error', end).off('exit', remove);
    };
    const end = (): void => {
      remove();
      // The thread has no node whose failure could be reported.
      void worker.on('error', () => {}).terminate();
    };
    const idle = { worker, remove, end };
    const timer = this.#timers.after(idleMsMax, end);
    this.#idle.add(idle);
    worker.on('error', end).on('exit', remove).unref();
    if (this.#histories.get(worker)?.uses === usesMax) end();
  }
}
