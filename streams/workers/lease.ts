/**
 * A worker's side of one leased work item (state/work-items.ts): calls the handler for each append, and records how far
 * it got. The lane reads `settlement` and sends it to the log.
 *
 * - Active: the settlement is a renewal with the current position, and each confirmed one moves the local deadline.
 * - Aborted: the deadline has passed, the log has fenced the lease, or the worker has stopped. The handler's signal
 *   fires and no further append starts. A lease that has expired only locally is still renewed until its handler returns.
 * - Finished, from either state: the settlement releases the item, with a backoff after a failure, or parks it after
 *   the last attempt.
 *
 * The local deadline counts from when the command was sent, so the worker gives up before the log can lease the item
 * to another. One lease covers several appends, which saves commands; after a crash, those since the last renewal are
 * delivered again.
 */
import { Scope } from '../../common/call-scope.js';
import type { Clock, RandomSource, Timer } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { LeasedAppends } from '../service/group-reads.js';
import { letterBytesMax } from '../state/dead-letters.js';
import type { Claim, Settlement } from '../state/leases.js';
import type { RetryPolicy } from '../state/retry-policy.js';
import {
  isExhausted,
  noAttempts,
  retryDelayMs,
  withAttempt,
  withoutAttempt,
} from '../state/retry-policy.js';
import { parseOffset } from '../state/stream-offsets.js';
import { isJson } from '../state/stream-record.js';
import type { Failure } from '../state/work-items.js';
import { isLetterKey } from '../state/work-items.js';
import { DeliveredAppend } from './delivery.js';
import { describeFailure, storedStack } from '../../common/failure-text.js';
import { isLateLetterFailure } from './late-letters.js';
import type { Delivery } from './worker-options.js';

/** After this time a lease starts no further append, so that one backlog does not hold a slot indefinitely. */
const sliceMs = 1000;

/** As fractions of a lease: when its event loop is checked, counted from the end, and the delay that shows a stall. */
const checkedFraction = 1 / 3;
const stalledFraction = 1 / 6;

const stalledText =
  'the lease expired before it could be renewed; if the handler blocks the event loop, raise leaseMs';
const unansweredText =
  'the lease expired because the cluster did not answer in time; the append is delivered again; if the cluster is available but slow, raise leaseMs';

export interface LeaseContext extends RetryPolicy {
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly leaseMs: number;
  readonly keepsLetters: boolean;
  readonly handler: (delivery: Delivery) => unknown;
  readonly isClosing: () => boolean;
  readonly onExpiringStream: (path: string) => void;
  readonly report: (error: unknown, delivery?: Delivery) => void;
}

type Ending = Pick<Settlement, 'outcome' | 'delayMs' | 'failure' | 'hasLetter'>;

export class Lease {
  readonly key: string;
  readonly isSuspect: boolean;
  /** The failed append, if it is to become a dead letter. */
  letter: Buffer | undefined;
  readonly #context: LeaseContext;
  readonly #fence: string;
  readonly #scope: Scope;
  readonly #wasReleased: boolean;
  #position: number;
  /** The offset at the position, once that has moved. */
  #offset = '';
  /** Attempts of the append at the position, including the one that this lease makes. */
  #attempts: number;
  #ending: Ending | undefined;
  #endMs = 0;
  #expiry: Timer | undefined;
  /** The lease has expired here although the worker was renewing it, which is no fault of the append. */
  #isUnanswered = false;

  constructor(context: LeaseContext, claim: Claim, fence: string) {
    const { key, position, attempts, isSuspect, wasReleased = false } = claim;
    this.#wasReleased = wasReleased;
    this.#context = context;
    this.key = key;
    this.isSuspect = isSuspect;
    this.#fence = fence;
    this.#position = position;
    this.#attempts = attempts;
    this.#scope = new Scope(context.clock, 'the lease', {});
  }

  get isFinished(): boolean {
    return this.#ending !== undefined;
  }

  get isAborted(): boolean {
    return this.#scope.reason !== undefined;
  }

  /** A lease that has only expired here is still renewed, so that no other worker starts while its handler runs. */
  get isRenewable(): boolean {
    return this.#scope.reason?.code !== 'CLOSED';
  }

