/** Measures how long this thread is ready to run but gets no CPU, because of a quota or of other processes. */
import { readFileSync } from 'node:fs';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { cpuShortageOf } from '../../proto/node-state.js';

/** The share covers at least this long. */
const windowMsMin = 2000;

/** A node that waits this much misses status requests, so only its own log can name the cause. */
const starvedPercent = 90;

/** A shorter shortage, as during the start of a host, is not logged. */
const starvedMsMin = 10_000;

interface Sample {
  readonly atMs: number;
  readonly waitMs: number;
}

export class CpuWait {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #readWaitMs: () => number | undefined;
  #older: Sample | undefined;
  #newer: Sample | undefined;
  #starvedSinceMs: number | undefined;
  #hasWarned = false;

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    readWaitMs: () => number | undefined = runQueueMs,
  ) {
    this.#clock = clock;
    this.#readWaitMs = readWaitMs;
  }

  /** Logs a lasting shortage once, and its end. Call it every few seconds. */
  review(logger: Pick<Logger, 'info' | 'warn'>): void {
    const cpuWaitPercent = this.percent() ?? 0;
    const reason = cpuShortageOf({ resources: { cpuWaitPercent } });
    if (reason === undefined && this.#hasWarned) {
      this.#hasWarned = false;
      logger.info({}, 'this node no longer lacks CPU time');
    }
    const nowMs = this.#clock.monotonicMs();
    this.#starvedSinceMs =
      cpuWaitPercent < starvedPercent ? undefined : (this.#starvedSinceMs ?? nowMs);
    if (this.#hasWarned || nowMs - (this.#starvedSinceMs ?? nowMs) < starvedMsMin) return;
    this.#hasWarned = true;
    logger.warn({ reason }, 'this node lacks CPU time');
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
