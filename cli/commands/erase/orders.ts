/** What an erasure does only on the operator's explicit order, because it gives up more than deleted data. */
import { quotedCommand } from '../../../common/shell-commands.js';
import type { UntrimmedPart } from '../../../proto/erasure.js';
import { LogLogError } from '../../../proto/errors.js';

export interface Orders {
  readonly trimArchive?: boolean;
  readonly moveEntries?: boolean;
}

export interface Unordered extends UntrimmedPart {
  /** Undefined for the default log. */
  readonly log: string | undefined;
  /** The log to which `moveEntries` moves the entries. Set if the part has entries. */
  readonly to: string | undefined;
}

export function isOrdered({ archive, isMixed }: UntrimmedPart, orders: Orders): boolean {
  return (
    (archive === undefined || orders.trimArchive === true) &&
    (!isMixed || orders.moveEntries === true)
  );
}

/** The advice is a whole erasure, not a trim: the next erasure would find the history since that trim, and fail again. */
export function ordersNeeded(
  nodes: readonly string[],
  holds: readonly string[],
  parts: readonly Unordered[],
  given: Orders,
): LogLogError {
  const flags = [
    ...(given.trimArchive || parts.some(({ archive }) => archive !== undefined)
      ? ['--trim-archive']
      : []),
    ...(given.moveEntries || parts.some(({ isMixed }) => isMixed) ? ['--move-entries'] : []),
  ];
  const reasons = numbered([...holds, ...parts.flatMap((part) => reasonsOf(part, given))]);
  const start =
    holds.length > 0
      ? 'deleted data remains:'
      : `deleted keys, jobs and streams are erased from ${nodes.join(', ')}, except that`;
  const command = quotedCommand('reclaim', [], ['--erase', ...flags]);
  return new LogLogError(
    'CONDITION_FAILED',
    `${start} ${reasons}; ${holds.length > 0 ? 'then' : 'to do that,'} run ${command}`,
  );
}

function reasonsOf({ log, before, archive, to, isTiered }: Unordered, given: Orders): string[] {
  const subject = log === undefined ? 'the default log' : `log ${log}`;
  const reasons: string[] = [];
  if (to !== undefined && !given.moveEntries)
    reasons.push(
      `${subject} has records from before the upgrade from 0.12.0 or earlier between your entries, so what was written before that upgrade may remain there, ` +
        `but nothing written since; --move-entries moves the entries before offset ${before} to the log ${to}, where they get new offsets and times, and deletes those records; ` +
        `a reader or cursor that has not read all of those entries cannot resume afterwards, so first let your readers catch up, including those that keep their position outside LogLog`,
    );
  if (archive !== undefined && !given.trimArchive)
    reasons.push(
      `the archive ${archive} has the history of ${subject} with its deleted data, and so will new backups; ` +
        `--trim-archive ${isTiered ? 'copies all tiered data once, and ' : ''}removes that history from new backups at once, and from the archive after 24 hours, when you can no longer restore an earlier point`,
    );
  return reasons;
}

export function numbered(reasons: readonly string[]): string {
  return reasons
    .map((reason, at) => (reasons.length === 1 ? reason : `(${at + 1}) ${reason}`))
    .join('; ');
}
