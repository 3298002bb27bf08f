/** Moves a closed log between directories. It belongs to the directory that has its segments, so those move last. */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { replaceFile } from '../disk/json-file.js';
import { segmentsIn } from './segment.js';
import { isUnreadable } from './segment-files.js';

/** The files that describe the segments in `log/`. */
const stateFile = /^(base-(\d{16}-[ab]|install)|checkpoint-\d{16}|durable-end|truncation)$/;

const unfinishedName = 'copy.unfinished';

export async function hasSegments(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(segmentsIn(directory))).length > 0;
}

/** The source stays complete until the last step. The target must have no log. */
export async function moveLog(disk: Disk, from: string, to: string): Promise<void> {
  await copyStateFiles(disk, from, to);
  await moveSegments(disk, from, to);
}

/** A file with a bad sector is left out. Each has a second copy, or the log can be opened without it. */
export async function copyStateFiles(disk: Disk, from: string, to: string): Promise<void> {
  for (const name of (await disk.list(from)).filter((each) => stateFile.test(each))) {
    const bytes = await readWhole(disk, join(from, name)).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error;
    });
    if (bytes !== undefined) await replaceFile(disk, to, name, [bytes], unfinishedName);
  }
}

export async function moveSegments(disk: Disk, from: string, to: string): Promise<void> {
  await disk.rename(segmentsIn(from), segmentsIn(to));
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}

export async function removeLog(disk: Disk, directory: string): Promise<void> {
  await disk.removeTree(segmentsIn(directory));
  for (const name of await disk.list(directory))
    if (stateFile.test(name)) await disk.remove(join(directory, name));
}

export async function copyFile(disk: Disk, from: string, to: string, name: string): Promise<void> {
  await replaceFile(disk, to, name, [await readWhole(disk, join(from, name))], unfinishedName);
}

export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(await file.length());
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}
