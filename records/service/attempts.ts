/** Repeats a call to an endpoint while another attempt, or another node, may succeed. */
import type { Caller } from '../../host/attempts.js';
import { Attempts } from '../../host/attempts.js';
import type { LogLogError } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';

/** How long a call is repeated without a quorum or a host. */
export const holdMs = 30_000;

/**
 * `attempt` is told whether an earlier one may have taken effect. The outcome of the final error says the same about
 * all of them, so the caller of a read must ignore it.
 */
export async function withRetries<Result>(
  caller: Caller,
  timeoutMs: number,
  attempt: (isUncertain: boolean) => Promise<Result>,
): Promise<Result> {
  const attempts = new Attempts(caller, timeoutMs);
  for (attempts.checkOpen(); ;) {
    try {
      return await attempt(attempts.isUncertain);
    } catch (error) {
      const cause = asLogLogError(error);
      attempts.isUncertain ||= cause.outcome === 'unknown';
      if (isPermanent(cause)) throw attempts.final(cause);
      await attempts.pauseAfter(cause, unavailableFor(timeoutMs));
    }
  }
}

/** The store cannot be opened, which only an operator can change. */
export function isPermanent({ code }: LogLogError): boolean {
  return code === 'WRONG_CLUSTER' || code === 'FORMAT_UNKNOWN';
}

export function unavailableFor(timeoutMs: number): string {
  return `the job store was unavailable for ${timeoutMs} ms`;
}
