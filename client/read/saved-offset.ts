/**
 * Detects an offset that was saved before a restore or recovery, and is passed without its lineage. The new history reuses
 * the offsets after that point, and a lost entry seldom ended exactly where a new one does.
 */
import { BatchReader } from '../../proto/batch-reader.js';
import { LogLogError } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';

export interface RestoredPage {
  /** Verified batches. */
  readonly bytes: Buffer;
  readonly offset: number;
  readonly restoredAt?: number | undefined;
}

/**
 * Throws HISTORY_CHANGED if `from` lies after the point of a restore and inside the first batch of the page, unless this
 * history can have returned it. One past a boundary passes too, because `entry.offset + 1` resumes after an entry.
 */
export function checkSavedOffset({ bytes, offset, restoredAt }: RestoredPage, from: number): void {
  const at = from - offset;
  if (restoredAt === undefined || from <= restoredAt || at <= 1 || at >= bytes.length) return;
  let boundary = new BatchReader(bytes).bodyAt;
  while (boundary + 1 < at) boundary += entryLengthBytes + bytes.readUInt32LE(boundary);
  if (boundary <= at) return;
  const message =
    `no entry begins or ends at offset ${from}, and the log was restored or recovered at offset ${restoredAt}, so the ` +
    `offset may belong to the lost history; discard what was derived from later entries, and read from ${restoredAt}`;
  throw new LogLogError('HISTORY_CHANGED', message);
}
