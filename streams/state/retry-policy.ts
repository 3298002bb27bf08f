/**
 * How the attempts at an append are counted, and what follows a failed one. The state machine and the workers store the
 * count, and change it only through these functions.
 *
 * | event                                                 | attempts                           |
 * | ----------------------------------------------------- | ---------------------------------- |
 * | a worker claims the stream                            | one more, so that a crash counts   |
 * | the handler succeeds                                  | 1, for the next append of the lease |
 * | the handler fails                                     | unchanged                          |
 * | the lease ends without a result, through no fault     | one less                           |
 * | a lease of several appends expires                    | at most one below the limit        |
 * | the position is moved, or an operator retries         | 0                                  |
 *
 * The limit belongs to the worker, so it can differ between two attempts. The functions that the state machine calls
 * determine how old logs replay.
 */

export interface RetryPolicy {
  readonly attemptsMax: number;
  readonly backoffMs: number;
}

const doublingsMax = 6;

export const noAttempts = 0;

export function withAttempt(attempts: number): number {
  return attempts + 1;
}

export function withoutAttempt(attempts: number): number {
  return attempts - 1;
}

/** Any append of the expired lease may be at fault, so the first gets at least one attempt of its own. */
export function afterSharedExpiry(attempts: number, attemptsMax: number): number {
  return Math.min(attempts, attemptsMax - 1);
}

/** Whether a crash during this attempt would leave at most one more. */
export function isNearLimit(attempts: number, attemptsMax: number): boolean {
  return attempts >= attemptsMax - 1;
}

/**
 * Whether a claimed append fails without running, because its last attempt may have crashed the process. One that was
 * released beyond the limit comes from a worker with a higher limit, and gets a last attempt.
 */
export function isExhausted(attempts: number, attemptsMax: number, wasReleased: boolean): boolean {
  return attempts > attemptsMax && !wasReleased;
}

/** Undefined at the limit. `jitter`, from 0 to 1, only lengthens the delay, and separates streams that failed together. */
export function retryDelayMs(
  attempts: number,
  { attemptsMax, backoffMs }: RetryPolicy,
  jitter: number,
): number | undefined {
  if (attempts >= attemptsMax) return undefined;
  return Math.round(backoffMs * 2 ** Math.min(attempts - 1, doublingsMax) * (1 + jitter / 4));
}
