/**
 * One leader's part in a cut (node/logs/cut-taker.ts). A hold delays commits, while batches are still ordered, replicated and
 * synced. It only makes `confirm` likely to succeed: whether the end has moved is checked, not assumed.
 */
import type { Clock, Timer } from '../../../common/clock.js';
import type { RaftDriver } from '../raft-driver.js';
import type { Readers } from '../read/readers.js';
import type { Store } from '../store.js';

/** A hold ends by itself after this time, whatever was requested. */
export const commitHoldMsMax = 500;

/** The next hold begins no earlier than this many times the duration of the last, so commits wait at most a fifth of the time. */
const pauseFactor = 4;

/** How long `confirm` waits for a quorum to sync the batches before the end. */
export const confirmMsMax = 4000;

/** The offset after which no client has seen the log, as the leader of `term` knows it. */
export interface VisibleEnd {
  readonly term: number;
  readonly end: number;
}

interface CommitHoldParts {
  readonly clock: Clock;
  readonly driver: RaftDriver;
  readonly store: Store;
  readonly readers: Readers;
}

export class CommitHold {
  readonly #parts: CommitHoldParts;
  #active: { readonly sinceMs: number; readonly timer: Timer } | undefined;
  /** The monotonic time before which no hold begins. */
  #allowedMs = -Infinity;

  constructor(parts: CommitHoldParts) {
    this.#parts = parts;
  }

  /** Undefined unless this node leads. */
  get end(): VisibleEnd | undefined {
    const { leadingTerm: term, visibleEnd: end } = this.#parts.driver;
    return term === null || end === undefined ? undefined : { term, end };
  }

  /** Returns the end, and keeps it from moving for up to `durationMs` if the rate limit allows. */
  hold(durationMs: number): VisibleEnd | undefined {
    const { clock, driver } = this.#parts;
    const { end } = this;
    const sinceMs = clock.monotonicMs();
    if (end === undefined || this.#active !== undefined || sinceMs < this.#allowedMs) return end;
    const timer = clock.after(Math.min(durationMs, commitHoldMsMax), () => this.release());
    this.#active = { sinceMs, timer };
    driver.step({ type: 'limitCommit', offset: end.end });
    return end;
  }

  /** Ends the hold. Resolves with whether `end` is committed, and no client had seen anything after it when the call began. */
  async confirm({ term, end }: VisibleEnd): Promise<boolean> {
    const { driver, store, readers } = this.#parts;
    const current = this.end;
    this.release();
    if (current?.term !== term || current.end !== end) return false;
    // A deposed leader does not know that its successor has committed more.
    await driver.readIndex();
    if (store.commitOffset < end) await readers.wait(end - 1, confirmMsMax);
    return driver.leadingTerm === term && store.commitOffset >= end;
  }

  release(): void {
    if (this.#active === undefined) return;
    const { sinceMs, timer } = this.#active;
    const nowMs = this.#parts.clock.monotonicMs();
    timer.cancel();
    this.#active = undefined;
    this.#allowedMs = nowMs + pauseFactor * (nowMs - sinceMs);
    this.#parts.driver.step({ type: 'limitCommit', offset: undefined });
  }
}
