/** The public options of `read`, and their validation. */
import { types } from 'node:util';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes } from '../../common/option-types.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { LogLogError } from '../../proto/errors.js';

/** Options of `client.read`. Without any, it reads from the start of the log to its current end. */
export interface ReadOptions {
  /**
   * Starts after this position, at the `'start'` of the log (the default) or at its `'end'`. A number is an offset that the
   * log has returned, or that plus one. Only a position detects that the log has lost entries.
   */
  readonly from?: string | number | undefined;
  /**
   * Starts at the first entry that was appended at or after this time, or at the end if there is none. It accepts a
   * Date, Unix time in milliseconds, or text as for `loglog tail --since`, such as `'10m'` or `'2026-01-31'`.
   */
  readonly since?: Date | number | string | undefined;
  /** Starts this many entries before `to`, or before the end of the log. Entries are still returned in log order. */
  readonly last?: number | undefined;
  /**
   * The lineage that a numeric `from` was saved in, as returned by `end()`. Reading fails with HISTORY_CHANGED
   * if the cluster has been restored or recovered since.
   */
  readonly lineage?: number | undefined;
  /** Stops after the entry with this position, or before the first entry at or after this offset. */
  readonly to?: string | number | undefined;
  /** Stops after this many entries; unlimited by default. */
  readonly limit?: number | undefined;
  /** Waits for new entries indefinitely. By default, reading stops at the current end of the log. */
  readonly follow?: boolean | undefined;
  /** The ID of the only node to read from. By default, the reader uses any node, and fails over to another. */
  readonly node?: string | undefined;
  /** Bytes to request from a node per page; 1 MiB by default. */
  readonly pageBytes?: number | undefined;
  /**
   * Verifies the digest of every batch and the hash chain between batches, in addition to the checksums. This detects
   * entries that were altered on a node's disk, but takes more CPU time. False by default.
   */
  readonly verify?: boolean | undefined;
  /**
   * Called each time the loop has processed all entries that the node knew to be committed. `end` is the offset after
   * them. With `follow`, use it to learn that the consumer is up to date.
   */
  readonly onCaughtUp?: ((end: number) => void) | undefined;
  /** Aborting it ends the iteration: normally with `follow`, and otherwise with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

export const sinceType = {
  what: "a valid Date, milliseconds since 1970, an ISO 8601 date or an age such as '10m'",
  accepts: (value: unknown): boolean => Number.isFinite(timeOf(value, 0)),
};

export const readOptionTypes: OptionTypes<ReadOptions> = {
  from: optionTypes.startPlace,
  since: sinceType,
  last: optionTypes.limit,
  lineage: { ...optionTypes.offset, code: 'INVALID_ARGUMENT' },
  to: optionTypes.endPlace,
  limit: optionTypes.limit,
  follow: optionTypes.flag,
  node: optionTypes.text,
  pageBytes: optionTypes.limit,
  verify: optionTypes.flag,
  onCaughtUp: optionTypes.callback,
  signal: optionTypes.signal,
};

export function checkReadOptions(options: ReadOptions): void {
  checkOptions('read', options, readOptionTypes);
  checkOneStart('read', options);
}

export function checkOneStart(
  call: string,
  options: Partial<Record<'from' | 'since' | 'last', unknown>>,
): void {
  const starts = (['from', 'since', 'last'] as const).filter((name) => options[name] !== undefined);
  if (starts.length <= 1) return;
  const message = `options ${starts.join(' and ')} of ${call} each set where it begins; pass only one of them`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}

/** Returns the value of `since` in milliseconds since 1970, or NaN if it is invalid. */
export function timeOf(since: unknown, nowMs: number): number {
  if (typeof since === 'number') return since;
  if (typeof since === 'string') return parseTimeOrAge(since, nowMs) ?? Number.NaN;
  return types.isDate(since) ? since.getTime() : Number.NaN;
}
