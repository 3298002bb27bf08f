/** Counts the calls in progress after a signal, and detects when nothing else keeps the process alive; see keep-alive.ts. */
import timers from 'node:timers';
import { deferred } from '../common/call-scope.js';
import { setReleased, watchCalls } from '../common/keep-alive.js';

// Taken now, because the tests of an application may replace them.
const { setImmediate, setInterval, clearInterval } = timers;

/** The process stays alive for one to two of these after a call, in case the next one follows from a timer of LogLog. */
const lingerMs = 50;

/**
 * Calls stop keeping the process alive when none has succeeded for this long, which exceeds their deadlines. During an
 * outage, the Socket.IO adapter repeats its calls without end.
 */
const outageMsMax = 32_000;

export class IdleProcess {
  #calls = 0;
  #hasRecentCall = false;
  /** The time for which calls have been in progress since one has succeeded. */
  #outageMs = 0;
  #noCalls = deferred<void>();
  /** The only handle of LogLog that keeps a released process alive. */
  #keeper: NodeJS.Timeout | undefined;
  /** Set while the process is released. */
  #steps: (() => void)[] | undefined;

  /** Counts the calls that begin from now on. */
  start(): void {
    watchCalls(async (call) => {
      this.#calls += 1;
      this.#keeper ??= setInterval(this.#checkKeeper, lingerMs);
      try {
        const result = await call;
        this.#outageMs = 0;
        return result;
      } finally {
        this.#onSettled();
      }
    });
  }

  /** Resolves at the next moment without a call. */
  async withoutCalls(): Promise<void> {
    if (this.#calls > 0) await this.#noCalls.promise;
  }

  /**
   * Lets the event loop run empty before each step, and once more at first, because the application's own listeners for
   * `beforeExit` may have work to do. From the last step on, LogLog keeps the process alive again.
   */
  release(...steps: (() => void)[]): void {
    if (this.#steps !== undefined) return;
    this.#steps = [() => {}, ...steps];
    process.on('beforeExit', this.#onIdle);
    setReleased(true);
  }

  /** Undoes `release`. */
  retain(): void {
    process.off('beforeExit', this.#onIdle);
    this.#steps = undefined;
    setReleased(false);
  }

  /** Undoes `start` and `release`. */
  stop(): void {
    this.retain();
    watchCalls(undefined);
    this.#stopKeeper();
  }

  readonly #onIdle = (): void => {
    const step = this.#steps?.shift();
    if (this.#steps?.length === 0) this.stop();
    // Node.js emits the event again only if the event loop has had work since.
    else setImmediate(() => {});
    step?.();
  };

  #onSettled(): void {
    this.#hasRecentCall = true;
    this.#calls -= 1;
    if (this.#calls > 0) return;
    this.#noCalls.resolve();
    this.#noCalls = deferred();
  }

  readonly #checkKeeper = (): void => {
    if (this.#calls > 0) this.#outageMs += lingerMs;
    const isBusy = this.#calls > 0 || this.#hasRecentCall;
    if (!isBusy || this.#outageMs > outageMsMax) this.#stopKeeper();
    this.#hasRecentCall = false;
  };

  #stopKeeper(): void {
    clearInterval(this.#keeper);
    this.#keeper = undefined;
  }
}
