/**
 * Where the files of a store are. LevelDB creates them with mode 644 under names that other programs use too. So if the given
 * directory stays open to other users or to Git, the store is in a private subdirectory.
 */
import { existsSync } from 'node:fs';
import { readdir, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { closedDirectoryMode, isIgnored, isOpenToOthers } from '../../common/creation-mode.js';
import { dataDirectoryAbove, makeDirectories } from '../../common/directories.js';
import { guardedPath } from '../../common/directory-guard.js';
import { storeEntry } from '../../common/own-content.js';
import { createPrivateDirectory } from '../../common/private-directory.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { StoreFailure } from '../failures.js';
import { createDirectory } from './level-space.js';
import { syncDirectory } from './store-files.js';

const privateName = 'loglog-store';

/** A move renames this file last, so the directory that has it has the database. */
const lastMoved = 'CURRENT';

export function hasDatabase(directory: string): boolean {
  return existsSync(join(directory, lastMoved));
}

/** The directory that has the store's files, if there are any. Completes a move that a crash has interrupted. */
export async function findStore(directory: string): Promise<string> {
  const inner = join(directory, privateName);
  if (!existsSync(inner)) return directory;
  if (hasDatabase(directory) && !hasDatabase(inner))
    await moveFiles(directory, inner).catch((error: unknown) => {
      throw new StoreFailure(error);
    });
  return inner;
}

/**
 * Like `findStore`, but creates the place, and moves a store that an earlier release has left exposed. Before that, `check` must
 * confirm that the store belongs to the caller and is not in use.
 */
export async function placeStore(directory: string, check: () => Promise<void>): Promise<string> {
  const found = await findStore(directory);
  if (found !== directory || dataDirectoryAbove(directory) !== undefined) return found;
  await createDirectory(guardedPath(directory));
  const stats = await stat(directory).catch(() => undefined);
  if (!stats?.isDirectory() || (isIgnored(directory) && !isOpenToOthers(stats))) return directory;
  if (hasDatabase(directory)) await check();
  const inner = join(directory, privateName);
  // A full disk must not prevent a start, and the next start tries again. Opening the store reports any other failure.
  await makeDirectories(inner, closedDirectoryMode).catch(() => undefined);
  return findStore(directory);
}

async function moveFiles(from: string, to: string): Promise<void> {
  await createPrivateDirectory(to);
  const move = (name: string): Promise<void> =>
    rename(join(from, name), join(to, name)).catch((error: unknown) => {
      // Another process is completing the same move.
      if (systemCodeOf(error) !== 'ENOENT') throw error;
    });
  // The stores of shards are private themselves, and keep their paths.
  const names = (await readdir(from)).filter(
    (name) => storeEntry.test(name) && name !== 'shards' && name !== lastMoved,
  );
  for (const step of [names, [lastMoved]]) {
    for (const name of step) await move(name);
    await syncDirectory(to);
    await syncDirectory(from);
  }
}
