/** Names the feature in the error of a call, because the router and the replica are shared by keys, locks and jobs. */
import { asLogLogError, LogLogError, withOutcome } from '../../proto/errors.js';
import type { Outcome } from '../../proto/errors.js';
import { featureOf } from '../operations.js';

const closingAdvice = {
  keys: 'await calls of keys before closing it',
  locks: 'release locks before closing it',
  jobs: 'close workers and queues first',
} as const;

/** Returns the error of a call that has used up its deadline. */
export function outageIn(error: unknown): LogLogError | undefined {
  return error instanceof LogLogError && error.code === 'UNAVAILABLE' ? error : undefined;
}

/** `outcome` replaces that of the error. */
export function failureOf(operation: string, error: unknown, outcome?: Outcome): LogLogError {
  const cause = asLogLogError(error);
  const failure = withOutcome(cause, outcome ?? cause.outcome);
  const [feature, { code }] = [featureOf(operation), failure];
  if (code !== 'UNAVAILABLE' && code !== 'CLOSED') return failure;
  const prefix = `${feature} are unavailable: `;
  // The call has failed with an earlier one.
  if (failure.message.startsWith(prefix)) return failure;
  const message =
    code === 'CLOSED' ? `${failure.message}; ${closingAdvice[feature]}` : prefix + failure.message;
  return new LogLogError(code, message, { outcome: failure.outcome, cause: failure.cause });
}
