/** The log messages of the adapter. Clients can cause some of them, so their rate is limited. */
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { asLogLogError } from '../../proto/errors.js';

/** For each message and error code. */
const intervalMs = 10_000;

export class Warnings {
  readonly #logger: Logger | undefined;
  readonly #clock: Clock;
  readonly #loggedMs = new Map<string, number>();

  constructor(logger: Logger | undefined, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  dropped(type: string, error: unknown): void {
    const { code, message: reason } = asLogLogError(error);
    if (this.#isDue(`dropped ${code}`))
      this.#logger?.warn({ type, code, reason }, 'Socket.IO message was not sent');
  }

  retrying(error: unknown): void {
    const { code, message: reason } = asLogLogError(error);
    if (this.#isDue(`retrying ${code}`))
      this.#logger?.warn({ code, reason }, 'Socket.IO stream is unavailable; retrying');
  }

  missed(error: unknown): void {
    const { code, message: reason } = asLogLogError(error);
    if (this.#isDue(`missed ${code}`))
      this.#logger?.warn({ code, reason }, 'Socket.IO messages were missed; reconnecting clients');
  }

  failed(error: unknown): void {
    if (this.#isDue('failed'))
      this.#logger?.error({ err: error }, 'Socket.IO message could not be handled');
  }

  /** Names only the first, because a thousand may be evicted together. */
  evicted(instances: readonly string[]): void {
    const fields = { instance: instances[0], count: instances.length };
    this.#logger?.warn(fields, 'Socket.IO instance does not respond; continuing without it');
  }

  #isDue(key: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#loggedMs.get(key) ?? -Infinity) < intervalMs) return false;
    this.#loggedMs.set(key, nowMs);
    return true;
  }
}
