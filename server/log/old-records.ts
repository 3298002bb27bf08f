/** Tells an application's entries from the records that a release before 0.13.0 has written between them. */
import type { Batch } from '../../proto/batch.js';
import { entriesOf } from '../../proto/entries.js';
import { BatchReader } from '../../proto/batch-reader.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { machineNameIn } from '../../proto/machine-entries.js';
import { tombstoneOf } from '../../proto/protective-cursors.js';
import type { Cursors } from './cursors.js';

/** Returns the offset of the first of these batches that has an entry. */
export function findEntryIn(batches: Buffer, cursors: Cursors): number | undefined {
  for (const batch = new BatchReader(batches); !batch.isAtEnd; batch.advance())
    if (hasEntry(batch, cursors)) return batch.offset;
  return undefined;
}

/** A record counts as an entry unless the log has its machine: an import from another cluster is the application's data. */
function hasEntry({ kind, bytes, bodyAt, endAt }: BatchReader, cursors: Cursors): boolean {
  if (kind !== 'data') return false;
  for (let at = bodyAt; at < endAt;) {
    const end = at + entryLengthBytes + bytes.readUInt32LE(at);
    const machine = machineNameIn(bytes.subarray(at + entryLengthBytes, end));
    const cursor = `machine/${machine}`;
    if (machine === undefined || !(cursors.has(cursor) || cursors.has(tombstoneOf(cursor))))
      return true;
    at = end;
  }
  return false;
}

/** Returns the end offset of the last entry that a reader gets of these batches. */
export function lastEntryEndIn(batches: readonly Batch[]): number | undefined {
  const entries = batches.flatMap((batch) =>
    batch.header.kind === 'data' ? [...entriesOf(batch)] : [],
  );
  return entries.findLast(({ data }) => machineNameIn(data) === undefined)?.end;
}
