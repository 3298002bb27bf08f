/** The state that the stores of one instance share. */
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';

export class StoreRegistry {
  readonly #logger: Logger | undefined;
  #hasReportedStore = false;
  /** The windows of the limiters that have the default prefix. */
  readonly #limiterWindows = new Set<number>();

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  /**
   * Throws CONFIG_INVALID for a second limiter with the default prefix and this window. Limiters have no name, and processes
   * may create them in any order, so only a prefix can separate their counters.
   */
  claimDefaultPrefix(windowMs: number): void {
    if (this.#limiterWindows.has(windowMs)) {
      const message = `two rate limiters with a window of ${windowMs} ms would share their counters; pass a prefix to each, as in createRateLimitStore(loglog, { prefix: 'login/' })`;
      throw new LogLogError('CONFIG_INVALID', message);
    }
    this.#limiterWindows.add(windowMs);
  }

  /** Keyv 5 passes a store's errors only to its `error` listeners, which are optional. */
  reportSharedStore(reason: string): void {
    if (!this.#hasReportedStore)
      this.#logger?.warn({ reason }, 'a shared Keyv store has refused a call');
    this.#hasReportedStore = true;
  }
}
