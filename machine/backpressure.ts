/**
 * Makes the apply loop wait for its store's disk. If that disk hangs, the commands in flight would never get their results,
 * and those without a ticket cannot be repeated elsewhere. The loop then continues in memory, within a limit.
 */
import type { Clock } from '../common/clock.js';

/** How much of the log may be applied beyond a write that hangs. */
const overrunBytesMax = 128 * 2 ** 20;

const checkMs = 250;

export class Backpressure {
  readonly #clock: Clock;
  readonly #mayOverrun: () => boolean;
  /** Set until the write that was passed has ended. */
  #overrunEnd: number | undefined;

  constructor(clock: Clock, mayOverrun: () => boolean) {
    this.#clock = clock;
    this.#mayOverrun = mayOverrun;
  }

  /** Resolves when the entry at `offset` may be applied. If a write that was passed fails, the store throws that later. */
  wait(written: Promise<void>, offset: number): Promise<void> | undefined {
    if (this.#overrunEnd !== undefined) return offset < this.#overrunEnd ? undefined : written;
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!this.#mayOverrun()) return void (timer = this.#clock.after(checkMs, check));
        this.#overrunEnd = offset + overrunBytesMax;
        resolve();
      };
      let timer = this.#clock.after(checkMs, check);
      const end = (): void => {
        timer.cancel();
        this.#overrunEnd = undefined;
      };
      written.finally(end).then(resolve, reject);
    });
  }
}
