/** Finds the archived segments whose newest batch has reached an age. */
import type { Uploader } from '../../archive/uploader.js';
import type { ArchiveContext } from './archive-context.js';

export class Expiry {
  readonly #context: ArchiveContext;
  readonly #ageMs: () => number;
  /** The end of the last expired segment, and the timestamp of its last batch. */
  #expired = { end: 0, timeMs: 0 };
  /** The end and last timestamp of the segment that was checked last, which is usually the next to expire. */
  #checked = { end: 0, timeMs: 0 };

  constructor(context: ArchiveContext, ageMs: () => number) {
    this.#context = context;
    this.#ageMs = ageMs;
  }

  /** The end of the last expired segment as of `update`; 0 if there is none. */
  get offset(): number {
    return this.#expired.end;
  }

  /** Reads nothing until the next segment expires, and then does a binary search. */
  async update({ inventory, segmentsEnd }: Uploader): Promise<void> {
    // The clock may have been corrected, or the age raised.
    if (!this.#isOld(this.#expired.timeMs)) this.#expired = { end: 0, timeMs: 0 };
    const from = Math.max(this.offset, this.#context.store.tip.firstOffset);
    const next = inventory.segmentEnd(from) ?? Infinity;
    if (next > segmentsEnd || !(await this.#advanceTo(next))) return;
    const starts = inventory.all('segment').map(({ offset }) => offset);
    const ends = [...starts.filter((start) => start > next && start < segmentsEnd), segmentsEnd];
    for (let low = 0, high = ends.length; low < high;) {
      const middle = (low + high) >> 1;
      if (await this.#advanceTo(ends[middle] ?? segmentsEnd)) low = middle + 1;
      else high = middle;
    }
  }

  /** Returns whether the segment that ends at `end` has expired. */
  async #advanceTo(end: number): Promise<boolean> {
    if (this.#checked.end !== end) {
      this.#checked = { end, timeMs: await this.#context.history.timeAt(end - 1) };
    }
    if (!this.#isOld(this.#checked.timeMs)) return false;
    this.#expired = this.#checked;
    return true;
  }

  #isOld(timeMs: number): boolean {
    return timeMs < this.#context.nowMs() - this.#ageMs();
  }
}
