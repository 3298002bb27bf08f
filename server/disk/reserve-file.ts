/**
 * The file `reserve` holds disk space for a trim, which must save a base before it can delete anything. It is
 * needed when another program has filled the disk. Its content has no meaning.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { Disk } from './disk.js';
import { DiskError } from './disk.js';
import { replaceFile } from './json-file.js';
import { withoutWaiting } from './waiting-disk.js';

const reserveName = 'reserve';
export const ballastName = 'ballast';
const fileBytesMax = 2 ** 20;

/** Returns whether the file exists now. Throws DiskError, except for a full disk. */
export function createReserve(
  disk: Disk,
  directory: string,
  segmentBytesMax: number,
): Promise<boolean> {
  const bytes = Math.min(fileBytesMax, Math.ceil(segmentBytesMax / 4));
  return createFiller(disk, directory, reserveName, bytes);
}

export function releaseReserve(disk: Disk, directory: string): Promise<void> {
  return removeFiller(disk, directory, reserveName);
}

/** For a start that cannot write. The ballast stays while the disk reports free space, which appends would take again. */
export async function releaseBallastIfFull(disk: Disk, directory: string): Promise<void> {
  const bytes = (await disk.lengthOf(join(directory, ballastName))) ?? 0;
  if ((await disk.freeBytes(directory)) < (2 / 3) * bytes)
    await removeFiller(disk, directory, ballastName);
}

/** Creates a file that only occupies space. Returns whether it exists now. Throws DiskError, except for a full disk. */
export async function createFiller(
  disk: Disk,
  directory: string,
  name: string,
  bytes: number,
): Promise<boolean> {
  // An earlier release may have left a shorter one.
  if (((await disk.lengthOf(join(directory, name))) ?? -1) >= bytes) return true;
  // A file system with compression would store a short pattern in almost no space.
  const content = createHash('shake256', { outputLength: Math.min(bytes, fileBytesMax) }).digest();
  const parts = Array.from({ length: Math.ceil(bytes / content.length) }, (_, index) =>
    content.subarray(0, bytes - index * content.length),
  );
  try {
    await replaceFile(withoutWaiting(disk), directory, name, parts);
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.noSpace) return false;
    throw error;
  }
}

export async function removeFiller(disk: Disk, directory: string, name: string): Promise<void> {
  const path = join(directory, name);
  if ((await disk.lengthOf(path)) === undefined) return;
  await disk.remove(path);
  // Journaling file systems reuse the blocks only after the removal is committed.
  await disk.syncDirectory(directory);
}
