/** The public options of `read`, and their validation. */
import { types } from 'node:util';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { LogLogError } from '../../proto/errors.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import { checkName } from '../arguments.js';

export interface ReadOptions {
  /** Begin with the first entry at or after this offset; by default where the log begins. */
  readonly from?: number | 'start' | 'end' | undefined;
  /**
   * Begin with the first entry from this time on, or at the end if there is none: a Date, milliseconds since 1970, or
   * text as for `loglog tail --since`, such as `'10m'` or `'2026-01-31'`.
   */
  readonly since?: Date | number | string | undefined;
  /** Begin this many entries before `to`, or before the end of the log. Entries still come in log order. */
  readonly last?: number | undefined;
  /**
   * Resume at the cursor of this name, and save the progress there. An entry is done when the loop asks for the next, so
   * delivery is at least once. `from`, `since` and `last` apply only if the cursor does not exist yet.
   */
  readonly cursor?: string | undefined;
  /**
   * The lineage that `from` was saved in, as returned by `end()`. Reading fails with HISTORY_CHANGED
   * if the cluster has been restored or recovered since.
   */
  readonly lineage?: number | undefined;
  /** End before the first entry at or after this offset. */
  readonly to?: number | undefined;
  /** End after this many entries. */
  readonly limit?: number | undefined;
  /**
   * With `hide`, skip the records that streams, keys, jobs and state machines keep in the log. They do not count toward
   * `limit` or `last`. The default, `raw`, returns every entry.
   */
  readonly records?: 'raw' | 'hide' | undefined;
  /** Continue with later entries, forever. By default reading stops at the current end. */
  readonly follow?: boolean | undefined;
  /** The id of the one node to read from. By default any node, and another when that one fails. */
  readonly node?: string | undefined;
  /** Bytes to request from a node per page; 1 MiB by default. */
  readonly pageBytes?: number | undefined;
  /**
   * Verify the digest of every batch and the hash chain between them, as well as checksums. This detects
   * entries that were altered on a node's disk, and takes more CPU time.
   */
  readonly verify?: boolean | undefined;
  /**
   * Called each time the loop has processed every entry before `end`, where the log ended as far as
   * the node knew. With `follow`, this is how a state machine learns that it is up to date.
   */
  readonly onCaughtUp?: ((end: number) => void) | undefined;
  /** Aborting it ends the iteration. */
  readonly signal?: AbortSignal | undefined;
}

const readOptionTypes: OptionTypes<ReadOptions> = {
  from: optionTypes.position,
  since: {
    what: "a valid Date, milliseconds since 1970, an ISO 8601 date or an age such as '10m'",
    accepts: (value) => Number.isFinite(timeOf(value, 0)),
  },
  last: optionTypes.limit,
  cursor: optionTypes.text,
  lineage: { ...optionTypes.offset, code: 'INVALID_ARGUMENT' },
  to: optionTypes.endOffset,
  limit: optionTypes.limit,
  records: { what: "'raw' or 'hide'", accepts: (value) => value === 'raw' || value === 'hide' },
  follow: optionTypes.flag,
  node: optionTypes.text,
  pageBytes: optionTypes.limit,
  verify: optionTypes.flag,
  onCaughtUp: optionTypes.callback,
  signal: optionTypes.signal,
};

export function checkReadOptions(options: ReadOptions): void {
  checkOptions('read', options, readOptionTypes);
  const starts = (['from', 'since', 'last'] as const).filter((name) => options[name] !== undefined);
  if (starts.length > 1) {
    const message = `options ${starts.join(' and ')} of read each set where it begins; pass only one of them`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  if (options.cursor !== undefined) checkConsumerName(options.cursor);
}

function checkConsumerName(name: string): void {
  checkName('cursor', name);
  // The log stores UTF-8, so it would return another name than the one that was saved.
  if (!name.isWellFormed())
    throw new LogLogError('INVALID_ARGUMENT', 'cursor must be well-formed Unicode text');
  if (isConsumerCursor(name)) return;
  const message = `cursor ${shown(name)} is reserved for a state machine, whose state could be lost if a reader moved it; choose another name`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}

/** Returns the value of `since` in milliseconds since 1970, or NaN if it is invalid. */
export function timeOf(since: unknown, nowMs: number): number {
  if (typeof since === 'number') return since;
  if (typeof since === 'string') return parseTimeOrAge(since, nowMs) ?? Number.NaN;
  return types.isDate(since) ? since.getTime() : Number.NaN;
}
