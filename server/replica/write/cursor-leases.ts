/**
 * Decides which consumer is active, on the leader. Two records take part:
 *
 * - The hold is in the log. It names the session that acquired the cursor, and any other write to the cursor ends it. A
 *   move needs the hold and the current position, so safety depends on no clock.
 * - The lease is in memory, so a renewal writes nothing. It only delays the next acquisition. A new leader gives each
 *   hold a full lease, which lets the holder continue, and leaves a released cursor free.
 *
 * A lease outlasts a hold that an operator has ended, because its holder is still running an entry until it learns that.
 * With a checkpoint, that holder also has to carry the move over to its database.
 */
import type { Clock } from '../../../common/clock.js';
import { deferred, withinLimits } from '../../../common/call-scope.js';
import type {
  ConsumerFailure,
  CursorHolder,
  HoldCursorReply,
  HoldCursorRequest,
} from '../../../proto/cursor-lease.js';
import {
  crashReason,
  leaseMsMax,
  leaseMsMin,
  reportLengthMax,
  withoutHolder,
} from '../../../proto/cursor-lease.js';
import { LogLogError } from '../../../proto/errors.js';
import { isConsumerCursor } from '../../../proto/protective-cursors.js';
import type { ConsumerState } from '../../../proto/service.js';
import type { Hold } from '../../log/cursors.js';
import type { RaftDriver } from '../raft-driver.js';
import { waitMsMax } from '../read/readers.js';
import type { Store } from '../store.js';
import type { Orderer } from './orderer.js';

/** Standby consumers that wait at the same time. */
const waitersMax = 16_384;

export interface CursorLeasesParts {
  readonly clock: Clock;
  readonly driver: Pick<RaftDriver, 'leadingTerm'>;
  readonly store: Store;
  readonly orderer: Pick<Orderer, 'problem' | 'saveCursor' | 'confirm'>;
}

interface Lease {
  readonly session: number;
  readonly expiresAtMs: number;
  readonly process?: string | undefined;
}

/** The hold of a cursor with a checkpoint after its release. */
const vacant: Hold = { epoch: 0, session: 0, leaseMs: 0, hasCheckpoint: true };

type Decision = Omit<HoldCursorReply, 'lineage'>;

export class CursorLeases {
  readonly #parts: CursorLeasesParts;
  /** The term to which the maps belong. Their keys are the names of existing cursors. */
  #term: number | null = null;
  readonly #leases = new Map<string, Lease>();
  readonly #failures = new Map<string, { session: number; failure: ConsumerFailure }>();
  readonly #waiters = new Set<{ readonly name: string; readonly wake: () => void }>();

  constructor(parts: CursorLeasesParts) {
    this.#parts = parts;
  }

