/** The options of `consume`, and what its handler receives. */
import type { CallOptions } from '../../common/call-scope.js';
import type { OptionTypes } from '../../common/option-types.js';
import { optionTypes, shown } from '../../common/option-types.js';
import type { StreamChunk } from '../api/call-arguments.js';
import { invalid, leaseType } from '../api/call-arguments.js';

/** One append. */
export interface Delivery<Message = unknown> extends StreamChunk<Message> {
  /** The path of the stream that this append belongs to. */
  readonly path: string;
  /** Where the append starts. With the path it identifies the append, and it is the same in every attempt. */
  readonly offset: string;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** Sorts after the fence of every earlier lease of this stream. */
  readonly fence: string;
  /** Aborted when the lease is lost, or when `close` times out. The append is then delivered again. */
  readonly signal: AbortSignal;
}

/** The options of a worker. Those of different workers may differ. */
export interface WorkerOptions {
  /** How long after a worker's failure another takes over; 30 s by default. */
  readonly leaseMs?: number | undefined;
  /** The attempt limit of one append; 10 by default. */
  readonly attempts?: number | undefined;
  /** The delay before the first retry; 1 s by default. It doubles up to 64 times that. */
  readonly backoffMs?: number | undefined;
  /** Receives the errors of the handler, with their delivery, and those of the worker. By default they are logged. */
  readonly onError?: ((error: unknown, delivery?: Delivery) => void) | undefined;
}

export interface ConsumeOptions extends WorkerOptions {
  /** The group consumes the streams whose path starts with it. */
  readonly prefix: string;
  /** `now` makes a new group skip the existing data. An existing group continues where it is. */
  readonly from?: 'start' | 'now' | undefined;
  /** At the attempt limit, `park` (the default) stops the stream, and `skip` makes the append a dead letter. */
  readonly onFailure?: 'park' | 'skip' | undefined;
  /** Trims each stream to what all of its groups have acknowledged. */
  readonly trim?: boolean | undefined;
  /** How many streams this worker handles concurrently; 16 by default. */
  readonly concurrency?: number | undefined;
}

export interface StreamWorker extends AsyncDisposable {
  /**
   * Waits for the running handlers, records their results and releases the leases. After `timeoutMs` (30 s by default)
   * or an abort, it aborts the signals of the handlers.
   */
  close(options?: CallOptions): Promise<void>;
}

export const concurrencyMax = 1024;
const dayMs = 24 * 60 * 60 * 1000;

function integer(min: number, max: number): { what: string; accepts(value: unknown): boolean } {
  return {
    what: `an integer from ${min} to ${max}`,
    accepts: (value) => Number.isInteger(value) && Number(value) >= min && Number(value) <= max,
  };
}

export function oneOf(...values: readonly unknown[]): {
  what: string;
  accepts(value: unknown): boolean;
} {
  return { what: values.map(shown).join(' or '), accepts: (value) => values.includes(value) };
}

export const workerTypes: OptionTypes<WorkerOptions> = {
  leaseMs: leaseType,
  attempts: optionTypes.limit,
  backoffMs: integer(0, dayMs),
  onError: optionTypes.callback,
};

export const consumeTypes: OptionTypes<ConsumeOptions> = {
  prefix: optionTypes.text,
  from: oneOf('start', 'now'),
  onFailure: oneOf('park', 'skip'),
  trim: optionTypes.flag,
  concurrency: integer(1, concurrencyMax),
  ...workerTypes,
};

/** Names appear in metric labels, shell commands and stream paths. */
export function checkGroupName(name: string): void {
  if (typeof name === 'string' && /^[A-Za-z\d][\w.:-]{0,127}$/.test(name)) return;
  throw invalid(
    `a group name must start with a letter or digit, and have at most 128 letters, digits, dots, colons, dashes and underscores, got ${shown(name)}`,
  );
}
