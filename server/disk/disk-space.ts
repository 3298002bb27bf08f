/** Repeats operations that fail because the disk is full, and reports that it is. */
import { identifyAcrossCopies } from '../../proto/copies.js';
import type { Clock } from '../../common/clock.js';
import { DiskError } from './disk.js';

const retryMs = 1000;

/** Thrown to callers of `retry` when nobody waits any longer. */
export class WaitAborted extends Error {
  static {
    identifyAcrossCopies(this, 'WaitAborted');
  }

  override readonly name = 'WaitAborted';
}

export class DiskSpace {
  /** While false, a full disk is an error like any other. */
  waits = true;
  /** Gets the reason when the disk is full, and null when it has space again. */
  onStalled: (reason: string | null) => void;
  readonly #clock: Clock;
  readonly #closed = new AbortController();
  #isFull = false;
  /** The actions that have failed, and are being repeated. */
  #waiting = 0;

  constructor(clock: Clock, onStalled: (reason: string | null) => void) {
    this.#clock = clock;
    this.onStalled = onStalled;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Ends every wait, and those that would begin later. */
  close(): void {
    this.#closed.abort();
  }

  /**
   * Runs `action` until the disk has space for it. A failed `action` must leave everything such that
   * it can run again. Rejects with WaitAborted if the wait ends first.
   */
  async retry<T>(action: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const result = await this.retryIfFull(action, signal);
    if (this.#waiting === 0) this.#report(null);
    return result;
  }

  /** Like `retry`, for an action that usually needs no space, so that its success does not end a stall. */
  retryIfFull<T>(action: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return action().catch((error: unknown) => this.#repeat(action, error, signal));
  }

  async #repeat<T>(action: () => Promise<T>, first: unknown, signal?: AbortSignal): Promise<T> {
    const closed = this.#closed.signal;
    this.#waiting += 1;
    try {
      for (let error = first; ;) {
        if (!(error instanceof DiskError) || !error.noSpace || !this.waits) throw error;
        this.#report(error.message);
        await this.#pause(signal === undefined ? closed : AbortSignal.any([closed, signal]));
        try {
          const result = await action();
          if (this.#waiting === 1) this.#report(null);
          return result;
        } catch (next) {
          error = next;
        }
      }
    } finally {
      this.#waiting -= 1;
    }
  }

  #report(reason: string | null): void {
    const isFull = reason !== null;
    if (isFull === this.#isFull) return;
    this.#isFull = isFull;
    this.onStalled(reason);
  }

  #pause(signal: AbortSignal): Promise<void> {
    return new Promise((resume, reject) => {
      const abort = () => {
        timer.cancel();
        reject(new WaitAborted('the wait for disk space was cancelled'));
      };
      const timer = this.#clock.after(retryMs, () => {
        signal.removeEventListener('abort', abort);
        resume();
      });
      if (signal.aborted) abort();
      else signal.addEventListener('abort', abort, { once: true });
    });
  }
}
