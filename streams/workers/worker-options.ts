/** The options of `consume`, and what its handler receives. */
import type { CallOptions } from '../../common/call-scope.js';
import type { OptionTypes } from '../../common/option-types.js';
import { integerType, optionTypes, shown } from '../../common/option-types.js';
import type { StreamChunk } from '../api/call-arguments.js';
import { invalid, leaseType } from '../api/call-arguments.js';

/** One append, as the handler of `streams.consume` receives it. */
export interface Delivery<Message = unknown> extends StreamChunk<Message> {
  /** The path of the stream that this append belongs to. */
  readonly path: string;
  /**
   * The offset at which the append starts. It is the same in every attempt, and identifies the append together with
   * `path`.
   */
  readonly offset: string;
  /** When the leader ordered the append. Undefined if a release before 0.14.0 has stored it. */
  readonly time: Date | undefined;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** A fencing token, which sorts after that of every earlier lease of this stream. */
  readonly fence: string;
  /** Aborted when the lease is lost, or when `close` times out. The append is then delivered again. */
  readonly signal: AbortSignal;
}

/** Options that can differ between the workers of one group. */
export interface WorkerOptions {
  /** The time from a worker's failure until another takes over, in milliseconds; 30 s by default. */
  readonly leaseMs?: number | undefined;
  /** The attempt limit of one append; 10 by default. */
  readonly attempts?: number | undefined;
  /**
   * The delay before the first retry, in milliseconds; 1 s by default. It doubles with each retry, up to 64 times this
   * value.
   */
  readonly backoffMs?: number | undefined;
  /** Receives the errors of the handler, with their delivery, and those of the worker. By default they are logged. */
  readonly onError?: ((error: unknown, delivery?: Delivery) => void) | undefined;
}

/** Options of `streams.consume`. */
export interface ConsumeOptions extends WorkerOptions {
  /** The path prefix of the streams that the group consumes. */
  readonly prefix: string;
  /**
   * Where a new group begins: at the `start` (the default), or at the `end` to skip existing data. `now` equals `end`.
   * An existing group keeps its positions.
   */
  readonly from?: 'start' | 'end' | 'now' | undefined;
  /** At the attempt limit, `park` (the default) stops the stream, and `skip` makes the append a dead letter. */
  readonly onFailure?: 'park' | 'skip' | undefined;
  /** Trims each stream up to the offset that all of its groups have acknowledged. False by default. */
  readonly trim?: boolean | undefined;
  /** How many streams this worker handles concurrently; 16 by default. */
  readonly concurrency?: number | undefined;
}

/** A running worker, as returned by `streams.consume` and `streams.schedule`. */
export interface StreamWorker extends AsyncDisposable {
  /**
   * Waits for the running handlers, records their results and releases the leases. After `timeoutMs` (30 s by default)
   * or an abort, it aborts the signals of the handlers.
   */
  close(options?: CallOptions): Promise<void>;
}

export const concurrencyMax = 1024;
const dayMs = 24 * 60 * 60 * 1000;

export function oneOf(...values: readonly unknown[]): {
  what: string;
  accepts(value: unknown): boolean;
} {
  return { what: values.map(shown).join(' or '), accepts: (value) => values.includes(value) };
}

export const workerTypes: OptionTypes<WorkerOptions> = {
  leaseMs: leaseType,
  attempts: optionTypes.limit,
  backoffMs: integerType(0, dayMs),
  onError: optionTypes.callback,
};

export const consumeTypes: OptionTypes<ConsumeOptions> = {
  prefix: optionTypes.text,
  from: oneOf('start', 'end', 'now'),
  onFailure: oneOf('park', 'skip'),
  trim: optionTypes.flag,
  concurrency: integerType(1, concurrencyMax),
  ...workerTypes,
};

/** Names appear in metric labels, shell commands and stream paths. */
export function checkGroupName(name: string): void {
  if (typeof name === 'string' && /^[A-Za-z\d][\w.:-]{0,127}$/.test(name)) return;
  throw invalid(
    `a group name must start with a letter or digit, and have at most 128 letters, digits, dots, colons, dashes and underscores, got ${shown(name)}`,
  );
}
