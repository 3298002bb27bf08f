/** The entries of a unary append, as the body of a batch. */
import { encodeEntries } from '../../../proto/entries.js';
import { LogLogError } from '../../../proto/errors.js';
import {
  batchEntriesMax,
  bodyBytesMax,
  entryBytesMax,
  entryLengthBytes,
  headerBytes,
} from '../../../proto/limits.js';

/** Throws EMPTY_APPEND, ENTRY_TOO_LARGE, BATCH_TOO_LARGE. */
export function frame(entries: readonly Buffer[]): Buffer {
  let bytes = 0;
  for (const entry of entries) {
    if (entry.length > entryBytesMax) {
      const reason = `an entry may have at most ${entryBytesMax} bytes, got ${entry.length}`;
      throw new LogLogError('ENTRY_TOO_LARGE', reason, { limit: entryBytesMax });
    }
    bytes += entryLengthBytes + entry.length;
  }
  if (entries.length === 0) throw new LogLogError('EMPTY_APPEND', 'the append has no entries');
  if (bytes > bodyBytesMax) {
    const reason = `an append may have at most ${bodyBytesMax} bytes, got ${bytes}`;
    throw new LogLogError('BATCH_TOO_LARGE', reason, { limit: bodyBytesMax });
  }
  if (entries.length > batchEntriesMax) {
    const reason = `an append may have at most ${batchEntriesMax} entries, got ${entries.length}`;
    throw new LogLogError('BATCH_TOO_LARGE', reason, { limit: batchEntriesMax });
  }
  return encodeEntries(entries);
}

/** The offsets of entries that `frame` has encoded, in the batch at `batchOffset`. */
export function offsetsOf(entries: readonly Buffer[], batchOffset: number): number[] {
  let at = batchOffset + headerBytes;
  return entries.map((entry) => {
    const offset = at;
    at += entryLengthBytes + entry.length;
    return offset;
  });
}
