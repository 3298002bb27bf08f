/**
 * The deadline and the backoff of one call to a replica, and the outcome that its caller is told. The deadline covers all
 * attempts, and a pause of the caller's thread does not count against it.
 */
import { Backoff, reasonOf, sleep } from '../common/call-scope.js';
import type { Clock, RandomSource } from '../common/clock.js';
import type { ErrorCode } from '../proto/errors.js';
import { LogLogError, withOutcome } from '../proto/errors.js';
import { machineLogName } from '../proto/machine-log.js';
import { ownerWaitMs } from '../proto/local-relay.js';
import type { AwakeTime } from './awake-time.js';

/** A write with an unknown outcome is not repeated later than this. The sessions that detect a repetition last 5 minutes or more. */
const repeatMsMax = 4 * 60_000;

/** The last attempt of a call gets at least this long. */
const attemptMsMin = 1000;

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
  readonly awake: AwakeTime;
  /** The signal of a scope. */
  readonly closing: AbortSignal;
}

export class Attempts {
  /** Whether an attempt may have taken effect. It determines the outcome of the final error. */
  isUncertain = false;
  readonly #caller: Caller;
  readonly #log: string | undefined;
  readonly #timeoutMs: number;
  /** When the call began, in awake time and in monotonic time. */
  #startMs = 0;
  #realStartMs = 0;
  #backoff: Backoff | undefined;

  constructor(caller: Caller, timeoutMs: number, log?: string) {
    this.#caller = caller;
    this.#log = log;
    this.#timeoutMs = timeoutMs;
    this.restart();
  }

  /** For a call that has only been waiting for earlier ones, which were answered. */
  restart(): void {
    this.#realStartMs = this.#caller.clock.monotonicMs();
    this.#startMs = this.#caller.awake.nowMs(this.#realStartMs);
  }

  get isFirst(): boolean {
    return this.#backoff === undefined;
  }

  get isLate(): boolean {
    if (this.#spentMs >= this.#timeoutMs) return true;
    if (!this.isUncertain || this.#timeoutMs === Infinity) return false;
    return this.#caller.clock.monotonicMs() - this.#realStartMs >= repeatMsMax;
  }

  /** See `LocalCall`. */
  get isOverdue(): boolean {
    return this.#spentMs >= Math.max(this.#timeoutMs, ownerWaitMs);
  }

  get #spentMs(): number {
    return this.#caller.awake.nowMs() - this.#startMs;
  }

  /** Shortens the timeout of an attempt to the time that is left. Whole seconds let concurrent calls share a batch. */
  limit(attemptMs: number): number {
    const leftMs = Math.ceil((this.#timeoutMs - this.#spentMs) / 1000) * 1000;
    return Math.min(attemptMs, Math.max(leftMs, attemptMsMin));
  }

  /** Throws if the caller is closed. */
  checkOpen(): void {
    const { closing } = this.#caller;
    if (closing.aborted) throw this.final(reasonOf(closing));
  }

  /** Resolves when the next attempt is due, or throws the final error. */
  async pauseAfter(cause: LogLogError): Promise<void> {
    const { clock, random, awake, closing } = this.#caller;
    this.checkOpen();
    if (finalCodes.has(cause.code)) throw this.final(cause);
    this.#backoff ??= new Backoff(random);
    awake.begin();
    if (!this.isLate) await sleep(clock, this.#backoff.next(), closing).catch(() => undefined);
    awake.end();
    this.checkOpen();
    if (this.isLate) throw this.unavailable(cause);
  }

  final(error: LogLogError): LogLogError {
    return withOutcome(error, this.isUncertain ? 'unknown' : 'none');
  }

  unavailable(cause: LogLogError): LogLogError {
    const message = `no replica of ${this.#log ?? machineLogName} completed the request: ${cause.message}`;
    return this.final(new LogLogError('UNAVAILABLE', message, { cause }));
  }
}
