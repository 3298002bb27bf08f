/** Measures the longest pause of each feature in one caller. */
import { setTimeout as sleep } from 'node:timers/promises';

export const features = ['append', 'follow', 'stream', 'group', 'keys', 'watch', 'job'] as const;
export type Feature = (typeof features)[number];

export const commonFeatures: readonly Feature[] = ['keys', 'watch'];

export interface Pause {
  readonly ms: number;
  /** The pause had not ended when the measurement did. */
  readonly isOpen: boolean;
}

export interface Measurement {
  readonly pauses: Partial<Record<Feature, Pause>>;
  readonly failures: readonly string[];
  /** Absent if the caller holds no lock. */
  readonly lostLocks?: number;
}

/** Between two calls of a feature, and so the shortest pause. */
const intervalMs = 100;

export class Meter {
  readonly #features = new Map<Feature, { upToMs: number; longestMs: number }>();
  #failures: string[] = [];
  #lostLocks: number | undefined;

  /** Records a success. A delivery passes the time at which it was sent, so that lag counts as a pause. */
  mark(feature: Feature, sentMs: number = performance.now()): void {
    const { upToMs = sentMs, longestMs = 0 } = this.#features.get(feature) ?? {};
    this.#features.set(feature, {
      upToMs: Math.max(upToMs, sentMs),
      longestMs: Math.max(longestMs, performance.now() - upToMs),
    });
  }

  /** Repeats `call` until the process ends, also after failures. */
  repeat(call: () => PromiseLike<unknown>, feature?: Feature): void {
    void (async () => {
      for (; ; await sleep(intervalMs)) {
        try {
          await call();
          if (feature !== undefined) this.mark(feature);
        } catch (error) {
          this.fail(error);
        }
      }
    })();
  }

  fail(error: unknown): void {
    this.#failures.push(String(error));
  }

  /** Counts a lock as lost when `lost` resolves. */
  async hold(lost: Promise<unknown>): Promise<void> {
    this.#lostLocks ??= 0;
    await lost;
    this.#lostLocks += 1;
  }

  async untilRunning(expected: readonly Feature[]): Promise<void> {
    while (!expected.every((feature) => this.#features.has(feature))) await sleep(intervalMs);
  }

  /** Returns the measurement so far, and starts the next. */
  take(): Measurement {
    const pauses: Measurement['pauses'] = {};
    for (const [feature, state] of this.#features) {
      const openMs = performance.now() - state.upToMs;
      pauses[feature] = { ms: Math.max(openMs, state.longestMs), isOpen: openMs > state.longestMs };
      state.longestMs = 0;
    }
    const lostLocks = this.#lostLocks;
    this.#lostLocks &&= 0;
    return {
      pauses,
      failures: this.#failures.splice(0),
      ...(lostLocks !== undefined && { lostLocks }),
    };
  }
}
