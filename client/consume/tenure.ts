/**
 * The time for which a consumer holds its cursor in one epoch, with its progress:
 *
 *     start ≤ saved ≤ done
 *
 * Every entry from `start` to `done` has been processed in this tenure, so any position from `saved` to `done` is one that
 * the tenure can continue from, whichever of its saves have arrived. Only entries advance `done`, so the saves of
 * consumers never cause further saves.
 */
import { deferred, Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import type { ConsumerFailure, CursorMove, HoldCursorReply } from '../../proto/cursor-lease.js';
import type { LogLogError } from '../../proto/errors.js';

/** No entry begins while more work than this is unsaved, so a crash repeats no more. */
const unsavedMsMax = 1000;

/** When a successful request was sent, by this process's monotonic clock, and the lease that it asked for. */
export interface Renewal {
  readonly sentAtMs: number;
  readonly leaseMs: number;
}

export class Tenure {
  readonly epoch: number;
  readonly lineage: number;
  readonly start: number;
  saved: number;
  done: number;
  /** The end of the batch of the last entry that the handler has received. */
  begun: number;
  /** The end of the batch of the last processed entry. A restored log without that batch rejects a save. */
  point: ChainPoint | undefined;
  /** Why `done` does not advance. */
  failure: ConsumerFailure | undefined;
  /** The signal for the handler. It is replaced when a lease that had expired is renewed after all. */
  signal: AbortSignal;
  /** How often `signal` was aborted. Faster to read than `signal.aborted`. */
  aborts = 0;
  /** Whether the lease has expired by this process's clock. No entry may begin then. */
  isExpired = false;
  readonly #clock: Clock;
  readonly #onExpiry: (tenure: Tenure) => LogLogError;
  readonly #scope: Scope;
  #lease: Scope;
  #expiry: Timer | undefined;
  #expiresAtMs = Infinity;
  /** All work before this time is saved. */
  #savedAtMs = -Infinity;
  #nextRenewal = deferred<void>();

  /** `onExpiry` returns the reason for the signal of the handler. */
  constructor(
    clock: Clock,
    { offset, epoch, lineage }: { offset: number; epoch: number; lineage: number },
    onExpiry: (tenure: Tenure) => LogLogError,
  ) {
    this.#clock = clock;
    this.#onExpiry = onExpiry;
    this.epoch = epoch;
    this.lineage = lineage;
    this.start = this.saved = this.done = this.begun = offset;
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

  /** The save that would move the cursor to `offset`, unless it is there. */
  moveTo(offset: number): CursorMove | undefined {
    if (offset === this.saved) return undefined;
    return { expect: this.saved, offset, ...(this.point && { point: this.point }) };
  }

  /** Returns whether the reply shows that this tenure still has the cursor. */
  accept({ epoch, lineage, offset = -1 }: HoldCursorReply): boolean {
    const isOwn = epoch === this.epoch && lineage === this.lineage;
    if (!isOwn || offset < this.saved || offset > this.done) return false;
    this.saved = offset;
    return true;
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
    while (this.isExpired || this.#isSaveOverdue)
      await untilAborted(this.#nextRenewal.promise, signal);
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
