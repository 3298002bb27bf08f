/**
 * A position names a point in one history of one log. It has only digits and lowercase letters, so that the positions of a
 * log sort like their offsets in every collation of a database.
 *
 * | characters     | content                                                                             |
 * | -------------- | ----------------------------------------------------------------------------------- |
 * | `p`            | keeps a parser of numbers from accepting it                                         |
 * | 16 decimal     | the offset                                                                          |
 * | 8 hexadecimal  | CRC-32 of the ID of the cluster or named log, which a restore keeps                 |
 * | 16 hexadecimal | the proof: the start of the chain value of the batch that has the preceding byte    |
 */
import { crc32 } from 'node:zlib';
import type { Chain } from './batch-layout.js';
import { LogLogError } from './errors.js';

const offsetDigits = 16;
const tagDigits = 8;
const proofDigits = 16;
const tagAt = 1 + offsetDigits;
const proofAt = tagAt + tagDigits;
const pattern = /^p\d{16}[\da-f]{24}$/;

/** For offset 0, which every history has, and for a batch whose header is gone. */
export const noProof: string = '0'.repeat(proofDigits);

export function proofOf(chain: Chain): string {
  return chain.slice(0, proofDigits);
}

/** The proof of a chain value that begins with these two big-endian words. */
export function proofOfWords(high: number, low: number): string {
  return hexOf(high) + hexOf(low);
}

export function formatPosition(logId: string, offset: number, proof: string): string {
  return `p${digitsOf(offset)}${tagOf(logId)}${proof}`;
}

/** The position of another offset in the same batch. */
export function positionBeside(position: string, offset: number): string {
  return `p${digitsOf(offset)}${position.slice(tagAt)}`;
}

export function isPosition(value: unknown): value is `p${string}` {
  return (
    typeof value === 'string' &&
    pattern.test(value) &&
    Number.isSafeInteger(offsetOfPosition(value))
  );
}

export function offsetOfPosition(position: string): number {
  return Number(position.slice(1, tagAt));
}

export function hasProof(position: string, chain: Chain): boolean {
  return chain.startsWith(position.slice(proofAt));
}

/** Returns WRONG_CLUSTER unless the position is from the log with this ID. */
export function foreignPosition(position: string, logId: string): LogLogError | undefined {
  if (position.slice(tagAt, proofAt) === tagOf(logId)) return undefined;
  // Without the word cluster before it, the ID would be masked as a secret.
  const message =
    `position ${position} is from another cluster or log than that of cluster ${logId}; check the address, the ` +
    'name of the log and the data directory, which may be new or empty';
  return new LogLogError('WRONG_CLUSTER', message);
}

export const lostHistoryRemedy =
  'check that this was intended, and then decide what to do with the data derived from the lost entries';

/** The error for a position that the log does not confirm. One without a proof is no evidence of a lost history. */
export function lostPosition(position: string): LogLogError {
  if (position.endsWith(noProof)) {
    const reason =
      `position ${position} cannot be verified, because its entry had been evicted or trimmed when ` +
      'the position was returned; use the position from a read or from end()';
    return new LogLogError('OFFSET_INVALID', reason);
  }
  const message =
    `the log no longer has the entries before position ${position}: the cluster was restored, ` +
    `recovered or reverted to an earlier copy; ${lostHistoryRemedy}`;
  return new LogLogError('HISTORY_CHANGED', message);
}

/** Most processes use one log, so the last tag is kept. */
let lastTag = { logId: '', tag: hexOf(0) };

function tagOf(logId: string): string {
  if (lastTag.logId !== logId) lastTag = { logId, tag: hexOf(crc32(logId)) };
  return lastTag.tag;
}

function digitsOf(offset: number): string {
  return String(offset).padStart(offsetDigits, '0');
}

function hexOf(word: number): string {
  return (word >>> 0).toString(16).padStart(tagDigits, '0');
}