  get settlement(): Settlement {
    return {
      key: this.key,
      fence: this.#fence,
      position: this.#position,
      check: parseOffset(this.#offset)?.check,
      attempts: this.#attempts,
      outcome: 'renew',
      ...this.#ending,
    };
  }

  /** `endMs` is monotonic, and counts from when the command was sent. So the lease ends here before it does in the log. */
  extend(endMs: number): void {
    if (this.isFinished || this.isAborted) return;
    this.#endMs = endMs;
    this.#expiry?.cancel();
    this.#checkAt(endMs - this.#context.leaseMs * checkedFraction, (hadStalled) =>
      this.#checkAt(endMs, (hasStalled) => {
        this.#isUnanswered = !hadStalled && !hasStalled;
        this.abort(
          new LogLogError('EPOCH_FENCED', this.#isUnanswered ? unansweredText : stalledText),
        );
      }),
    );
  }

  /** A timer that fires late shows that the worker was silent, and not the cluster. */
  #checkAt(atMs: number, then: (hasStalled: boolean) => void): void {
    const { clock, leaseMs } = this.#context;
    const delayMs = atMs - clock.monotonicMs();
    if (delayMs <= 0) return then(false);
    this.#expiry = clock.after(delayMs, () =>
      then(clock.monotonicMs() - atMs > leaseMs * stalledFraction),
    );
  }

  abort(reason: LogLogError): void {
    this.#expiry?.cancel();
    this.#scope.abort(reason);
  }

  /** Ends the lease without counting an attempt. */
  release(delayMs?: number): void {
    this.#attempts = withoutAttempt(this.#attempts);
    this.#finish({ outcome: 'release', delayMs });
  }

  /** Rejects only if the lease has expired before its first append. */
  async run(appends: LeasedAppends, bytes: Buffer): Promise<void> {
    const { clock, handler, isClosing, attemptsMax, leaseMs } = this.#context;
    if (clock.monotonicMs() >= this.#endMs && !isClosing()) {
      const message = `a lease of ${leaseMs} ms expired before its appends were read; if this recurs, raise leaseMs`;
      throw new LogLogError('EPOCH_FENCED', message);
    }
    const sliceEndMs = clock.monotonicMs() + sliceMs;
    const { path, contentType } = appends;
    if (appends.expires === true) this.#context.onExpiringStream(path);
    const hasMessages = isJson(contentType);
    const isLetter = isLetterKey(this.key);
    let { offset } = appends;
    let start = 0;
    for (const [length, nextOffset, timeMs] of appends.appends) {
      if (this.isAborted || isClosing() || clock.monotonicMs() >= Math.min(sliceEndMs, this.#endMs))
        break;
      const data = bytes.subarray(start, (start += length));
      // Each append has its own signal: listeners do not accumulate, and never fire after its handler has ended.
      const call = new Scope(clock, 'the handler', {});
      this.#scope.onAbort((reason) => call.abort(reason));
      const attempt = Math.min(this.#attempts, attemptsMax);
      const time = timeMs === null ? undefined : new Date(timeMs);
      const fields = { path, offset, nextOffset, time, attempt, fence: this.#fence };
      const delivery = new DeliveredAppend(fields, data, hasMessages, call, isLetter);
      try {
        if (isExhausted(this.#attempts, attemptsMax, this.#wasReleased)) {
          this.#attempts = withoutAttempt(this.#attempts);
          throw new LogLogError(
            'EPOCH_FENCED',
            `no attempt of ${this.#attempts} succeeded; the worker of the last one stopped or lost its lease`,
          );
        }
        await handler(delivery);
        // A handler that has seen the abort may have returned without finishing.
        if (this.#scope.reason !== undefined) throw this.#scope.reason;
      } catch (error) {
        return this.#fail(error, delivery, data, {
          check: parseOffset(nextOffset)?.check,
          timeMs: timeMs ?? undefined,
        });
      } finally {
        this.#scope.onAbort(() => {});
      }
      this.#position += length;
      this.#offset = offset = nextOffset;
      this.#attempts = withAttempt(noAttempts);
    }
    this.release();
  }

  #fail(
    error: unknown,
    delivery: Delivery,
    data: Buffer,
    stamp: Pick<Failure, 'check' | 'timeMs'>,
  ): void {
    const { random, keepsLetters, report } = this.#context;
    const { reason } = this.#scope;
    if (reason?.code === 'CLOSED') return this.release();
    if (this.#isUnanswered) {
      this.release();
      // What the handler made of the abort may hide the reason.
      if (error !== reason) report(reason, delivery);
      return report(error, delivery);
    }
    const failure = { error: describeFailure(error), end: this.#position + data.length, ...stamp };
    const delayMs = retryDelayMs(this.#attempts, this.#context, random.fraction());
    if (delayMs !== undefined && !isLateLetterFailure(error))
      this.#finish({ outcome: 'release', failure, delayMs });
    else {
      if (keepsLetters && data.length <= letterBytesMax) this.letter = data;
      const stack = storedStack(error);
      this.#finish({
        outcome: 'park',
        failure: { ...failure, stack },
        hasLetter: this.letter && true,
      });
    }
    report(error, delivery);
  }

  #finish(ending: Ending): void {
    this.#expiry?.cancel();
    this.#ending = ending;
  }
}
