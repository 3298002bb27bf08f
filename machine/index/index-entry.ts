/**
 * What the index knows about a value on disk, in one number. The low 32 bits are its checksum, the next one says whether
 * it is JSON, and the next 20 are the size of the key and the value. The entry is negative if the value is in a value file.
 */
export type IndexEntry = number;

/** The entry of a key that the disk does not have. */
export const absent: IndexEntry = 0;

const unitBytes = 16;
const unitsMax = 2 ** 20 - 1;
const jsonFactor = 2 ** 32;
const unitFactor = 2 ** 33;

export function indexEntry(
  checksum: number,
  bytes: number,
  isJson = false,
  isInFile = false,
): IndexEntry {
  const units = Math.min(unitsMax, Math.max(1, Math.ceil(bytes / unitBytes)));
  return (units * unitFactor + (isJson ? jsonFactor : 0) + checksum) * (isInFile ? -1 : 1);
}

export function checksumIn(entry: IndexEntry): number {
  return Math.abs(entry) >>> 0;
}

/** Rounded up. */
export function bytesIn(entry: IndexEntry): number {
  return Math.floor(Math.abs(entry) / unitFactor) * unitBytes;
}

export function isInFile(entry: IndexEntry): boolean {
  return entry < 0;
}

/** Whether the value is JSON, and not in a file. It can then be read without a buffer. */
export function isInlineText(entry: IndexEntry): boolean {
  return entry > 0 && ((entry / jsonFactor) & 1) === 1;
}
