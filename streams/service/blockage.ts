/**
 * A full disk can block a gateway's store for long, and callers should then try another gateway. But the store is also
 * blocked for a moment when space has returned and it is opened again, which should fail no call.
 */
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';

const blockedWaitMsMax = 1000;
const pollMs = 20;

export class Blockage {
  readonly #store: { readonly isBlocked: boolean };
  readonly #clock: Clock;
  /** Stays rejected while the store is blocked, so that only the first calls wait. */
  #end: Promise<void> | undefined;

  constructor(store: { readonly isBlocked: boolean }, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Undefined if the store is not blocked. Rejects if it has been for `blockedWaitMsMax`. */
  end(): Promise<void> | undefined {
    this.#end = this.#store.isBlocked ? (this.#end ?? this.#wait()) : undefined;
    return this.#end;
  }

  async #wait(): Promise<void> {
    for (let waitedMs = 0; waitedMs < blockedWaitMsMax; waitedMs += pollMs) {
      await new Promise<void>((resolve) => this.#clock.after(pollMs, resolve));
      if (this.#store.isBlocked) continue;
      this.#end = undefined;
      return;
    }
    throw storeIsFull();
  }
}

/** Callers try another gateway, and live readers continue later. */
export function storeIsFull(): LogLogError {
  const message = "the disk of this gateway's store is full; streams resume when it has space";
  return new LogLogError('UNAVAILABLE', message);
}
