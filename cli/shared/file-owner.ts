/** Files that root creates in the directory of a service must belong to that service, which could not use them otherwise. */
import { lchown, lstat, readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileOwner } from '../../server/index.js';
import { describeError, warn } from './output.js';

/** Undefined if the path does not exist. */
export function ownerOf(path: string): Promise<FileOwner | undefined> {
  return stat(path).then(
    ({ uid, gid }) => ({ uid, gid }),
    () => undefined,
  );
}

/** As root, gives root's files in a data directory or a backup to `owner`. */
export async function handOver(directory: string, owner: FileOwner | undefined): Promise<void> {
  if (owner === undefined || owner.uid === 0 || process.geteuid?.() !== 0) return;
  const giveAway = async (path: string): Promise<void> => {
    const stats = await lstat(path);
    if (stats.isDirectory()) {
      for (const name of await readdir(path))
        if (name !== 'lost+found') await giveAway(join(path, name));
    }
    // A link may lead to a file outside the directory.
    const isInside = stats.isDirectory() || (stats.isFile() && stats.nlink === 1);
    if (stats.uid === 0 && isInside) await lchown(path, owner.uid, owner.gid);
  };
  try {
    await giveAway(await realpath(directory));
  } catch (error) {
    warn(
      `cannot give the files in ${directory} to user ${owner.uid}: ${describeError(error).message}`,
    );
  }
}
