/** The disk space that opening a LevelDB takes. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectories } from '../../common/directories.js';
import { spaceOf } from '../../common/file-system-space.js';
import { isDiskFull, StoreFailure } from '../failures.js';

/** Beyond copies of the write-ahead log and the manifest. */
const openingSlackBytes = 256 * 2 ** 10;

/** Opening turns the write-ahead log into a table, and rewrites the manifest. */
export async function hasSpaceToOpen(directory: string): Promise<boolean> {
  let bytes = openingSlackBytes;
  for (const name of await readdir(directory)) {
    if (!/\.log$|^MANIFEST-/.test(name)) continue;
    // LevelDB may have deleted the file meanwhile.
    bytes += (await stat(join(directory, name)).catch(() => undefined))?.size ?? 0;
  }
  return (await spaceOf(directory)).freeBytes >= bytes;
}

/** classic-level would create it too and reports any other failure, but mistakes a quota for a missing parent. */
export async function createDirectory(directory: string): Promise<void> {
  await makeDirectories(directory).catch((error: unknown) => {
    if (isDiskFull(error)) throw new StoreFailure(error, true);
  });
}
