/** Measures how long this thread is ready to run but gets no CPU, because of a quota or of other processes. */
import { readFileSync } from 'node:fs';
import type { Clock } from '../../common/clock.js';

/** The share covers at least this long. */
const windowMsMin = 2000;

interface Sample {
  readonly atMs: number;
  readonly waitMs: number;
}

export class CpuWait {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #readWaitMs: () => number | undefined;
  #older: Sample | undefined;
  #newer: Sample | undefined;

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    readWaitMs: () => number | undefined = runQueueMs,
  ) {
    this.#clock = clock;
    this.#readWaitMs = readWaitMs;
  }

  /** The recent share of the time, from 0 to 100. Undefined if it is unknown. Call it every few seconds. */
  percent(): number | undefined {
    const waitMs = this.#readWaitMs();
    if (waitMs === undefined) return undefined;
    const now = { atMs: this.#clock.monotonicMs(), waitMs };
    if (now.atMs - (this.#newer?.atMs ?? -Infinity) >= windowMsMin)
      [this.#older, this.#newer] = [this.#newer, now];
    if (this.#older === undefined) return undefined;
    const share = (now.waitMs - this.#older.waitMs) / (now.atMs - this.#older.atMs);
    return Math.min(100, Math.round(100 * share));
  }
}

/** The second field of `schedstat`, in nanoseconds. Only Linux has that file, and reading it involves no disk. */
function runQueueMs(): number | undefined {
  try {
    const waitNs = Number(readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[1]);
    return Number.isFinite(waitNs) ? waitNs / 1e6 : undefined;
  } catch {
    return undefined;
  }
}
