/**
 * Passes the entries of one tenure to the handler, one at a time. An attempt whose signal was aborted never counts as a success,
 * because a handler may give up by returning. After any failure, the entries are read again from the last one that is done.
 *
 * With a checkpoint, consecutive entries share a transaction. If that fails, smaller ones follow until one entry fails alone.
 */
import { deferred, reasonOf, Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import { formatElapsed } from '../../common/wording.js';
import { LogLogError } from '../../proto/errors.js';
import type { SavedPosition } from './checkpoints.js';
import type { Attempt, Pending, PendingPage, Place, Source } from './source.js';
import type { Tenure } from './tenure.js';

/** Handlers that never wait let the event loop run this often, for renewals and signals. */
const turnMsMax = 50;

/** While entries take under a millisecond together, the clock is read only once for so many. */
const entriesPerClockRead = 16;

/** A transaction takes no further entry beyond either limit. They bound how long it holds locks, and what a failure repeats. */
const transactionEntriesMax = 1000;
const transactionMsMax = 250;

/**
 * Adds an entry to the group that the next call of the handler processes, or returns false if that call must come first.
 * An empty group accepts any entry. The handler receives the last entry, and its success completes the whole group.
 */
export type JoinGroup<Delivery> = (entry: Delivery) => boolean;

export interface DeliveryParts<At extends Place, Delivery extends Attempt> {
  readonly source: Source<At, Delivery>;
  readonly handler: (delivery: Delivery) => unknown;
  readonly joinGroup: JoinGroup<Delivery> | undefined;
  readonly saved: SavedPosition<At> | undefined;
  readonly attemptMs: number | undefined;
  /** No entry after it is delivered. */
  readonly to: At | undefined;
}

/** An attempt that has not succeeded. Without an entry, the checkpoint has failed. */
export class FailedAttempt<At extends Place, Delivery extends Attempt> extends Error {
  readonly entry: { readonly offset: At; readonly delivery: Delivery } | undefined;

  constructor(cause: unknown, entry?: FailedAttempt<At, Delivery>['entry']) {
    super('an attempt has failed', { cause });
    this.entry = entry;
  }
}

/** The entries of one transaction. */
interface Group<Item> {
  readonly first: Item;
  last: Item;
  /** The entries that have begun. */
  count: number;
  /** Whether the handler has succeeded for all of them. */
  hasRun: boolean;
}

export class Deliveries<At extends Place, Delivery extends Attempt> {
  readonly #tenure: Tenure<At>;
  readonly #parts: DeliveryParts<At, Delivery>;
  readonly #signal: AbortSignal;
  readonly #clock: Clock;
  /** Faster to read than `signal.aborted`. */
  #isStopped: boolean;
  #entriesUntilClockRead = 0;
  #clockReadMs = 0;
  #turnEndMs = 0;
  /** The entry of the last call of the handler. */
  #delivery: Delivery | undefined;
  /** After a failed transaction, the next ones have at most `entries` each, up to this place. */
  #isolation: { readonly entries: number; readonly end: At } | undefined;

  /** Once the signal is aborted, no further attempt begins. */
  constructor(tenure: Tenure<At>, parts: DeliveryParts<At, Delivery>, signal: AbortSignal) {
    this.#tenure = tenure;
    this.#parts = parts;
    this.#signal = signal;
    this.#clock = parts.source.environment.clock;
    this.#isStopped = signal.aborted;
    signal.addEventListener('abort', () => (this.#isStopped = true), { once: true });
  }

  /**
   * Resolves with true at `to`, and with false if it must be called again. Rejects with a `FailedAttempt`, an error of the
   * read, or the reason of the signal.
   */
  async run(): Promise<boolean> {
    const tenure = this.#tenure;
    const { source, to, joinGroup, saved } = this.#parts;
    const reader = source.read({ from: tenure.done, to, lineage: tenure.lineage }, this.#signal);
    try {
      for (let page = await reader.next(); page !== undefined; page = await reader.next()) {
        tenure.noteRead(page.isIdle === true);
        if (joinGroup !== undefined) await this.#deliverGroups(page, joinGroup);
        else if (saved === undefined) await this.#deliverPage(page);
        else if (!(await this.#transactPage(page, saved))) return false;
      }
      return true;
    } finally {
      tenure.handling = undefined;
      reader.close();
    }
  }

  /** The handler is awaited here, because another async function would add a promise to every entry. */
  async #deliverPage(page: PendingPage<At, Delivery>): Promise<void> {
    const tenure = this.#tenure;
    for (let item = page.next(); item !== undefined; item = page.next()) {
      if (this.#mustPause()) await this.#pause();
      if (item.isEntry) {
        const { aborts } = tenure;
        try {
          await this.#call(item, tenure.begin(item), undefined);
          if (tenure.aborts !== aborts)
            throw new LogLogError('CANCELLED', 'the attempt was aborted');
        } catch (error) {
          throw this.#failed(error, item);
        }
      }
      tenure.complete(item);
    }
  }

  /** A group ends with its page at the latest, so no entry waits for a later one to arrive. */
  async #deliverGroups(
    page: PendingPage<At, Delivery>,
    joinGroup: JoinGroup<Delivery>,
  ): Promise<void> {
    const tenure = this.#tenure;
    const complete = async (last: Pending<At, Delivery>): Promise<void> => {
      if (this.#mustPause()) await this.#pause();
      try {
        await this.#call(last, tenure.begin(last), undefined);
      } catch (error) {
        throw this.#failed(error, last);
      }
      tenure.complete(last);
    };
    let last: Pending<At, Delivery> | undefined;
    for (let item = page.next(); item !== undefined; item = page.next()) {
      const entry = item.isEntry ? item.deliveryOf(1, tenure.signal, undefined) : undefined;
      while (entry !== undefined && !joinGroup(entry) && last !== undefined) await complete(last);
      last = item;
    }
    if (last !== undefined) await complete(last);
  }

  /** Resolves with false if the position has changed, or a transaction of several entries has failed. */
  async #transactPage(page: PendingPage<At, Delivery>, saved: SavedPosition<At>): Promise<boolean> {
    const tenure = this.#tenure;
    for (let first = page.next(); first !== undefined; first = page.next()) {
      if (this.#mustPause()) await this.#pause();
      const { signal } = tenure;
      const group = { first, last: first, count: 0, hasRun: false };
      tenure.handling = first.offset;
      try {
        if (!(await this.#transact(group, page, saved))) return false;
      } catch (error) {
        const { last, count, hasRun } = group;
        if (count === 0) throw new FailedAttempt(error);
        if (count === 1 || signal.aborted) throw this.#failed(error, last);
        // If the commit has failed, any of the entries may be the cause.
        this.#isolation = { entries: hasRun ? Math.ceil(count / 2) : count - 1, end: last.end };
        tenure.attempts -= 1;
        return false;
      }
      tenure.complete(group.last);
    }
    return true;
  }

  /** The commit has `attemptMs` too, because it waits for the queries that the handler has not awaited. */
  async #transact(
    group: Group<Pending<At, Delivery>>,
    page: PendingPage<At, Delivery>,
    saved: SavedPosition<At>,
  ): Promise<boolean> {
    const { attemptMs } = this.#parts;
    const scope = new Scope(this.#clock, 'the transaction', {}, this.#tenure.signal);
    const { signal } = scope;
    let timer: Timer | undefined;
    const work = async (transaction: unknown): Promise<string> => {
      const position = await untilAborted(this.#fill(group, page, transaction, signal), signal);
      if (attemptMs !== undefined)
        timer = this.#clock.after(attemptMs, () => scope.abort(overdue('transaction', attemptMs)));
      return position;
    };
    try {
      return await saved.transact(work, signal);
    } finally {
      timer?.cancel();
      scope.end();
    }
  }

  /** Handles the entries of one transaction, and returns the position after them. */
  async #fill(
    group: Group<Pending<At, Delivery>>,
    page: PendingPage<At, Delivery>,
    transaction: unknown,
    signal: AbortSignal,
  ): Promise<string> {
    const [tenure, isolation] = [this.#tenure, this.#isolation];
    const endMs = this.#clock.monotonicMs() + transactionMsMax;
    const isAlone = tenure.attempts > 0 || tenure.isCareful;
    const isIsolated = isolation !== undefined && group.first.end <= isolation.end;
    const entriesMax = isAlone ? 1 : isIsolated ? isolation.entries : transactionEntriesMax;
    signal.throwIfAborted();
    for (let item: typeof group.first | undefined = group.first; item !== undefined;) {
      group.last = item;
      if (item.isEntry) {
        const attempt = (group.count += 1) === 1 ? tenure.begin(item) : 1;
        tenure.handling = item.offset;
        await this.#call(item, attempt, transaction);
        signal.throwIfAborted();
      }
      const isFull = group.count >= entriesMax || this.#clock.monotonicMs() >= endMs;
      item = isFull || this.#isStopped ? undefined : page.next();
    }
    group.hasRun = true;
    return group.last.position;
  }

  #call(item: Pending<At, Delivery>, attempt: number, transaction: unknown): unknown {
    const { handler, attemptMs } = this.#parts;
    if (attemptMs !== undefined) return this.#callWithin(attemptMs, item, attempt, transaction);
    return handler((this.#delivery = item.deliveryOf(attempt, this.#tenure.signal, transaction)));
  }

  async #callWithin(
    attemptMs: number,
    item: Pending<At, Delivery>,
    attempt: number,
    transaction: unknown,
  ): Promise<void> {
    const { handler } = this.#parts;
    const scope = new Scope(this.#clock, 'the attempt', {}, this.#tenure.signal);
    const late = deferred<never>();
    const timer = this.#clock.after(attemptMs, () => {
      const error = overdue('handler', attemptMs);
      late.reject(error);
      scope.abort(error);
    });
    try {
      this.#delivery = item.deliveryOf(attempt, scope.signal, transaction);
      await Promise.race([late.promise, handler(this.#delivery)]);
    } finally {
      timer.cancel();
      scope.end();
    }
  }

  #failed(error: unknown, { offset }: Pending<At, Delivery>): FailedAttempt<At, Delivery> {
    return new FailedAttempt(error, this.#delivery && { offset, delivery: this.#delivery });
  }

  #mustPause(): boolean {
    if (this.#isStopped || this.#tenure.mustWait) return true;
    this.#entriesUntilClockRead -= 1;
    if (this.#entriesUntilClockRead > 0) return false;
    const nowMs = this.#clock.monotonicMs();
    this.#entriesUntilClockRead = nowMs - this.#clockReadMs < 1 ? entriesPerClockRead : 1;
    this.#clockReadMs = nowMs;
    return nowMs >= this.#turnEndMs;
  }

  /** Lets the event loop run, and resolves when an attempt may begin. */
  async #pause(): Promise<void> {
    const signal = this.#signal;
    await new Promise<void>((resolve) => this.#clock.soon(resolve));
    this.#tenure.checkLease(this.#clock.monotonicMs());
    await this.#tenure.renewed(signal);
    if (signal.aborted) throw reasonOf(signal);
    this.#turnEndMs = this.#clock.monotonicMs() + turnMsMax;
  }
}

function overdue(subject: 'handler' | 'transaction', attemptMs: number): LogLogError {
  const message = `the ${subject} has not finished within attemptMs (${formatElapsed(attemptMs)})`;
  return new LogLogError('DEADLINE', message);
}
