/** The options of `client.consume`, what its handler receives, and what it returns. */
import type { CallOptions } from '../../common/call-scope.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, integerType, optionTypes, shown } from '../../common/option-types.js';
import { leaseMsMax, leaseMsMin } from '../../proto/cursor-lease.js';
import type { Entry } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import { checkName } from '../arguments.js';
import { checkOneStart, readOptionTypes } from '../read/read-options.js';

/** An entry, as the handler of `client.consume` receives it. */
export interface LogDelivery<Transaction = undefined> extends Entry, ConsumerAttempt<Transaction> {}

/** What the handler of a consumer receives besides the entry. */
export interface ConsumerAttempt<Transaction> {
  /**
   * Identifies the entry, for use as an idempotency key. It is the same in every attempt and after a restore. Unlike
   * `offset`, it is never reused for another entry.
   */
  readonly id: string;
  /** The number of this attempt, starting at 1. It includes attempts that ended with their process. */
  readonly attempt: number;
  /**
   * Aborted when the lease is lost, when an operator moves the cursor, after `attemptMs`, or when `close` times out. The attempt then does
   * not count, even if the handler returns normally.
   */
  readonly signal: AbortSignal;
  /** With a `checkpoint`, the transaction that also saves the position. Several entries may share it. Do not commit it. */
  readonly transaction: Transaction;
}

/** Identifies a position in a `Checkpoint`. */
export interface CheckpointKey {
  /** `log:` and the name of the log, or `feed:` and the prefix. */
  readonly source: string;
  /** The name of the consumer. */
  readonly name: string;
}

/** Stores the position of a consumer in the database that its handler changes, so that each entry takes effect exactly once. */
export interface Checkpoint<Transaction> {
  /** Returns the committed position, or undefined if there is none. */
  read(key: CheckpointKey): Promise<string | undefined> | string | undefined;
  /**
   * Begins a transaction that excludes other changes of the position. If that is not `expected`, it returns false. Otherwise it
   * awaits `work`, saves the position that `work` returns, commits, and returns true. After any error, it rolls back and throws.
   * An aborted handler may still be running then, so the transaction must refuse further statements.
   * Once `signal` is aborted, the consumer no longer waits for the result, and the transaction should roll back.
   */
  transact(
    key: CheckpointKey,
    expected: string | undefined,
    work: (transaction: Transaction) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<boolean>;
}

/** Options of `client.consume`. */
export interface LogConsumeOptions<Transaction = undefined> extends ConsumerOptions<
  LogDelivery<Transaction>,
  Transaction
> {
  /** Where a new cursor begins: after a position, at an offset, at the `'start'` (the default) or at the `'end'`. An existing one ignores it. */
  readonly from?: string | number | undefined;
}

/** The options that the consumers of logs and of feeds share. */
export interface ConsumerOptions<Delivery, Transaction> {
  /** Begins a new cursor at this time, as in `client.read`. */
  readonly since?: Date | number | string | undefined;
  /** Begins a new cursor this many entries before the end. */
  readonly last?: number | undefined;
  /**
   * True by default. If false, `consume` resolves only when the entries that existed at the call are done, and rejects
   * after three failures in a row.
   */
  readonly follow?: boolean | undefined;
  /**
   * The time from a replica's failure until another takes over, in milliseconds; 10 s by default. It doubles whenever it
   * expires again at the same entry, up to 64 times this value.
   */
  readonly leaseMs?: number | undefined;
  /**
   * The delay before the first retry, in milliseconds; 1 s by default. It doubles with each retry, up to 64 times this
   * value.
   */
  readonly backoffMs?: number | undefined;
  /** Aborts an attempt after this many milliseconds, and counts it as a failure. By default, there is no limit. */
  readonly attemptMs?: number | undefined;
  /** Keeps the position in your database, in the transaction of the handler. A missing position begins at `from`. */
  readonly checkpoint?: Checkpoint<Transaction> | undefined;
  /** Receives the errors of the handler, with their delivery, and those of the worker. By default they are logged. */
  readonly onError?: ((error: unknown, delivery?: Delivery) => void) | undefined;
  /** Aborting it closes the worker. If `consume` has not resolved yet, it rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

/** A consumer, as returned by `client.consume` and `feed.consume`. */
export interface LogWorker extends AsyncDisposable {
  /**
   * Resolves once every entry that was committed before the call has been handled, by any replica. It rejects with DEADLINE after
   * `timeoutMs` (10 s by default), and with the reason if the consumer has stopped.
   */
  caughtUp(options?: CallOptions): Promise<void>;
  /**
   * Waits for the running handler, saves the position and releases the lease. After `timeoutMs` (30 s by default) or an
   * abort, it aborts the signal of the handler.
   */
  close(options?: CallOptions): Promise<void>;
}

export type Handler = (delivery: LogDelivery) => unknown;

const dayMs = 24 * 60 * 60 * 1000;

export const consumeTypes: OptionTypes<LogConsumeOptions<unknown>> = {
  from: readOptionTypes.from,
  since: readOptionTypes.since,
  last: readOptionTypes.last,
  follow: optionTypes.flag,
  leaseMs: integerType(leaseMsMin, leaseMsMax),
  backoffMs: integerType(0, dayMs),
  attemptMs: integerType(1, dayMs),
  checkpoint: {
    what: 'an object with the methods read and transact, such as postgresCheckpoint(pool)',
    accepts: (value) =>
      ['read', 'transact'].every((name) => typeof Reflect.get(Object(value), name) === 'function'),
  },
  onError: optionTypes.callback,
  signal: optionTypes.signal,
};

export function checkConsumeArguments(
  name: string,
  options: object,
  handler: unknown,
  types: OptionTypes<LogConsumeOptions<unknown>> = consumeTypes,
): asserts handler is (delivery: unknown) => unknown {
  checkConsumerName(name);
  if (typeof handler !== 'function') {
    const message = `the last argument of consume must be its handler, a function; got ${shown(handler)}`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  checkOptions('consume', options, types);
  checkOneStart('consume', options);
}

export function checkConsumerName(name: string): void {
  checkName('cursor', name);
  // The log stores UTF-8, so it would return another name than the one that was saved.
  if (!name.isWellFormed())
    throw new LogLogError('INVALID_ARGUMENT', 'cursor must be well-formed Unicode text');
  if (isConsumerCursor(name)) return;
  const message = `cursor ${shown(name)} is reserved for a state machine, whose state could be lost if it were moved; choose another name`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}
