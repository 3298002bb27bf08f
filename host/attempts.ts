/** Decides whether a failed call to a replica of a built-in machine is repeated, and what the caller is told if not. */
import { Backoff, reasonOf, sleep } from '../common/call-scope.js';
import type { Clock, RandomSource } from '../common/clock.js';
import type { ErrorCode } from '../proto/errors.js';
import { LogLogError, withOutcome } from '../proto/errors.js';

/** Another replica would answer the same. */
const finalCodes: ReadonlySet<ErrorCode> = new Set([
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'PROTOCOL_VERSION',
  'INVALID_ARGUMENT',
  'BAD_FRAMING',
  'BATCH_TOO_LARGE',
  'CONFIG_INVALID',
  'UNKNOWN_LOG',
]);

export interface Caller {
  readonly clock: Clock;
  readonly random: RandomSource;
  /** The signal of a scope. */
  readonly closing: AbortSignal;
}

/** The attempts of one call. */
export class Attempts {
  /** Whether an attempt may have taken effect. It determines the outcome of the final error. */
  isUncertain = false;
  readonly #caller: Caller;
  readonly #endMs: number;
  #backoff: Backoff | undefined;

  constructor(caller: Caller, timeoutMs: number) {
    this.#caller = caller;
    this.#endMs = caller.clock.monotonicMs() + timeoutMs;
  }

  get isFirst(): boolean {
    return this.#backoff === undefined;
  }

  get isLate(): boolean {
    return this.#caller.clock.monotonicMs() >= this.#endMs;
  }

  /** Throws if the caller is closed. */
  checkOpen(): void {
    const { closing } = this.#caller;
    if (closing.aborted) throw this.final(reasonOf(closing));
  }

  /** Resolves when the next attempt is due, or throws the final error. `summary` begins the message after a timeout. */
  async pauseAfter(cause: LogLogError, summary: string): Promise<void> {
    const { clock, random, closing } = this.#caller;
    this.checkOpen();
    if (finalCodes.has(cause.code)) throw this.final(cause);
    this.#backoff ??= new Backoff(random);
    if (!this.isLate) await sleep(clock, this.#backoff.next(), closing).catch(() => undefined);
    this.checkOpen();
    // After the sleep: a process that was suspended in it may have outlived the session that detects a repetition.
    if (this.isLate) throw this.unavailable(cause, summary);
  }

  final(error: LogLogError): LogLogError {
    return withOutcome(error, this.isUncertain ? 'unknown' : 'none');
  }

  unavailable(cause: LogLogError, summary: string): LogLogError {
    return this.final(new LogLogError('UNAVAILABLE', `${summary}: ${cause.message}`, { cause }));
  }
}
