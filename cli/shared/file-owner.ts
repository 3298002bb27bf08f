/** Files that root creates in the directory of a service must belong to that service, which could not use them otherwise. */
import { existsSync } from 'node:fs';
import { constants, open, readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { canPreserveOwner } from '../../common/file-owner.js';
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
  if (owner === undefined || owner.uid === 0 || !canPreserveOwner()) return;
  try {
    await giveAway(await realpath(directory), owner);
  } catch (error) {
    warn(
      `cannot give the files in ${directory} to user ${owner.uid}: ${describeError(error).message}`,
    );
  }
}

/** The new owner may be able to replace paths meanwhile, so this follows no link, and works through open descriptors. */
async function giveAway(path: string, owner: FileOwner): Promise<void> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const stats = await file.stat();
    const held = [`/proc/self/fd/${file.fd}`].find(existsSync) ?? path;
    for (const entry of stats.isDirectory() ? await readdir(held, { withFileTypes: true }) : []) {
      if (entry.name !== 'lost+found' && (entry.isFile() || entry.isDirectory()))
        await giveAway(join(held, entry.name), owner);
    }
    // A file with a second hard link may also be outside the directory.
    if (stats.uid === 0 && (stats.isDirectory() || stats.nlink === 1))
      await file.chown(owner.uid, owner.gid);
  } finally {
    await file.close();
  }
}
