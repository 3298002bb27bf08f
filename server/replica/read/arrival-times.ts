/**
 * When this node first saw entries, by its monotonic clock. That gives a lower bound of their age where their timestamps
 * give none: after a clock was ahead, entries carry a future time until the other clocks have reached it.
 */

const samplesMax = 256;

export class ArrivalTimes {
  /** Ascending. Every entry before `dataEnd` was in the log at `atMs`. */
  readonly #samples: { readonly dataEnd: number; readonly atMs: number }[] = [];

  note(dataEnd: number, nowMs: number): void {
    if (dataEnd <= (this.#samples.at(-1)?.dataEnd ?? 0)) return;
    this.#samples.push({ dataEnd, atMs: nowMs });
    if (this.#samples.length > samplesMax) this.#samples.splice(this.#leastUseful(nowMs), 1);
  }

  /** The least age of the first entry after `offset`; 0 if that is unknown. */
  ageMs(offset: number, nowMs: number): number {
    return nowMs - (this.#samples.find(({ dataEnd }) => offset < dataEnd)?.atMs ?? nowMs);
  }

  /** Returns the index of the sample whose neighbors are closest together, relative to its age. */
  #leastUseful(nowMs: number): number {
    const losses = this.#samples.map(({ atMs }, index, all) => {
      const gapMs = (all[index + 1]?.atMs ?? Infinity) - (all[index - 1]?.atMs ?? -Infinity);
      return gapMs / (nowMs - atMs + 1);
    });
    return losses.indexOf(Math.min(...losses));
  }
}