  /** Call it when the leader changes, so that the leases of a new leader begin with its term. */
  review(): void {
    const { clock, driver, store } = this.#parts;
    if (driver.leadingTerm === this.#term) return;
    this.#term = driver.leadingTerm;
    this.#leases.clear();
    this.#failures.clear();
    this.wake();
    if (this.#term === null) return;
    for (const [name, { session, leaseMs }] of store.tip.holds)
      this.#leases.set(name, { session, expiresAtMs: clock.monotonicMs() + leaseMs });
  }

  /** Ends the waits for one cursor, or for all. */
  wake(name?: string): void {
    for (const waiter of this.#waiters) if ((name ?? waiter.name) === waiter.name) waiter.wake();
  }

  /** A wait never ends in an acquisition, because the caller may have died or frozen meanwhile. */
  async hold(request: HoldCursorRequest, signal: AbortSignal): Promise<Decision> {
    checkRequest(request);
    const { name, session, epoch, release = false, waitMs = 0 } = request;
    const { orderer, store } = this.#parts;
    if (orderer.problem !== undefined) throw orderer.problem;
    this.review();
    const offset = store.tip.cursors.get(name);
    if (offset === undefined) return this.#reply(request);
    if (this.#holdOf(request) !== undefined) return this.#continue(request, offset);
    if (release) this.#endLease(request);
    if (release || epoch !== undefined) return this.#reply(request);
    const rival = this.#holderOf(name, session);
    if (rival === undefined) {
      const { leaseMs, hasCheckpoint = false } = request;
      const last = store.tip.holds.get(name);
      // A holder that cannot move its checkpoint returns only after its lease.
      const hasObeyed = last?.session === session && this.#holderOf(name) !== undefined;
      const start = (hasObeyed ? last.movedTo : undefined) ?? offset;
      this.#renew(request);
      const hasCrashed = last !== undefined && last.epoch > 0 && offset < store.tip.dataEnd;
      const crashes = hasCrashed ? (last.crashes ?? 0) + 1 : 0;
      const acquired = { epoch: store.endOffset, session, leaseMs, crashes, hasCheckpoint };
      return this.#reply(request, orderer.saveCursor(name, start, acquired));
    }
    if (waitMs > 0) await this.#wait(name, Math.min(waitMs, waitMsMax, rival.leaseLeftMs), signal);
    return this.#reply(request);
  }

  /** The hold that a cursor keeps when anyone but its holder saves it. Throws if its checkpoint could not follow. */
  holdAfterMove(name: string, movedTo: number): Hold | undefined {
    this.review();
    const hold = this.#parts.store.tip.holds.get(name);
    if (hold?.hasCheckpoint !== true) return undefined;
    if (this.#holderOf(name) === undefined || hold.session === 0)
      throw withoutHolder(`cursor ${name}`);
    return { ...hold, epoch: 0, crashes: 0, movedTo };
  }

  /** Call it when a cursor has been saved or removed by anyone but its holder. */
  noteChanged(name: string): void {
    this.#failures.delete(name);
    if (this.#parts.store.tip.cursors.has(name)) return;
    this.#leases.delete(name);
    this.wake(name);
  }

  /** The holder of a cursor, and the last failure that its position has not passed. */
  describe(name: string, offset: number): ConsumerState {
    this.review();
    const [holder, reported] = [this.#holderOf(name), this.#failures.get(name)?.failure];
    const {
      epoch,
      session,
      crashes = 0,
      hasCheckpoint,
    } = this.#parts.store.tip.holds.get(name) ?? {};
    const crash = crashes > 0 && { offset, attempts: crashes, error: crashReason(crashes) };
    const failure =
      reported && (reported.isGeneral || offset <= reported.offset) ? reported : crash;
    return {
      ...(holder && { holder }),
      ...(failure && { failure }),
      ...(hasCheckpoint === true && { hasCheckpoint }),
      ...(epoch === 0 && session !== 0 && { isMoving: true }),
    };
  }

  /** Serves the session that has the hold. A move from another position changes nothing, and does not release either. */
  #continue(request: HoldCursorRequest, saved: number): Promise<Decision> {
    const { name, move, release = false } = request;
    const { orderer, store } = this.#parts;
    this.#renew(request);
    this.#noteFailure(request);
    if (move === undefined ? !release : move.expect !== saved) return this.#reply(request);
    const offset = move?.offset ?? saved;
    const before = store.tip.holds.get(name);
    const kept = before && offset !== saved ? { ...before, crashes: 0 } : before;
    const released = before?.hasCheckpoint === true ? vacant : undefined;
    const saving = orderer.saveCursor(name, offset, release ? released : kept);
    if (this.#holdOf(request) === undefined) this.#endLease(request);
    return this.#reply(request, saving);
  }

  /** Describes the tip of the log as it is now, and resolves once that is known to be committed. */
  async #reply(request: HoldCursorRequest, write?: Promise<void>): Promise<Decision> {
    const { name, session } = request;
    const { orderer, store } = this.#parts;
    if (write === undefined && orderer.problem !== undefined) throw orderer.problem;
    const hold = this.#holdOf(request);
    const holder = this.#holderOf(name, session);
    const last = store.tip.holds.get(name);
    const movedTo = last?.session === session ? last.movedTo : undefined;
    const offset = movedTo ?? store.tip.cursors.get(name);
    await (write ?? orderer.confirm());
    return {
      ...(offset !== undefined && { offset }),
      ...(hold && { epoch: hold.epoch }),
      ...(holder && { holder }),
      ...(hold?.crashes !== undefined && { crashes: hold.crashes }),
      ...(movedTo !== undefined && { isMoved: true }),
    };
  }

  /** The hold of the cursor, if it is the caller's. A repeated acquisition has no epoch yet. */
  #holdOf({ name, session, epoch }: HoldCursorRequest): Hold | undefined {
    const hold = this.#parts.store.tip.holds.get(name);
    if (hold?.session !== session || hold.epoch === 0) return undefined;
    return (epoch ?? hold.epoch) === hold.epoch ? hold : undefined;
  }

  #holderOf(name: string, exceptSession?: number): CursorHolder | undefined {
    const lease = this.#leases.get(name);
    if (lease === undefined || lease.session === exceptSession) return undefined;
    const { expiresAtMs, process } = lease;
    const leaseLeftMs = Math.ceil(expiresAtMs - this.#parts.clock.monotonicMs());
    return leaseLeftMs > 0 ? { leaseLeftMs, ...(process !== undefined && { process }) } : undefined;
  }

  #renew({ name, session, leaseMs, process: label = '' }: HoldCursorRequest): void {
    const expiresAtMs = this.#parts.clock.monotonicMs() + leaseMs;
    this.#leases.set(name, { session, expiresAtMs, process: label.slice(0, reportLengthMax) });
  }

  /** A failure outlasts its reporter, so that a restart of the consumer does not hide it. */
  #noteFailure({ name, session, failure }: HoldCursorRequest): void {
    if (failure !== undefined) {
      const error = failure.error.slice(0, reportLengthMax);
      this.#failures.set(name, { session, failure: { ...failure, error } });
    } else if (this.#failures.get(name)?.session === session) {
      this.#failures.delete(name);
    }
  }

  #endLease({ name, session }: HoldCursorRequest): void {
    if (this.#leases.get(name)?.session !== session) return;
    this.#leases.delete(name);
    this.wake(name);
  }

  async #wait(name: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (this.#waiters.size >= waitersMax) {
      const reason = `${waitersMax} consumers are waiting for cursors of this log, which is the limit`;
      throw new LogLogError('RESOURCE_EXHAUSTED', reason, { limit: waitersMax });
    }
    const woken = deferred<void>();
    const waiter = { name, wake: () => woken.resolve() };
    const timer = this.#parts.clock.after(timeoutMs, waiter.wake);
    this.#waiters.add(waiter);
    try {
      await withinLimits(this.#parts.clock, 'the wait', { signal }, () => woken.promise);
    } finally {
      timer.cancel();
      this.#waiters.delete(waiter);
    }
  }
}

function checkRequest(request: HoldCursorRequest): void {
  const reason = problemOf(request);
  if (reason !== undefined) throw new LogLogError('INVALID_ARGUMENT', reason);
}

function problemOf(request: HoldCursorRequest): string | undefined {
  const { name, session, leaseMs, epoch, move } = request;
  if (!isConsumerCursor(name)) return `cursor ${name} is reserved, so no consumer can hold it`;
  if (!Number.isSafeInteger(session) || session < 1)
    return `session must be a random number from 1 to 2^53 - 1, got ${session}`;
  if (!(leaseMs >= leaseMsMin && leaseMs <= leaseMsMax))
    return `the lease must last from ${leaseMsMin} to ${leaseMsMax} ms, got ${leaseMs}`;
  if (move === undefined) return undefined;
  if (epoch === undefined) return 'a move needs the epoch in which the cursor was acquired';
  // Otherwise a delayed copy of an earlier move would find its position again.
  if (move.offset < move.expect && request.hasCheckpoint !== true)
    return 'a holder cannot move its cursor back';
  return undefined;
}
