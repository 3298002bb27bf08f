/** The part of a log that is copied when its machines move to a log of their own (node/logs/separation.ts). */
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import { isProtected, placeholderCursors, tombstoneOf } from '../../proto/protective-cursors.js';
import type { Disk } from '../disk/disk.js';
import { Corruption } from './corruption.js';
import type { Cursors } from './cursors.js';
import type { Log } from './log.js';
import type { LogState } from './log-state.js';
import { verifySealed } from './recovery.js';
import { hasLeavingMachines } from './role.js';
import type { SegmentFormat } from './segment.js';
import { segmentName, segmentsIn } from './segment.js';

interface Source {
  readonly log: Pick<Log, 'segments' | 'firstOffset'>;
  readonly tip: LogState;
  readonly files: {
    readonly disk: Disk;
    readonly directory: string;
    readonly format: SegmentFormat;
  };
}

/** The segment that has the lowest cursor of a machine, or the oldest pack of tiered streams that is still local. */
export function copyStartOf({ log, tip }: Source): number {
  const end = tip.role?.holds === 'entries' ? tip.role.recordsEnd - 1 : tip.endOffset;
  const held = [...tip.cursors].flatMap(([name, offset]) => (isProtected(name) ? offset : []));
  if (placeholdersFor(tip.cursors).length > 0) held.push(tip.firstOffset);
  const lowest = Math.min(end, ...held);
  return log.segments.findLast((start) => start <= lowest) ?? log.firstOffset;
}

/** Removing its cursor does not retire a built-in machine: its next replica may need any record that the log still has. */
export function placeholdersFor(cursors: Cursors): string[] {
  return [...placeholderCursors].flatMap(([name, placeholder]) =>
    cursors.has(tombstoneOf(name)) && !cursors.has(name) ? placeholder : [],
  );
}

/**
 * Reads the segments that the copy will read, apart from the last one, which opening the log has verified. Returns the first
 * corruption.
 */
export async function verifyCopiedRange(
  source: Source,
  logger: Logger,
): Promise<Corruption | undefined> {
  const { log, tip, files } = source;
  if (!hasLeavingMachines(tip)) return undefined;
  const start = copyStartOf(source);
  const bases = log.segments.filter((base) => base >= start);
  if (bases.length < 2) return undefined;
  logger.info(
    { directory: files.directory, bytes: tip.endOffset - start },
    'verifying the records of the state machines before the upgrade',
  );
  try {
    await verifySealed(
      { ...files.format, disk: files.disk, directory: segmentsIn(files.directory) },
      bases,
    );
    return undefined;
  } catch (error) {
    if (error instanceof Corruption) return error;
    throw error;
  }
}

/** For a node that has no peer to repair the range from. Its data is still that of the earlier release. */
export function refusedUpgrade(
  { directory, name }: { readonly directory: string; readonly name?: string | undefined },
  cause: Corruption,
): LogLogError {
  const { baseOffset, nextBase } = cause;
  const message =
    `cannot upgrade: the streams, keys, jobs and state machines must be copied from ${segmentsIn(directory)}, which is damaged: ${cause.message}; ` +
    'nothing was upgraded, and the earlier release still opens this data; ' +
    `copy ${segmentName(baseOffset)}, and any missing segment, from a backup into that directory; without a backup, keep using ` +
    `the earlier release until 'loglog cursors${name === undefined ? '' : ` --log ${name}`}' shows every machine at offset ${nextBase} or later, which it reaches as the log grows`;
  return new LogLogError('DATA_CORRUPT', message, { cause });
}
