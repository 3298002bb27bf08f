/** Counts the calls in progress after a signal, and detects when nothing else keeps the process alive; see keep-alive.ts. */
import timers from 'node:timers';
import { deferred } from '../common/call-scope.js';
import { setReleased, watchCalls } from '../common/keep-alive.js';

// Taken now, because the tests of an application may replace them.
const { setInterval, clearInterval } = timers;

/** The process stays alive for one to two of these after a call, in case the next one follows from a timer of LogLog. */
const lingerMs = 50;

export class IdleProcess {
  #calls = 0;
  #hasRecentCall = false;
  #noCalls = deferred<void>();
  /** The only handle of LogLog that keeps a released process alive. */
  #keeper: NodeJS.Timeout | undefined;
  #onIdle: (() => void) | undefined;

  /** Counts the calls that begin from now on. */
  start(): void {
    watchCalls((call) => {
      this.#calls += 1;
      this.#keeper ??= setInterval(this.#checkKeeper, lingerMs);
      return call.finally(this.#onSettled);
    });
  }

  /** Resolves at the next moment without a call. */
  async withoutCalls(): Promise<void> {
    if (this.#calls > 0) await this.#noCalls.promise;
  }

  /** Lets the event loop run empty, and then calls `onIdle` once. LogLog keeps the process alive again from then on. */
  release(onIdle: () => void): void {
    if (this.#onIdle !== undefined) return;
    this.#onIdle = () => {
      this.stop();
      onIdle();
    };
    process.once('beforeExit', this.#onIdle);
    setReleased(true);
  }

  /** Undoes `release`. */
  retain(): void {
    if (this.#onIdle !== undefined) process.off('beforeExit', this.#onIdle);
    this.#onIdle = undefined;
    setReleased(false);
  }

  /** Undoes `start` and `release`. */
  stop(): void {
    this.retain();
    watchCalls(undefined);
    clearInterval(this.#keeper);
    this.#keeper = undefined;
  }

  readonly #onSettled = (): void => {
    this.#hasRecentCall = true;
    this.#calls -= 1;
    if (this.#calls > 0) return;
    this.#noCalls.resolve();
    this.#noCalls = deferred();
  };

  readonly #checkKeeper = (): void => {
    if (this.#calls === 0 && !this.#hasRecentCall) {
      clearInterval(this.#keeper);
      this.#keeper = undefined;
    }
    this.#hasRecentCall = false;
  };
}
