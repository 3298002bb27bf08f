/**
 * The time for which a consumer holds its cursor in one epoch, with its progress:
 *
 *     saved ≤ done
 *
 * Every entry from `saved` to `done` has been processed, so any position from `saved` to `done` is one that
 * the tenure can continue from, whichever of its saves have arrived. Only entries advance `done`, so the saves of
 * consumers never cause further saves. With a checkpoint, `done` is wherever the database says, and may go back.
 */
import { deferred, Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import type { ConsumerFailure, CursorMove, HoldCursorReply } from '../../proto/cursor-lease.js';
import type { LogLogError } from '../../proto/errors.js';
import type { Attempt, Mark, Pending, Place, Renewal } from './source.js';

/** No entry begins while more work than this is unsaved, so a crash repeats no more. */
const unsavedMsMax = 1000;

/** After a crash, so many entries are saved one by one, which finds an entry that ends the process. */
const carefulEntries = 1000;

/** How a tenure begins. */
export interface Grant<At extends Place> {
  readonly offset: At;
  readonly epoch: number;
  readonly lineage: number;
  readonly hasCheckpoint: boolean;
  /** Set if earlier holders have ended at the offset without a release. `end` is that of the entries that they can have had. */
  readonly crashes?: { readonly count: number; readonly end: At } | undefined;
}

export class Tenure<At extends Place> {
  readonly epoch: number;
  readonly lineage: number;
  saved: At;
  done: At;
  /** The end of the last entry that the handler has received. */
  begun: At;
  /** The end of the batch of the last processed entry. A restored log without that batch rejects a save. */
  point: ChainPoint | undefined;
  /** Why `done` does not advance. */
  failure: ConsumerFailure<At> | undefined;
  /** The attempts of the entry after `done`, including those of holders that have crashed. */
  attempts: number;
  /** The entry that the handler or its transaction has now. */
  handling: At | undefined;
  /** Whether each entry must be saved before the next begins. */
  isCareful: boolean;
  /** The signal for the handler. It is replaced when a lease that had expired is renewed after all. */
  signal: AbortSignal;
  /** How often `signal` was aborted. Faster to read than `signal.aborted`. */
  aborts = 0;
  /** Whether the lease has expired by this process's clock. No entry may begin then. */
  isExpired = false;
  readonly #clock: Clock;
  readonly #onExpiry: (tenure: Tenure<At>) => LogLogError;
  readonly #scope: Scope;
  #lease: Scope;
  #expiry: Timer | undefined;
  #expiresAtMs = Infinity;
  /** All work before this time is saved. */
  #savedAtMs = -Infinity;
  #nextRenewal = deferred<void>();
  #saveNeeded: (() => void) | undefined;
  readonly #grant: Grant<At>;
  #carefulLeft = carefulEntries;
  /** The entry that `attempts` belongs to, once it has been read. */
  #attempted: At | undefined;

  /** `onExpiry` returns the reason for the signal of the handler. */
  constructor(clock: Clock, grant: Grant<At>, onExpiry: (tenure: Tenure<At>) => LogLogError) {
    const { offset, epoch, lineage, crashes } = grant;
    this.#grant = grant;
    this.attempts = crashes?.count ?? 0;
    this.isCareful = crashes !== undefined;
    this.#clock = clock;
    this.#onExpiry = onExpiry;
    this.epoch = epoch;
    this.lineage = lineage;
    this.saved = this.done = this.begun = offset;
    this.#scope = new Scope(clock, 'the tenure', {});
    this.#lease = new Scope(clock, 'the lease', {}, this.ended);
    this.signal = this.#lease.signal;
  }

  /** Aborted when no further entry may begin. The progress can still be saved. */
  get ended(): AbortSignal {
    return this.#scope.signal;
  }

  end(reason: LogLogError): void {
    this.#expiry?.cancel();
    this.aborts += 1;
    this.#scope.abort(reason);
  }

  /** Returns the number of the attempt. */
  begin({ offset, end }: Pending<At, Attempt>): number {
    // The entry that has failed may have been deleted since.
    if (this.attempts > 0 && (this.#attempted ?? offset) !== offset) this.attempts = 0;
    this.#attempted = this.handling = offset;
    this.begun = end;
    return (this.attempts += 1);
  }

  complete({ end, point }: Pending<At, Attempt>): void {
    this.done = end;
    this.point = point;
    this.attempts = 0;
    this.handling = this.failure = undefined;
    if (this.isCareful)
      this.isCareful = (this.#carefulLeft -= 1) > 0 && end < (this.#grant.crashes?.end ?? end);
  }

  /** The source has answered, which ends a failure that no entry has caused, or whose entry has been deleted. */
  noteRead(isIdle: boolean): void {
    if (isIdle) this.attempts = 0;
    if (this.attempts === 0) this.failure = undefined;
  }

  /** Continues at the position of the checkpoint. */
  restartAt({ offset, point }: Mark<At>): void {
    if (offset === this.done) return;
    // A cursor that stayed ahead would let trims pass the position.
    if (offset < this.saved) this.#saveNeeded?.();
    this.done = this.begun = offset;
    this.point = point;
    this.attempts = 0;
    this.failure = undefined;
  }

  /** The save that would move the cursor to `offset`, unless it is there. */
  moveTo(offset: At): CursorMove<At> | undefined {
    if (offset === this.saved) return undefined;
    return { expect: this.saved, offset, ...(this.point && { point: this.point }) };
  }

  /** Returns whether the reply shows that this tenure still has the cursor. */
  accept({ epoch, lineage, offset }: HoldCursorReply<At>): boolean {
    if (epoch !== this.epoch || lineage !== this.lineage || offset === undefined) return false;
    if (!this.#grant.hasCheckpoint && (offset < this.saved || offset > this.done)) return false;
    this.saved = offset;
    return true;
  }

  /** Resolves after the delay, or as soon as an entry waits for a save. */
  async untilSaveIsDue(delayMs: number): Promise<void> {
    const due = deferred<void>();
    const timer = this.#clock.after(delayMs, (this.#saveNeeded = () => due.resolve()));
    try {
      await untilAborted(due.promise, this.ended);
    } finally {
      timer.cancel();
    }
  }

  /** Whether the next entry must wait for `renewed`. */
  get mustWait(): boolean {
    return this.isExpired || this.#isCarefulSaveDue;
  }

  get #isCarefulSaveDue(): boolean {
    return this.isCareful && this.done !== this.saved;
  }

  /** The lease counts from when the request was sent, so it ends here before it does on the leader. */
  extend({ sentAtMs, leaseMs }: Renewal): void {
    if (this.ended.aborted) return;
    const nowMs = this.#clock.monotonicMs();
    this.#savedAtMs = this.saved === this.done ? nowMs : Math.max(this.#savedAtMs, sentAtMs);
    this.#nextRenewal.resolve();
    this.#nextRenewal = deferred();
    this.#expiry?.cancel();
    this.#expiresAtMs = sentAtMs + leaseMs;
    const leftMs = this.#expiresAtMs - nowMs;
    if (leftMs <= 0) return this.#expire();
    this.#expiry = this.#clock.after(leftMs, () => this.#expire());
    if (!this.isExpired) return;
    this.#lease = new Scope(this.#clock, 'the lease', {}, this.ended);
    this.signal = this.#lease.signal;
    this.isExpired = false;
  }

  /** After a freeze or a long synchronous handler, the timer of the lease may not have run yet. */
  checkLease(nowMs: number): void {
    if (nowMs >= this.#expiresAtMs) this.#expire();
  }

  /** Resolves when the lease is valid, and no save is overdue. */
  async renewed(signal: AbortSignal): Promise<void> {
    while (this.mustWait || this.#isSaveOverdue) {
      if (this.#isCarefulSaveDue) this.#saveNeeded?.();
      await untilAborted(this.#nextRenewal.promise, signal);
    }
  }

  get #isSaveOverdue(): boolean {
    return this.done > this.saved && this.#clock.monotonicMs() - this.#savedAtMs > unsavedMsMax;
  }

  #expire(): void {
    if (this.isExpired) return;
    this.isExpired = true;
    this.aborts += 1;
    this.#lease.abort(this.#onExpiry(this));
  }
}
