/**
 * Deadlines, cancellation and backoff. A call ends at its deadline, when its caller's signal is aborted, or
 * when its parent scope is.
 */
import { setMaxListeners } from 'node:events';
import { listenForAbort } from './abort-listeners.js';
import type { Clock, RandomSource, Timer } from './clock.js';
import type { OptionTypes } from './option-types.js';
import { optionTypes } from './option-types.js';
import { assert, LogLogError } from '../proto/errors.js';

/** The timeout and cancellation options that most calls accept. */
export interface CallOptions {
  /** The timeout of the call in milliseconds, including retries. It is 30 s unless the call states another default. */
  readonly timeoutMs?: number | undefined;
  /** Aborting it cancels the call. */
  readonly signal?: AbortSignal | undefined;
}

export const callOptionTypes: OptionTypes<CallOptions> = {
  timeoutMs: optionTypes.milliseconds,
  signal: optionTypes.signal,
};

/** The timeout and signal that end a scope, if any. */
export interface Limits {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The shortest step of the timeout, for one that a single pause of the process would otherwise use up. */
  readonly stepMsMin?: number | undefined;
}

/** Runs a call of the client within its limits. */
export type Within = <T>(
  what: string,
  limits: Limits,
  run: (signal: AbortSignal) => Promise<T>,
) => Promise<T>;

/** The longest delay that Node's timers take; a longer one would fire at once. */
export const timeoutMsMax = 2 ** 31 - 1;

/** A timeout is divided into this many steps, unless they would be shorter than `stepMsMin`. */
const stepsMax = 10;
const stepMsMinDefault = 2000;

/**
 * The lifetime of one call. Its signal is aborted with a LogLogError, which waiting code can throw as it is.
 * Creating an AbortSignal costs more than the rest of an append, so it is made on demand.
 */
export class Scope {
  #reason: LogLogError | undefined;
  #controller: AbortController | undefined;
  #onAbort: ((reason: LogLogError) => void) | undefined;
  #timer: Timer | undefined;
  #unfollow: (() => void)[] | undefined;

  /** `what` begins the error messages; `parent` is the signal of another scope. */
  constructor(clock: Pick<Clock, 'after'>, what: string, limits: Limits, parent?: AbortSignal) {
    const { signal, timeoutMs, stepMsMin = stepMsMinDefault } = limits;
    if (timeoutMs !== undefined) checkTimeout(timeoutMs);
    if (parent !== undefined) this.endWith(parent);
    if (signal !== undefined) {
      this.#follow(signal, () => abortedBy(signal, what));
    }
    if (timeoutMs !== undefined && this.#reason === undefined)
      this.#count(clock, what, timeoutMs, stepMsMin, timeoutMs);
  }

  /** A timeout is counted in steps, so that a pause of the process, however long, uses up only one of them. */
  #count(
    clock: Pick<Clock, 'after'>,
    what: string,
    timeoutMs: number,
    stepMsMin: number,
    leftMs: number,
  ): void {
    const stepMs = Math.min(leftMs, Math.max(stepMsMin, Math.ceil(timeoutMs / stepsMax)));
    this.#timer = clock.after(stepMs, () => {
      if (leftMs > stepMs) this.#count(clock, what, timeoutMs, stepMsMin, leftMs - stepMs);
      else this.abort(new LogLogError('DEADLINE', `${what} timed out after ${timeoutMs} ms`));
    });
  }

  /** Why the scope was aborted, if it was. */
  get reason(): LogLogError | undefined {
    return this.#reason;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#reason !== undefined) this.#controller.abort(this.#reason);
    }
    return this.#controller.signal;
  }

  /** Aborts this scope together with another, given by its signal. */
  endWith(parent: AbortSignal): void {
    if (this.#reason === undefined) this.#follow(parent, () => reasonOf(parent));
  }

  /** Sets the one function to call when the scope is aborted from now on. */
  onAbort(run: (reason: LogLogError) => void): void {
    this.#onAbort = run;
  }

  abort(error: LogLogError): void {
    if (this.#reason !== undefined) return;
    this.#reason = error;
    this.#controller?.abort(error);
    this.#onAbort?.(error);
    this.end();
  }

  /** Ends the call. Its signal is never aborted afterwards. */
  end(): void {
    this.#onAbort = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
    const unfollow = this.#unfollow;
    this.#unfollow = undefined;
    if (unfollow !== undefined) for (const undo of unfollow) undo();
  }

  #follow(signal: AbortSignal, error: () => LogLogError): void {
    if (signal.aborted) return this.abort(error());
    // The transports add listeners of their own to a shared signal. They are no leak: each is removed when its call ends.
    allowManyListeners(signal);
    (this.#unfollow ??= []).push(listenForAbort(signal, () => this.abort(error())));
  }
}

function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal);
  } catch {
    // The signal of another implementation, such as jsdom, has no limit.
  }
}

