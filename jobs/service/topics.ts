/** Wakes the readers that wait for a change of a queue or a lock. */
import type { Clock } from '../../common/clock.js';

export class Topics {
  readonly #clock: Clock;
  readonly #listeners = new Map<string, Set<() => void>>();
  #changed = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns a function that ends the subscription. */
  subscribe(topic: string, listener: () => void): () => void {
    const listeners = this.#listeners.get(topic) ?? new Set();
    this.#listeners.set(topic, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(topic);
    };
  }

  /** Listeners are called once for all changes in a turn of the event loop, after those are complete. */
  notify(topics: Iterable<string>): void {
    for (const topic of topics) {
      if (!this.#listeners.has(topic)) continue;
      if (this.#changed.size === 0) this.#clock.soon(this.#deliver);
      this.#changed.add(topic);
    }
  }

  notifyAll(): void {
    this.notify(this.#listeners.keys());
  }

  readonly #deliver = (): void => {
    const changed = this.#changed;
    this.#changed = new Set();
    for (const topic of changed)
      for (const listener of this.#listeners.get(topic) ?? []) listener();
  };
}
