/** Verifies the pages that a client receives. */
import type { Batch, BatchHeader, Chain } from '../../proto/batch.js';
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { BatchReader, RunningChain } from '../../proto/batch-reader.js';
import { checkEntries } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import type { Page } from '../../proto/service.js';

/** The verified batches of a page, perhaps none. */
export interface CheckedPage {
  readonly bytes: Buffer;
  /** The log offset of the first byte. */
  readonly offset: number;
  /** The end of the batches. It precedes the page's end if a later version wrote the next batch. */
  readonly next: number;
  /** The position of the last batch in `bytes`. */
  readonly lastAt: number;
}

/**
 * The batches of a page, from the one that holds `offset` on, up to the first that only a later version can
 * read. Throws FORMAT_UNKNOWN if that is the first of all, and DATA_CORRUPT unless each of them is whole and
 * lies where its header says.
 */
export function checkPage(page: Page, offset: number): CheckedPage {
  const { batches: bytes, offset: start } = page;
  const batch = new BatchReader(bytes);
  let lastAt = 0;
  for (; !batch.isAtEnd; batch.advance()) {
    const next = start + batch.at;
    const invalid = batch.checkBatch();
    if (invalid !== undefined) {
      if (invalid.newerBytes === undefined) throw corrupt(next, invalid.reason);
      if (batch.at > 0) return { bytes: bytes.subarray(0, batch.at), offset: start, next, lastAt };
      throw unknown(next, next + invalid.newerBytes, invalid.reason);
    }
    if (batch.offset !== next) throw corrupt(next, `its header says offset ${batch.offset}`);
    const entries = checkEntries(bytes, batch.bodyAt, batch.endAt);
    if (!entries.ok) throw corrupt(next, entries.reason);
    if (entries.count !== batch.entryCount) {
      throw corrupt(next, `it has ${entries.count} entries instead of ${batch.entryCount}`);
    }
    lastAt = batch.at;
  }
  const next = start + bytes.length;
  if (next !== page.next) throw corrupt(start, `its page ends at ${next}, not ${page.next}`);
  batch.at = 0;
  const isExpected = batch.isAtEnd || (start <= offset && offset < start + batch.endAt);
  if (!isExpected) throw corrupt(start, `it does not contain offset ${offset}`);
  return { bytes, offset: start, next, lastAt };
}

/** Verifies the reply to `isHeaderOnly`, and throws like `checkPage`. Returns undefined for an empty page. */
export function checkHeaderPage(page: Page, offset: number): BatchHeader | undefined {
  if (page.batches.length === 0) return undefined;
  const decoded = decodeHeader(page.batches);
  if (!decoded.ok) {
    if (decoded.newerBytes === undefined) throw corrupt(page.offset, decoded.reason);
    throw unknown(page.offset, page.offset + decoded.newerBytes, decoded.reason);
  }
  const { header } = decoded;
  if (header.offset <= offset && offset < batchEnd(header)) return header;
  throw corrupt(page.offset, `it does not contain offset ${offset}`);
}

/** Decodes the first batch, the last one with entries, and the last one, each once and in this order. */
export function edgesOf({ bytes, lastAt }: CheckedPage): Batch[] {
  if (bytes.length === 0) return [];
  const reader = new BatchReader(bytes);
  const first = reader.batch();
  if (lastAt === 0) return [first];
  reader.at = lastAt;
  const last = reader.batch();
  if (last.header.kind === 'data') return [first, last];
  let dataAt = 0;
  for (reader.at = 0; !reader.isAtEnd; reader.advance())
    if (reader.kind === 'data') dataAt = reader.at;
  reader.at = dataAt;
  return dataAt === 0 ? [first, last] : [first, reader.batch(), last];
}

/**
 * Throws DATA_CORRUPT unless each body has the digest of its header, and each batch continues the hash
 * chain. Returns the chain value after them. `previous` is undefined where reading begins.
 */
export function verifyChain(
  { bytes }: CheckedPage,
  previous: Chain | undefined,
): Chain | undefined {
  if (bytes.length === 0) return previous;
  const chain = new RunningChain(previous ?? '');
  for (const batch = new BatchReader(bytes); !batch.isAtEnd; batch.advance()) {
    if (!batch.hasDigest()) throw corrupt(batch.offset, 'its digest does not match');
    const hasPredecessor = previous !== undefined || batch.at > 0;
    if (hasPredecessor && !batch.continues(chain)) {
      throw corrupt(batch.offset, 'it does not continue the hash chain');
    }
    batch.copyChainTo(chain);
  }
  return chain.value;
}

function unknown(offset: number, end: number, reason: string): LogLogError {
  const message =
    `batch at offset ${offset} was written by a newer version: ${reason}; ` +
    `upgrade this client, or skip the batch and resume at ${end}`;
  return new LogLogError('FORMAT_UNKNOWN', message, { end });
}

function corrupt(offset: number, reason: string): LogLogError {
  const message = `batch at offset ${offset} is corrupt: ${reason}; read it from another node`;
  return new LogLogError('DATA_CORRUPT', message);
}
