/** What an erasure does only on the operator's explicit order, because it gives up more than deleted data. */
import { quotedCommand } from '../../../common/shell-commands.js';
import type { UntrimmedPart } from '../../../proto/erasure.js';
import { LogLogError } from '../../../proto/errors.js';

export interface Orders {
  readonly trimArchive?: boolean;
  readonly moveEntries?: boolean;
}

/** Where `moveEntries` puts the entries of a log, and which producers lose their last entry to it. */
export interface MovePlan {
  readonly to: string;
  readonly producers: readonly string[];
}

export interface Unordered extends UntrimmedPart {
  /** Undefined for the default log. */
  readonly log: string | undefined;
  /** Set if the part has entries. */
  readonly plan: MovePlan | undefined;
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

function reasonsOf({ log, before, archive, plan, isTiered }: Unordered, given: Orders): string[] {
  const subject = log === undefined ? 'the default log' : `log ${log}`;
  const reasons: string[] = [];
  if (plan !== undefined && !given.moveEntries)
    reasons.push(
      `${subject} has records from before the upgrade from 0.12.0 or earlier between your entries, so what was written before that upgrade may remain there, ` +
        `but nothing written since; --move-entries moves the entries before offset ${before} to the log ${plan.to}, where they get new offsets and times, and deletes those records; ` +
        `it advances the cursors that have read those entries, but cannot move positions that you keep outside LogLog: reads from those below ${before} will fail with OFFSET_TRIMMED, ` +
        `so first let such readers catch up, and set their positions to at least ${before}${producerWarning(plan)}`,
    );
  if (archive !== undefined && !given.trimArchive)
    reasons.push(
      `the archive ${archive} has the history of ${subject} with its deleted data, and so will new backups; ` +
        `--trim-archive ${isTiered ? 'copies all tiered data once, and ' : ''}removes that history from new backups at once, and from the archive after 24 hours, when you can no longer restore an earlier point`,
    );
  return reasons;
}

function producerWarning({ to, producers }: MovePlan): string {
  if (producers.length === 0) return '';
  return (
    `; after the move, writer.last() fails with OFFSET_TRIMMED for these named producers until they append again: ${producers.join(', ')}; ` +
    `first let each append an entry, or make it catch that error and resume from its last entry in ${to}`
  );
}

export function numbered(reasons: readonly string[]): string {
  return reasons
    .map((reason, at) => (reasons.length === 1 ? reason : `(${at + 1}) ${reason}`))
    .join('; ');
}
