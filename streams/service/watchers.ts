/** Wakes the readers and workers that wait for a change in a stream or a group. */
import { deferred } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { Rejected } from '../state/rejected.js';

/** The most live readers on this node. */
export const watchersMax = 20_000;

export function tooManyReaders(): Rejected {
  return new Rejected(
    'RESOURCE_EXHAUSTED',
    `this node has reached its limit of ${watchersMax} live readers; retry on another node`,
  );
}

export function shuttingDown(): Rejected {
  return new Rejected('CLOSED', 'this node is shutting down; retry on another node');
}

export class Watchers {
  readonly #clock: Clock;
  readonly #byPath = new Map<string, Set<() => void>>();
  #count = 0;
  #isClosed = false;
  /** Paths of streams that have changed in this turn of the event loop. */
  #changed = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `onChange` after each change, until the returned function is called. */
  add(path: string, onChange: () => void): () => void {
    if (this.#isClosed) throw shuttingDown();
    if (this.#count >= watchersMax) throw tooManyReaders();
    const watchers = this.#byPath.get(path) ?? new Set();
    this.#byPath.set(path, watchers);
    watchers.add(onChange);
    this.#count += 1;
    return () => {
      if (!watchers.delete(onChange)) return;
      this.#count -= 1;
      if (watchers.size === 0 && this.#byPath.get(path) === watchers) this.#byPath.delete(path);
    };
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Ends all waits, and rejects new ones. */
  close(): void {
    this.#isClosed = true;
    for (const watchers of [...this.#byPath.values()]) {
      for (const onChange of [...watchers]) onChange();
    }
  }

  /** Resolves after the next change, after the timeout, or when the signal is aborted. */
  async wait(path: string, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const over = deferred<void>();
    const end = () => over.resolve();
    const remove = this.add(path, end);
    const timer = this.#clock.after(timeoutMs, end);
    signal?.addEventListener('abort', end, { once: true });
    if (signal?.aborted !== true) await over.promise;
    signal?.removeEventListener('abort', end);
    timer.cancel();
    remove();
    if (this.#isClosed) throw shuttingDown();
  }

  /** Watchers are called later, because the change is still being applied. The changes of one turn are coalesced. */
  notify(paths: readonly string[]): void {
    if (this.#count === 0) return;
    const watched = paths.filter((path) => this.#byPath.has(path));
    if (watched.length === 0) return;
    if (this.#changed.size === 0) this.#clock.soon(() => this.#tell());
    for (const path of watched) this.#changed.add(path);
  }

  notifyAll(): void {
    this.notify([...this.#byPath.keys()]);
  }

  #tell(): void {
    const changed = this.#changed;
    this.#changed = new Set();
    for (const path of changed) {
      for (const onChange of [...(this.#byPath.get(path) ?? [])]) onChange();
    }
  }
}
