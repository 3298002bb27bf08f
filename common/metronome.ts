/**
 * One periodic timer for many callbacks. Waking an idle process costs more CPU time than a Raft tick or a ping, so the
 * logs of a node share their timers, and their peers receive the resulting messages together.
 */
import type { Clock, Timer } from './clock.js';

export class Metronome {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #callbacks = new Set<() => void>();
  /** Set while there are callbacks. */
  #timer: Timer | undefined;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** Calls `run` once per interval until it is cancelled. The first interval may be shorter. */
  subscribe(run: () => void): Timer {
    const callback = (): void => run();
    this.#callbacks.add(callback);
    this.#schedule();
    return { cancel: () => this.#unsubscribe(callback) };
  }

  #unsubscribe(callback: () => void): void {
    this.#callbacks.delete(callback);
    if (this.#callbacks.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #schedule(): void {
    if (this.#callbacks.size === 0) return;
    this.#timer ??= this.#clock.after(this.#intervalMs, () => {
      this.#timer = undefined;
      try {
        for (const callback of [...this.#callbacks]) if (this.#callbacks.has(callback)) callback();
      } finally {
        this.#schedule();
      }
    });
  }
}
