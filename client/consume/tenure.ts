/**
 * The time for which a consumer holds its cursor in one epoch, with its progress:
 *
 *     start ≤ saved ≤ done
 *
 * Every entry from `start` to `done` has been processed in this tenure, so any position from `saved` to `done` is one that
 * the tenure can continue from, whichever of its saves have arrived. Only entries advance `done`, so the saves of
 * consumers never cause further saves.
 */
import type { Deferred } from '../../common/call-scope.js';
import { deferred, Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import type { ConsumerFailure, CursorMove, HoldCursorReply } from '../../proto/cursor-lease.js';
import { LogLogError } from '../../proto/errors.js';

export class Tenure {
  readonly epoch: number;
  readonly lineage: number;
  readonly start: number;
  saved: number;
  done: number;
  /** The end of the batch of the last processed entry. A restored log without that batch rejects a save. */
  point: ChainPoint | undefined;
  /** Why `done` does not advance. */
  failure: ConsumerFailure | undefined;
  /** The signal for the handler. It is replaced when a lease that had expired is renewed after all. */
  signal: AbortSignal;
  /** Set while the lease has expired by this process's clock. No entry may begin then. */
  renewal: Deferred<void> | undefined;
  readonly #clock: Clock;
  readonly #onExpiry: (error: LogLogError) => void;
  readonly #scope: Scope;
  #lease: Scope;
  #expiry: Timer | undefined;
  #expiresAtMs = Infinity;

  constructor(
    clock: Clock,
    { offset, epoch, lineage }: { offset: number; epoch: number; lineage: number },
    onExpiry: (error: LogLogError) => void,
  ) {
    this.#clock = clock;
    this.#onExpiry = onExpiry;
    this.epoch = epoch;
    this.lineage = lineage;
    this.start = this.saved = this.done = offset;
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

  /** `expiresAtMs` counts from when the request was sent, so the lease ends here before it does on the leader. */
  extend(expiresAtMs: number): void {
    const leftMs = expiresAtMs - this.#clock.monotonicMs();
    if (this.ended.aborted) return;
    this.#expiry?.cancel();
    this.#expiresAtMs = expiresAtMs;
    if (leftMs <= 0) return this.#expire();
    this.#expiry = this.#clock.after(leftMs, () => this.#expire());
    if (this.renewal === undefined) return;
    this.#lease = new Scope(this.#clock, 'the lease', {}, this.ended);
    this.signal = this.#lease.signal;
    this.renewal.resolve();
    this.renewal = undefined;
  }

  /** After a freeze or a long synchronous handler, the timer of the lease may not have run yet. */
  checkLease(nowMs: number): void {
    if (nowMs >= this.#expiresAtMs) this.#expire();
  }

  /** Resolves when the lease is valid. */
  async renewed(signal: AbortSignal): Promise<void> {
    while (this.renewal !== undefined) await untilAborted(this.renewal.promise, signal);
  }

  #expire(): void {
    if (this.renewal !== undefined) return;
    this.renewal = deferred();
    const error = new LogLogError(
      'UNAVAILABLE',
      'the lease has expired, so the consumer waits until it is renewed; check the cluster, or raise leaseMs if the handler blocks the event loop',
    );
    this.#lease.abort(error);
    this.#onExpiry(error);
  }
}
