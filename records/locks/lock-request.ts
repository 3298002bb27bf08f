/**
 * One request for a lock: it joins the queue, waits for its turn, holds the lock, and leaves. Its lease is renewed from
 * joining to leaving. A waiter whose lease has expired joins again at the end.
 *
 * The holder counts its lease from before it sent the last successful renewal, so it gives up before the log does.
 */
import type { Deferred } from '../../common/call-scope.js';
import { deferred, Scope } from '../../common/call-scope.js';
import type { Timer } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { LockPresence } from './lock-presence.js';
import { lockTopic } from './operations.js';
import type { OperationName, RequestOf, ResultOf } from '../operations.js';
import type { RecordClient } from '../service/record-client.js';
import { callOf, resultOf } from '../service/record-client.js';

const renewalsPerLease = 4;

/** In flight per ticket. In a busy process, the next one is due before the reply to the last has been read. */
const renewalsMax = 2;

/**
 * By name, resolves when the tickets that this process has so far have left the queue. Only the first of them watches the
 * lock. A ticket must wait for nothing but lower fences: it would block the lock for all processes.
 */
export type LocalTurns = Map<string, Promise<unknown>>;

/** One place in the queue of the lock. */
interface Ticket {
  readonly fence: number;
  /** Monotonic. */
  validUntilMs: number;
  /** The number in flight. */
  renewals: number;
  /** Aborted when the log says that the lease has expired. */
  readonly scope: Scope;
  readonly left: Deferred<void>;
}

export class LockRequest {
  readonly #client: RecordClient;
  readonly #turns: LocalTurns;
  readonly #presence: LockPresence;
  readonly #name: string;
  readonly #leaseMs: number;
  #ticket: Ticket | undefined;
  #isReleased = false;
  #renewal: Timer | undefined;
  #holding: Scope | undefined;
  #expiry: Timer | undefined;

  constructor(
    client: RecordClient,
    turns: LocalTurns,
    presence: LockPresence,
    name: string,
    leaseMs: number,
  ) {
    this.#client = client;
    this.#turns = turns;
    this.#presence = presence;
    this.#name = name;
    this.#leaseMs = leaseMs;
  }

  /** Whether the holder's lease has lapsed. After a blocked event loop, that is so before its signal is aborted. */
  get isLost(): boolean {
    const reason = this.#holding?.reason;
    if (reason !== undefined) return reason.code === 'DEADLINE';
    return this.#ticket !== undefined && this.#leftMs(this.#ticket) <= 0;
  }

