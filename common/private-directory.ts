/** Creates the top directory of data, a backup, an archive or certificates, and keeps it from other users and Git. */
import type { Stats } from 'node:fs';
import { chmodSync, constants, lstatSync, readdirSync, statSync, watch } from 'node:fs';
import { chmod, mkdir } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { isIgnored, isOpenToOthers, otherBits, otherWriteBit } from './creation-mode.js';
import { dataDirectoryAbove, makeDirectories } from './directories.js';
import { lstat, readdir, stat } from './file-calls.js';
import { openHandle, writeAll } from './file-handle.js';
import { assignOwner, preserveOwner } from './file-owner.js';
import { unlessFailed } from './held-path.js';
import { ignoreFileName, isPlaceholder } from './ignore-file.js';
import {
  archiveDirectoriesIn,
  hasOwnData,
  isBackup,
  isValueDirectory,
  storeEntry,
} from './own-content.js';
import { systemCodeOf } from './system-codes.js';

const stickyBit = 0o1000;

/** Whether LogLog has written a directory with these entries, which exclude placeholders. */
type OwnershipTest = (path: string, names: readonly string[]) => boolean;

/**
 * Only its owner can enter a new directory, and Git ignores its content. The same holds for an existing one that is empty or
 * has LogLog's data, except that its group keeps its access. Any other directory is left as it is.
 */
export async function createPrivateDirectory(path: string, isOwn?: OwnershipTest): Promise<void> {
  await makePrivateDirectories(path, isOwn);
}

/** Like `createPrivateDirectory`, but returns the first directory that is new. Missing parents get the default mode. */
export async function makePrivateDirectories(
  given: string,
  isOwn: OwnershipTest = hasOwnData,
): Promise<string | undefined> {
  const path = resolve(given);
  const existing = await stat(path).catch(() => undefined);
  if (existing?.isDirectory()) {
    // A full or read-only disk must not prevent a start, and the next start tries again.
    await protectExisting(path, existing, isOwn).catch(() => undefined);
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

/** Closes LogLog's own subdirectories, which an earlier release left open, if the root of the archive stays open. */
export async function closeArchiveContent(root: string): Promise<void> {
  const isOpen = (stats?: Stats): stats is Stats =>
    stats?.isDirectory() === true && isOpenToOthers(stats);
  if (!isOpen(await stat(root).catch(() => undefined))) return;
  for (const path of archiveDirectoriesIn(root)) {
    const stats = await lstat(path).catch(() => undefined);
    if (isOpen(stats)) await close(path, stats);
  }
}

/**
 * Closes the files of a store whose directory stays open. LevelDB accepts no mode, so each file is closed just after its
 * creation. Returns a function that makes a last pass and stops watching.
 */
export function closeStoreFiles(directory: string): () => void {
  const stats = unlessFailed(() => statSync(directory));
  if (stats === undefined || !isOpenToOthers(stats) || dataDirectoryAbove(directory) !== undefined)
    return () => undefined;
  const closeEntry = (name: string | null): void => {
    if (name === null || !storeEntry.test(name)) return;
    const path = join(directory, name);
    const found = unlessFailed(() => lstatSync(path));
    if (found === undefined || !isOpenToOthers(found)) return;
    if (found.isFile() || (found.isDirectory() && isValueDirectory(path)))
      unlessFailed(() => chmodSync(path, closedMode(found)));
  };
  const closeAll = (): void => {
    const names = unlessFailed(() => readdirSync(directory)) ?? [];
    // Without a database, an entry such as `index` is another program's.
    if (names.includes('CURRENT')) for (const name of names) closeEntry(name);
  };
  const watcher = unlessFailed(() =>
    watch(
      directory,
      { persistent: false },
      (event, name) => event === 'rename' && closeEntry(name),
    ),
  );
  watcher?.on('error', () => undefined);
  closeAll();
  return () => {
    watcher?.close();
    closeAll();
  };
}

async function protectExisting(path: string, stats: Stats, isOwn: OwnershipTest): Promise<void> {
  const wasIgnored = isIgnored(path);
  // The ignore file shows that a backup has been private, so the operator has shared it since.
  if (wasIgnored && (!isOpenToOthers(stats) || isBackup(path))) return;
  const names = (await readdir(path)).filter((name) => !isPlaceholder(name));
  if (names.length > 0 && !isOwn(path, names)) return;
  if (isOpenToOthers(stats)) await excludeOthers(path, stats, names);
  if (wasIgnored) return;
  const stopPreserving = preserveOwner(path, path);
  await ignoreContent(path).finally(stopPreserving);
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
function close(path: string, stats: Stats): Promise<boolean> {
  return chmod(path, closedMode(stats)).then(
    () => true,
    () => false,
  );
}

function closedMode({ mode }: Stats): number {
  return mode & 0o7777 & ~otherBits;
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
