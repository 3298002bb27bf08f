/** Keeps a released process alive during its calls, like a socket with an idle timeout; see keep-alive.ts. */
import timers from 'node:timers';
import type { Keeper } from '../common/keep-alive.js';
import { outageMsMax } from '../common/keep-alive.js';
import { systemClock } from '../common/system.js';

// Taken now, because the tests of an application may replace them.
const { setTimeout, clearTimeout } = timers;

export class CallKeeper implements Keeper {
  /** What remains of `outageMsMax`. Only time with a call in progress uses it up. */
  #leftMs = outageMsMax;
  /** Set while calls are in progress. */
  #held: { readonly timer: NodeJS.Timeout; readonly sinceMs: number } | undefined;

  ref(): void {
    this.#held ??= {
      timer: setTimeout(() => {}, Math.max(0, this.#leftMs)),
      sinceMs: systemClock.monotonicMs(),
    };
  }

  unref(): void {
    if (this.#held === undefined) return;
    clearTimeout(this.#held.timer);
    this.#leftMs -= systemClock.monotonicMs() - this.#held.sinceMs;
    this.#held = undefined;
  }

  onReply(): void {
    const isHeld = this.#held !== undefined;
    this.unref();
    this.#leftMs = outageMsMax;
    if (isHeld) this.ref();
  }
}
