/**
 * Machine version 8: every append has a stamp, and the offsets that end in its bytes have the stamp's check. A data directory
 * that is reverted to a copy reuses stream ids and byte positions, but not checks. All numbers are little-endian.
 *
 * | bytes | field                                                                    |
 * | ----- | ------------------------------------------------------------------------ |
 * | 8     | place, as a double; 0 for an append from before version 8                |
 * | 6     | time of the command in milliseconds                                      |
 * | 6     | check: 20 bits that depend on the log's ID, and 28 bits of the append's  |
 */
import { crc32 } from 'node:zlib';

export const stampBytes = 20;
export const checkBytes = 6;

const [timeAt, checkAt] = [8, 14];
const hashRange = 2 ** 28;

export interface Stamp {
  /** The id of the command (lineages.ts) plus the append's index in it. Places have the order of the log. */
  readonly place: number;
  readonly timeMs: number;
  readonly check: number;
}

/** A position in a stream, and the check in its offset. Data from before version 8 has none. */
export interface Point {
  readonly position: number;
  readonly check?: number | undefined;
}

/** What the stamps of one command share. */
export interface StampSource {
  readonly logTag: number;
  readonly timeMs: number;
  /** It is random for each process that writes commands, so checks also differ while the log's time stands still. */
  readonly salt: number;
}

let lastLog = { id: '', tag: 0 };

export function logTagOf(logId: string): number {
  if (logId !== lastLog.id) lastLog = { id: logId, tag: crc32(logId) >>> 12 };
  return lastLog.tag;
}

/** The tag of the log that has issued a check. */
export function logTagIn(check: number): number {
  return Math.floor(check / hashRange);
}

export function stampOf({ logTag, timeMs, salt }: StampSource, place: number): Stamp {
  const ofCommand = mixed(mixed(mixed(0, salt), timeMs), timeMs / 2 ** 32);
  const hash = mixed(mixed(ofCommand, place), place / 2 ** 32);
  return { place, timeMs, check: logTag * hashRange + (hash >>> 4) };
}

/** Adds the low 32 bits of an integer to a hash, in which every bit then depends on each of them. */
function mixed(hash: number, value: number): number {
  const first = Math.imul(hash ^ value, 0x9e37_79b1);
  const second = Math.imul(first ^ (first >>> 15), 0x2c1b_3c6d);
  return second ^ (second >>> 16);
}

export function writeStamp(target: Buffer, at: number, { place, timeMs, check }: Stamp): void {
  target.writeDoubleLE(place, at);
  target.writeUIntLE(timeMs, at + timeAt, 6);
  target.writeUIntLE(check, at + checkAt, checkBytes);
}

/** `stamps` has consecutive stamps, or none. Undefined for an append from before version 8. */
export function stampIn(stamps: Buffer, index: number): Stamp | undefined {
  const at = index * stampBytes;
  const place = at < stamps.length ? stamps.readDoubleLE(at) : 0;
  if (place === 0) return undefined;
  const timeMs = stamps.readUIntLE(at + timeAt, 6);
  return { place, timeMs, check: stamps.readUIntLE(at + checkAt, checkBytes) };
}

/** Matches the result of `checkDigits`. */
export const checkPattern = '[\\da-f]{12}';

const checkDigitCount = 2 * checkBytes;
const hexDigits = Buffer.from('0123456789abcdef');
const checkText = Buffer.alloc(checkDigitCount);

export function checkDigits(check: number): string {
  return checkText.toString('latin1', 0, writeCheckDigits(checkText, 0, check));
}

/** Returns the position after the digits. `toString(16)` takes several times as long for a 48-bit number. */
export function writeCheckDigits(target: Buffer, at: number, check: number): number {
  const high = Math.floor(check / 2 ** 24);
  const low = check - high * 2 ** 24;
  for (let index = 0, shift = 20; shift >= 0; index += 1, shift -= 4) {
    target[at + index] = hexDigits[(high >>> shift) & 15] ?? 0;
    target[at + 6 + index] = hexDigits[(low >>> shift) & 15] ?? 0;
  }
  return at + checkDigitCount;
}

export function parseCheck(digits: string | undefined): number | undefined {
  return digits === undefined ? undefined : Number.parseInt(digits, 16);
}
