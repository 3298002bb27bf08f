/**
 * The file `reserve` holds disk space for a trim, which must save a base before it can delete anything. It is
 * needed when another program has filled the disk. Its content has no meaning.
 */
import { join } from 'node:path';
import type { Disk } from './disk.js';
import { DiskError } from './disk.js';
import { replaceFile } from './json-file.js';

const name = 'reserve';
const fileBytesMax = 2 ** 20;

/** Returns whether the file exists now. Throws DiskError, except for a full disk. */
export async function createReserve(
  disk: Disk,
  directory: string,
  segmentBytesMax: number,
): Promise<boolean> {
  if ((await disk.lengthOf(join(directory, name))) !== undefined) return true;
  const bytes = Math.min(fileBytesMax, Math.ceil(segmentBytesMax / 4));
  try {
    await replaceFile(disk, directory, name, [Buffer.alloc(bytes, name)]);
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.noSpace) return false;
    throw error;
  }
}

export async function releaseReserve(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, name);
  if ((await disk.lengthOf(path)) === undefined) return;
  await disk.remove(path);
  // Journaling file systems reuse the blocks only after the removal is committed.
  await disk.syncDirectory(directory);
}
