/** Repeats a call to an endpoint while another attempt, or another node, may succeed. */
import { Backoff, reasonOf, sleep } from '../../common/call-scope.js';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError, LogLogError, withOutcome } from '../../proto/errors.js';

/** How long a call is repeated without a quorum or a host. */
export const holdMs = 30_000;

const finalCodes: ReadonlySet<ErrorCode> = new Set([
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'PROTOCOL_VERSION',
  'INVALID_ARGUMENT',
  'BAD_FRAMING',
  'BATCH_TOO_LARGE',
  'CONFIG_INVALID',
  'WRONG_CLUSTER',
  'FORMAT_UNKNOWN',
]);

export interface Caller {
  readonly clock: Clock;
  readonly random: RandomSource;
  /** The signal of a scope. */
  readonly closing: AbortSignal;
}

/**
 * `attempt` is told whether an earlier one may have taken effect. The outcome of the final error says the same about
 * all of them, so the caller of a read must ignore it.
 */
export async function withRetries<Result>(
  { clock, random, closing }: Caller,
  timeoutMs: number,
  attempt: (isUncertain: boolean) => Promise<Result>,
): Promise<Result> {
  const endMs = clock.monotonicMs() + timeoutMs;
  let backoff: Backoff | undefined;
  let isUncertain = false;
  for (;;) {
    if (closing.aborted) throw withOutcome(reasonOf(closing), isUncertain ? 'unknown' : 'none');
    try {
      return await attempt(isUncertain);
    } catch (error) {
      const cause = asLogLogError(error);
      isUncertain ||= cause.outcome === 'unknown';
      const outcome = isUncertain ? 'unknown' : 'none';
      if (closing.aborted) continue;
      if (finalCodes.has(cause.code)) throw withOutcome(cause, outcome);
      backoff ??= new Backoff(random);
      await sleep(clock, backoff.next(), closing).catch(() => undefined);
      // After the sleep: a process that was suspended in it may have outlived the session that detects a repetition.
      if (clock.monotonicMs() >= endMs) {
        const message = `the job store was unavailable for ${timeoutMs} ms: ${cause.message}`;
        throw new LogLogError('UNAVAILABLE', message, { outcome, cause });
      }
    }
  }
}
