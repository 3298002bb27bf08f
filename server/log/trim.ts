/** The batch that trims the log, which discards everything before an offset. */
import type { Digest } from '../../proto/batch.js';
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { asCount, asList, asText } from '../disk/json-file.js';

export interface Trim {
  /** The new first offset of the log. It is the base offset of a segment. */
  readonly offset: number;
  /** The digest of the base at that offset. A node whose base differs deletes nothing. */
  readonly digest: Digest;
}

/** Two entries: the offset in decimal digits, and the digest in hexadecimal ones. */
export function trimBody({ offset, digest }: Trim): Buffer {
  return encodeEntries([Buffer.from(String(offset)), Buffer.from(digest)]);
}

/** Only leaders write such batches, so a malformed body is a defect, not an input. */
export function trimIn(body: Buffer): Trim {
  const entries = checkEntries(body);
  assert(entries.ok && entries.count === 2, 'a trim has two entries');
  const digitsEnd = entryLengthBytes + body.readUInt32LE(0);
  const digits = body.toString('latin1', entryLengthBytes, digitsEnd);
  const digest = body.toString('latin1', digitsEnd + entryLengthBytes);
  const offset = Number(digits);
  assert(Number.isSafeInteger(offset) && String(offset) === digits, 'an offset is a number');
  assert(/^[0-9a-f]{64}$/.test(digest), 'a digest has 64 hexadecimal digits');
  return { offset, digest };
}

export function trimFromJson(value: unknown): Trim {
  const [offset, digest] = asList(value, "the log's trim");
  return {
    offset: asCount(offset, "the trim's offset"),
    digest: asText(digest, "the trim's digest"),
  };
}

/** Whether a read came too late: its entries were removed while it waited for the disk. */
export function isTooLate(error: unknown): boolean {
  return error instanceof LogLogError && error.code === 'OFFSET_TRIMMED';
}