/** Maps an abort to an error. `AbortSignal.timeout()` gives DEADLINE, since the caller did not cancel. */
function abortedBy({ reason }: AbortSignal, what: string): LogLogError {
  const isTimeout = (reason as { name?: unknown } | null)?.name === 'TimeoutError';
  return isTimeout
    ? new LogLogError('DEADLINE', `${what} timed out (AbortSignal.timeout)`, { cause: reason })
    : new LogLogError('CANCELLED', `${what} was cancelled by its signal`, { cause: reason });
}

/** The reason of an aborted signal that came from a scope. */
export function reasonOf(signal: AbortSignal): LogLogError {
  const reason: unknown = signal.reason;
  assert(reason instanceof LogLogError, 'a scope ends with a LogLogError');
  return reason;
}

/** Adds the last failure, if known, to a DEADLINE error. */
export function explained(reason: LogLogError, cause: LogLogError | undefined): LogLogError {
  if (reason.code !== 'DEADLINE' || cause === undefined) return reason;
  const message = `${reason.message}; last error: ${cause.code}: ${cause.message}`;
  return new LogLogError('DEADLINE', message, { outcome: reason.outcome, cause });
}

/** Settles like `promise`, or rejects with the signal's reason as soon as it is aborted. */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(reasonOf(signal));
    if (signal.aborted) onAbort();
    const unlisten = signal.aborted ? undefined : listenForAbort(signal, onAbort);
    promise.then(resolve, reject).finally(unlisten);
  });
}

/** Runs `work` in a scope of its own. Rejects as soon as that is aborted, even if `work` ignores the signal. */
export function withinLimits<T>(
  clock: Pick<Clock, 'after'>,
  what: string,
  limits: Limits,
  work: (signal: AbortSignal) => Promise<T>,
  parent?: AbortSignal,
): Promise<T> {
  return withinScope(clock, what, limits, ({ signal }) => work(signal), parent);
}

/** Like `withinLimits`, but the signal, which is expensive to create, exists only if `work` reads it. */
export async function withinScope<T>(
  clock: Pick<Clock, 'after'>,
  what: string,
  limits: Limits,
  work: (scope: Pick<Scope, 'signal'>) => Promise<T>,
  parent?: AbortSignal,
): Promise<T> {
  const scope = new Scope(clock, what, limits, parent);
  try {
    return await new Promise<T>((resolve, reject) => {
      work(scope).then(resolve, reject);
      if (scope.reason === undefined) scope.onAbort(reject);
      else reject(scope.reason);
    });
  } finally {
    scope.end();
  }
}

/** Resolves after the delay; rejects with the signal's reason. */
export async function sleep(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> {
  const elapsed = deferred<void>();
  const timer = clock.after(delayMs, () => elapsed.resolve());
  try {
    await untilAborted(elapsed.promise, signal);
  } finally {
    timer.cancel();
  }
}

const backoffMsFirst = 20;
export const backoffMsMax = 1000;

/**
 * How long to wait before the next attempt: "full jitter" from AWS's "Exponential Backoff And
 * Jitter", so that clients which failed together do not come back together.
 */
export class Backoff {
  readonly #random: RandomSource;
  readonly #msMax: number;
  #ceilingMs = backoffMsFirst;

  constructor(random: RandomSource, msMax = backoffMsMax) {
    this.#random = random;
    this.#msMax = msMax;
  }

  /** The next delay in milliseconds. */
  next(): number {
    const delayMs = this.#random.fraction() * this.#ceilingMs;
    this.#ceilingMs = Math.min(2 * this.#ceilingMs, this.#msMax);
    return delayMs;
  }

  reset(): void {
    this.#ceilingMs = backoffMsFirst;
  }
}

/** A promise that is settled from outside; the first settlement counts. */
export interface Deferred<T> {
  readonly promise: Promise<T>;
  resolve(value: T): void;
  reject(error: Error): void;
}

/** A rejection counts as handled, even if the promise is never awaited. */
export function deferred<T>(): Deferred<T> {
  let resolve: Deferred<T>['resolve'] = () => {};
  let reject: Deferred<T>['reject'] = () => {};
  const promise = new Promise<T>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  return {
    promise,
    resolve,
    reject(error) {
      promise.catch(() => {});
      reject(error);
    },
  };
}

function checkTimeout(timeoutMs: number): void {
  if (timeoutMs >= 0 && timeoutMs <= timeoutMsMax) return;
  throw new LogLogError(
    'INVALID_ARGUMENT',
    `timeoutMs must be between 0 and ${timeoutMsMax}, got ${timeoutMs}`,
    { limit: timeoutMsMax },
  );
}

export function closedError(): LogLogError {
  return new LogLogError('CLOSED', 'client is closed; connect again');
}
