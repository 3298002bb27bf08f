/** Creates the top directory of data, a backup, an archive or certificates, and keeps it from other users and Git. */
import type { Stats } from 'node:fs';
import { constants } from 'node:fs';
import { chmod, mkdir } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { isBackup, isIgnored, isOpenToOthers, otherBits, otherWriteBit } from './creation-mode.js';
import { dataDirectoryAbove, makeDirectories } from './directories.js';
import { lstat, readdir, stat } from './file-calls.js';
import { openHandle, writeAll } from './file-handle.js';
import { assignOwner, preserveOwner } from './file-owner.js';
import { ignoreFileName, isPlaceholder } from './ignore-file.js';
import { systemCodeOf } from './system-codes.js';

const stickyBit = 0o1000;

/**
 * Only its owner can enter a new directory, and Git ignores its content. The same holds for an existing one that is empty or
 * has LogLog's data, except that its group keeps its access. Any other directory is left as it is.
 */
export async function createPrivateDirectory(path: string): Promise<void> {
  await makePrivateDirectories(path);
}

/** Like `createPrivateDirectory`, but returns the first directory that is new. Missing parents get the default mode. */
export async function makePrivateDirectories(given: string): Promise<string | undefined> {
  const path = resolve(given);
  const existing = await stat(path).catch(() => undefined);
  if (existing?.isDirectory()) {
    // A full or read-only disk must not prevent a start, and the next start tries again.
    await protectExisting(path, existing).catch(() => undefined);
    return undefined;
  }
  const firstParent = await makeDirectories(dirname(path));
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (systemCodeOf(error) !== 'EEXIST') throw error;
    // Another process has created it meanwhile. For a file, the separator makes this fail with ENOTDIR.
    await stat(path + sep);
    return firstParent;
  }
  assignOwner(path);
  await ignoreContent(path);
  return firstParent ?? path;
}

/** A store inside a data directory is protected by that directory, which a group of users may share. */
export async function createStoreDirectory(path: string): Promise<void> {
  if (dataDirectoryAbove(path) === undefined) await createPrivateDirectory(path);
  else await makeDirectories(path);
}

async function protectExisting(path: string, stats: Stats): Promise<void> {
  const wasIgnored = isIgnored(path);
  // The ignore file shows that a backup has been private, so the operator has shared it since.
  if (wasIgnored && (!isOpenToOthers(stats) || isBackup(path))) return;
  const names = (await readdir(path)).filter((name) => !isPlaceholder(name));
  if (names.length > 0 && !isBackup(path) && !hasOwnData(names)) return;
  if (isOpenToOthers(stats)) await excludeOthers(path, stats, names);
  if (wasIgnored) return;
  const stopPreserving = preserveOwner(path, path);
  await ignoreContent(path).finally(stopPreserving);
}

/** Recognizes a data directory, a store and an archive. A mistaken path, such as that of a project, must stay as it is. */
function hasOwnData(names: readonly string[]): boolean {
  const has = (pattern: RegExp): boolean => names.some((name) => pattern.test(name));
  if (has(/^identity$/) && has(/^hard-state$/)) return true;
  if (has(/^CURRENT$/) && has(/^MANIFEST-\d+$/)) return !has(/^(\.git|package\.json)$/);
  const clusterId = /^[0-9a-f]{64}$/;
  return has(clusterId) && names.every((name) => clusterId.test(name) || /^logs$|^\./.test(name));
}

/** If the directory must stay open, its content is closed instead. creation-mode.ts does so for later content. */
async function excludeOthers(path: string, stats: Stats, names: readonly string[]): Promise<void> {
  const content = new Map<string, Stats>();
  for (const each of names.map((name) => join(path, name))) {
    const found = await lstat(each).catch(() => undefined);
    if (found?.isFile() || found?.isDirectory()) content.set(each, found);
  }
  const isOwn = ({ uid }: Stats): boolean => uid === process.geteuid?.();
  // Users may depend on a directory that all can write, such as /dev/shm or the bind mount of a container.
  const isUsedByOthers =
    (stats.mode & otherWriteBit) !== 0 &&
    ((stats.mode & stickyBit) !== 0 || ![stats, ...content.values()].every(isOwn));
  if (!isUsedByOthers && (await close(path, stats))) return;
  for (const [each, found] of content)
    if (isOwn(found) && isOpenToOthers(found)) await close(each, found);
}

/** Returns false if the path belongs to another user, or its file system has fixed modes. */
function close(path: string, { mode }: Stats): Promise<boolean> {
  return chmod(path, mode & 0o7777 & ~otherBits).then(
    () => true,
    () => false,
  );
}

/** Keeps the lines of an existing file, which may be in Git. */
async function ignoreContent(directory: string): Promise<void> {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW;
  const file = await openHandle(join(directory, ignoreFileName), flags);
  try {
    const { size } = await file.stat();
    await writeAll(file, [Buffer.from(size === 0 ? '*\n' : '\n*\n')], size);
    await file.sync();
  } finally {
    await file.close();
  }
}
