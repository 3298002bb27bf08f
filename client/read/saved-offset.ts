/**
 * Rejects a numeric `from` that the log cannot have returned. It is a miscalculation, or was saved in a lost history: the new
 * one reuses the offsets, and a lost entry seldom ended exactly where a new one does.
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
 * Throws if `from` lies inside the first batch of the page, but at no boundary of an entry: HISTORY_CHANGED after the point of
 * a restore that no `lineage` rules out, and otherwise OFFSET_INVALID.
 * One past a boundary passes, because `entry.offset + 1` resumes after an entry.
 */
export function checkSavedOffset(
  { bytes, offset, restoredAt }: RestoredPage,
  from: number,
  lineage: number | undefined,
): void {
  const at = from - offset;
  if (at <= 1 || at >= bytes.length) return;
  const batch = new BatchReader(bytes);
  let boundary = batch.bodyAt;
  while (boundary + 1 < at) boundary += entryLengthBytes + bytes.readUInt32LE(boundary);
  if (boundary <= at) return;
  const entryAt = nextEntryAt(batch, boundary);
  const end = offset + (entryAt ?? bytes.length);
  const next = `the next entry is at ${entryAt === undefined ? 'or after ' : ''}offset ${end}`;
  const problem = `no entry begins or ends at offset ${from}, and ${next}`;
  if (restoredAt === undefined || from <= restoredAt || lineage !== undefined) {
    const remedy = 'pass a position, or an offset that this log has returned';
    throw new LogLogError('OFFSET_INVALID', `${problem}; ${remedy}`, { end });
  }
  const message =
    `${problem}; the log was restored or recovered at offset ${restoredAt}, so the offset may belong to the lost ` +
    `history; to receive every entry of the new history, read from ${restoredAt}`;
  throw new LogLogError('HISTORY_CHANGED', message, { end });
}

/** Where the first entry at or after a boundary of the current batch begins; undefined if the page has none. */
function nextEntryAt(batch: BatchReader, boundary: number): number | undefined {
  for (; !batch.isAtEnd; batch.advance())
    if (batch.kind === 'data' && boundary < batch.endAt) return Math.max(boundary, batch.bodyAt);
  return undefined;
}
