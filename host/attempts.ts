/** The deadline and the backoff of one call to a replica, and the outcome that its caller is told. */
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

export class Attempts {
  /** Whether an attempt may have taken effect. It determines the outcome of the final error. */
  isUncertain = false;
  readonly #caller: Caller;
  readonly #log: string | undefined;
  readonly #endMs: number;
  #backoff: Backoff | undefined;

  constructor(caller: Caller, timeoutMs: number, log?: string) {
    this.#caller = caller;
    this.#log = log;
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

  /** Resolves when the next attempt is due, or throws the final error. */
  async pauseAfter(cause: LogLogError): Promise<void> {
    const { clock, random, closing } = this.#caller;
    this.checkOpen();
    if (finalCodes.has(cause.code)) throw this.final(cause);
    this.#backoff ??= new Backoff(random);
    if (!this.isLate) await sleep(clock, this.#backoff.next(), closing).catch(() => undefined);
    this.checkOpen();
    // A process that was suspended during the sleep may have outlived the session that detects a repetition.
    if (this.isLate) throw this.unavailable(cause);
  }

  final(error: LogLogError): LogLogError {
    return withOutcome(error, this.isUncertain ? 'unknown' : 'none');
  }

  unavailable(cause: LogLogError): LogLogError {
    const message = `no replica of ${this.#log ?? 'the default log'} completed the request: ${cause.message}`;
    return this.final(new LogLogError('UNAVAILABLE', message, { cause }));
  }
}
