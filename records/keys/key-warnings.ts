/** Warnings about the use of keys and their stores. Each is logged once per instance. */
import { lostValueIn } from '../../common/json-kinds.js';
import type { Logger } from '../../common/logger.js';

export class KeyWarnings {
  readonly #logger: Logger | undefined;
  #hasReportedValue = false;
  #hasReportedStore = false;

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

  /** Keyv 5 passes a store's errors only to its `error` listeners, which are optional. */
  reportSharedStore(reason: string): void {
    if (!this.#hasReportedStore)
      this.#logger?.warn({ reason }, 'a shared Keyv store has refused a call');
    this.#hasReportedStore = true;
  }
}
