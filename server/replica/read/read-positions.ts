/** The positions of the readers that are catching up on this node. */
import type { Clock } from '../../../common/clock.js';

/** A reader that has taken no page for so long is no longer waited for. */
export const stalledMs = 5000;

/** A replica that restores a snapshot passes over the same part of the log with several tails, one after the other. */
const lingerMs = 500;

/** Beyond this, the oldest position is forgotten. */
const positionsMax = 4096;

interface Position {
  readonly offset: number;
  readonly untilMs: number;
}

export class ReadPositions {
  readonly #clock: Clock;
  /** By tail, or for single reads by the offset of the next one. The most recent is last. */
  readonly #positions = new Map<object | number, Position>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The reader has taken a page, and still needs the log from `offset`. */
  hold(reader: object | number, offset: number, durationMs: number = stalledMs): void {
    this.#positions.delete(reader);
    this.#positions.set(reader, { offset, untilMs: this.#clock.monotonicMs() + durationMs });
    if (this.#positions.size <= positionsMax) return;
    const [oldest = reader] = this.#positions.keys();
    this.#positions.delete(oldest);
  }

  /** Keeps an offset for a moment, in case its reader returns to it. */
  linger(offset: number): void {
    this.hold({}, offset, lingerMs);
  }

  release(reader: object | number): void {
    this.#positions.delete(reader);
  }

  clear(): void {
    this.#positions.clear();
  }

  isAnyBetween(from: number, to: number): boolean {
    this.expire();
    for (const { offset } of this.#positions.values())
      if (offset >= from && offset < to) return true;
    return false;
  }

  expire(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [reader, { untilMs }] of this.#positions)
      if (untilMs <= nowMs) this.#positions.delete(reader);
  }
}
