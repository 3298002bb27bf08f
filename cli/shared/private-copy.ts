/** A backup or a restore must not expose data to users who cannot read its source. */
import type { Stats } from 'node:fs';
import { existsSync } from 'node:fs';
import { readdir, realpath, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { systemDisk } from '../../server/index.js';

const groupBits = 0o070;
const otherBits = 0o007;
const ownerOnly = groupBits | otherBits;

/** A source with more files counts as private. */
const inspectedFilesMax = 100_000;

/** These hold no data, and have modes of their own. */
const ignoredName = /^(lock(\..*)?|socket.*|lost\+found)$/;

/**
 * Restricts the umask of this process, so that what it creates in `target` is no more readable than the file or directory
 * `source`. That is undefined for a cluster or a bucket, whose readers are unknown. Existing files keep their modes.
 */
export async function keepPrivate(source: string | undefined, target: string): Promise<void> {
  if (process.platform === 'win32') return;
  const parent = dirname(resolve(target));
  await systemDisk.makeDirectory(parent);
  const gid = await groupOfNewFiles(existsSync(target) ? target : parent);
  const denied = source === undefined ? ownerOnly : await deniedBits(source, gid);
  process.umask(process.umask(ownerOnly) | denied);
}

export async function isWorldReadable(path: string): Promise<boolean> {
  return ((await deniedBits(path, undefined)) & otherBits) === 0;
}

async function groupOfNewFiles(directory: string): Promise<number | undefined> {
  const setgid = 0o2000;
  const { mode, gid } = await stat(directory);
  return process.platform === 'linux' && (mode & setgid) === 0 ? process.getegid?.() : gid;
}

/** The permission bits of the classes that cannot read all of `source`: the members of group `gid`, and other users. */
async function deniedBits(source: string, gid: number | undefined): Promise<number> {
  let denied = 0;
  const inspect = (stats: Stats): void => {
    const needed = stats.isDirectory() ? 0o1 : 0o4;
    if ((stats.mode & needed) === 0) denied |= otherBits;
    if ((stats.mode & (stats.gid === gid ? needed << 3 : needed)) === 0) denied |= groupBits;
  };
  const top = await realpath(source);
  for (let path = top; path !== dirname(path); path = dirname(path))
    inspect(await stat(dirname(path)));
  const paths = [top];
  for (const path of paths) {
    if (denied === ownerOnly || paths.length > inspectedFilesMax) return ownerOnly;
    // A running application deletes files at any time.
    const stats = await stat(path).catch(() => undefined);
    if (stats !== undefined) inspect(stats);
    const names = stats?.isDirectory() ? await readdir(path).catch(() => []) : [];
    for (const name of names) if (!ignoredName.test(name)) paths.push(join(path, name));
  }
  return denied;
}
