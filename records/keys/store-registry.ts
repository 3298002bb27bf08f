/** The state that the stores of one instance share. */
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';

export class StoreRegistry {
  readonly #logger: Logger | undefined;
  #hasReportedStore = false;
  #hasDefaultLimiter = false;

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  /**
   * Throws CONFIG_INVALID for a second limiter with the default prefix. Limiters have no name, and processes may create them
   * in any order, so only a prefix can separate their counters. The check cannot wait for the window, because
   * express-rate-limit only logs an error of `init`, and the limiter would then fail or admit every request.
   */
  claimDefaultPrefix(): void {
    if (this.#hasDefaultLimiter) {
      const message =
        'a rate limit store with the default prefix exists already, possibly from before a hot reload, and two limiters could share ' +
        "its counters; pass a prefix to each, as in createRateLimitStore(loglog, { prefix: 'login/' })";
      throw new LogLogError('CONFIG_INVALID', message);
    }
    this.#hasDefaultLimiter = true;
  }

  /** Keyv 5 passes a store's errors only to its `error` listeners, which are optional. */
  reportSharedStore(reason: string): void {
    if (!this.#hasReportedStore)
      this.#logger?.warn({ reason }, 'a shared Keyv store has refused a call');
    this.#hasReportedStore = true;
  }
}