  async acquire(
    ifAvailable: boolean,
    signal: AbortSignal,
  ): Promise<{ fence: number; signal: AbortSignal } | null> {
    const { clock, closing } = this.#client.caller;
    const [name, leaseMs] = [this.#name, this.#leaseMs];
    while (!this.#isReleased && !signal.aborted) {
      this.#leave();
      const validUntilMs = clock.monotonicMs() + leaseMs;
      const joined = await this.#write('requestLock', { name, leaseMs, ifAvailable });
      if (joined === null) return null;
      const scope = new Scope(clock, 'the request for the lock', {}, signal);
      const ticket: Ticket = {
        fence: joined.fence,
        validUntilMs,
        renewals: 0,
        scope,
        left: deferred(),
      };
      const earlier = this.#enter(ticket);
      if (this.#isReleased) break;
      this.#renewSoon(ticket);
      try {
        if (!joined.isHeld && !(await this.#awaitTurn(ticket, earlier))) continue;
        // After an outage, the answer may arrive when little or nothing is left of the lease as counted here.
        while (this.#leftMs(ticket) < leaseMs / 2 && !scope.signal.aborted)
          await this.#renew(ticket);
        if (scope.signal.aborted) continue;
      } finally {
        scope.end();
      }
      const holding = (this.#holding = new Scope(clock, 'the lock', {}, closing));
      this.#watchExpiry(ticket);
      return { fence: ticket.fence, signal: holding.signal };
    }
    await this.release();
    return null;
  }

  /** Never rejects, and waits no longer than the lease: a lock that cannot be released expires. */
  async release(): Promise<void> {
    const ticket = this.#ticket;
    this.#isReleased = true;
    this.#leave();
    this.#renewal?.cancel();
    this.#expiry?.cancel();
    this.#holding?.end();
    if (ticket === undefined) return;
    ticket.scope.end();
    const over = deferred<void>();
    const timer = this.#client.caller.clock.after(this.#leaseMs, () => over.resolve());
    const released = this.#write('releaseLock', { name: this.#name, fence: ticket.fence });
    await Promise.race([released, over.promise]).catch(() => undefined);
    timer.cancel();
  }

  /** Returns the end of this process's earlier tickets. Their session answers them in the order of their fences. */
  #enter(ticket: Ticket): Promise<unknown> | undefined {
    const earlier = this.#turns.get(this.#name);
    const turn = Promise.all([earlier, ticket.left.promise]).then(() => {
      if (this.#turns.get(this.#name) === turn) this.#turns.delete(this.#name);
    });
    this.#turns.set(this.#name, turn);
    this.#ticket = ticket;
    this.#presence.add(ticket.fence);
    return earlier;
  }

  #leave(): void {
    if (this.#ticket !== undefined) this.#presence.delete(this.#ticket.fence);
    this.#ticket?.left.resolve();
    this.#ticket = undefined;
  }

  /** Returns false if the ticket has expired, or the caller has given up. */
  async #awaitTurn(
    { fence, scope }: Ticket,
    earlier: Promise<unknown> | undefined,
  ): Promise<boolean> {
    const call = callOf('awaitLock', { name: this.#name, fence });
    const expired = deferred<void>();
    scope.onAbort(() => expired.resolve());
    await Promise.race([earlier, expired.promise]);
    while (!scope.signal.aborted) {
      const seen = await this.#client.wait(call, lockTopic(this.#name), scope.signal);
      if (seen === undefined) break;
      // The holder's lease has run out, which only a command can establish.
      const outcome = seen.refused === 'needsWrite' ? await this.#client.locks.send(call) : seen;
      const result = resultOf<'awaitLock'>(outcome);
      if ('isHeld' in result) return result.isHeld;
    }
    return false;
  }

  #leftMs({ validUntilMs }: Ticket): number {
    return validUntilMs - this.#client.caller.clock.monotonicMs();
  }

  /** At multiples of the period, so that the renewals of a process share commands. */
  #renewSoon(ticket: Ticket): void {
    const { clock, closing } = this.#client.caller;
    if (this.#ticket !== ticket || closing.aborted) return;
    const periodMs = this.#leaseMs / renewalsPerLease;
    const delayMs = Math.ceil(periodMs - (clock.monotonicMs() % periodMs));
    this.#renewal?.cancel();
    this.#renewal = clock.after(delayMs, () => {
      this.#renewSoon(ticket);
      if (ticket.renewals < renewalsMax) this.#renew(ticket).catch(() => undefined);
    });
  }

  async #renew(ticket: Ticket): Promise<void> {
    const [name, leaseMs] = [this.#name, this.#leaseMs];
    const validUntilMs = this.#client.caller.clock.monotonicMs() + leaseMs;
    const call = callOf('renewLock', { name, leaseMs, fence: ticket.fence });
    ticket.renewals += 1;
    const outcome = await this.#client.lockRenewals
      .send(call)
      .finally(() => (ticket.renewals -= 1));
    if (resultOf<'renewLock'>(outcome)) {
      ticket.validUntilMs = Math.max(ticket.validUntilMs, validUntilMs);
    } else if (this.#ticket === ticket) {
      this.#leave();
      ticket.scope.abort(this.#lost());
      this.#holding?.abort(this.#lost());
    }
  }

  /** Renewals continue after the signal is aborted, to keep others out for as long as the callback runs. */
  #watchExpiry(ticket: Ticket): void {
    const leftMs = this.#leftMs(ticket);
    if (leftMs <= 0) return this.#holding?.abort(this.#lost());
    const { clock } = this.#client.caller;
    this.#expiry = clock.after(Math.max(1, Math.floor(leftMs)), () => this.#watchExpiry(ticket));
    this.#holding?.onAbort(() => this.#expiry?.cancel());
  }

  #lost(): LogLogError {
    const message = `the lease of the lock was not renewed within ${this.#leaseMs} ms; another process may hold the lock`;
    return new LogLogError('DEADLINE', message);
  }

  async #write<Name extends OperationName>(
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResultOf<Name>> {
    return resultOf<Name>(await this.#client.locks.send(callOf(name, request)));
  }
}
