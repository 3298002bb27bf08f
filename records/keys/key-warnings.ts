/** Warnings about the use of keys and their stores. Each is logged once per instance. */
import { lostValueIn } from '../../common/json-kinds.js';
import type { Logger } from '../../common/logger.js';

export class KeyWarnings {
  readonly #logger: Logger | undefined;
  #hasReportedValue = false;
  #hasReportedStore = false;
  /** The number of limiters with the default prefix, by window. */
  readonly #limiters = new Map<number, number>();

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  /** For a value that is stored as JSON. The warning shows neither the key nor the value, which may be secret. */
  checkValue(call: string, value: unknown): void {
    const lost = this.#hasReportedValue ? undefined : lostValueIn(value);
    if (lost === undefined) return;
    this.#hasReportedValue = true;
    const steps = lost.path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`));
    this.#logger?.warn(
      { call, path: `value${steps.join('')}`, type: lost.kind },
      'a value is stored only in part; convert it to JSON',
    );
  }

  /** Limiters have no name, and processes may create them in any order, so only a prefix can separate their counters. */
  noteDefaultLimiter(windowMs: number): void {
    const count = (this.#limiters.get(windowMs) ?? 0) + 1;
    this.#limiters.set(windowMs, count);
    if (count === 2)
      this.#logger?.warn(
        { windowMs },
        'two rate limiters with the same window share their counters; pass a prefix to createRateLimitStore for each',
      );
  }

  /** Keyv 5 passes a store's errors only to its `error` listeners, which are optional. */
  reportSharedStore(reason: string): void {
    if (!this.#hasReportedStore)
      this.#logger?.warn({ reason }, 'a shared Keyv store has refused a call');
    this.#hasReportedStore = true;
  }
}
