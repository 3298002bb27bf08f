/** Creates the top directory of data, a backup, an archive or certificates. */
import { mkdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { dataDirectoryAbove, makeDirectories } from './directories.js';
import { stat } from './file-calls.js';
import { writeSyncedFile } from './file-handle.js';
import { assignOwner } from './file-owner.js';
import { ignoreFileName } from './ignore-file.js';
import { systemCodeOf } from './system-codes.js';

/** Only its owner can enter a new directory, and Git ignores its content. An existing one is left as it is. */
export async function createPrivateDirectory(path: string): Promise<void> {
  await makePrivateDirectories(path);
}

/** Like `createPrivateDirectory`, but returns the first directory that is new. Missing parents get the default mode. */
export async function makePrivateDirectories(given: string): Promise<string | undefined> {
  const path = resolve(given);
  if (await isDirectory(path)) return undefined;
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
  await addIgnoreFile(path);
  return firstParent ?? path;
}

/** A store inside a data directory is protected by that directory, which a group of users may share. */
export async function createStoreDirectory(path: string): Promise<void> {
  if (dataDirectoryAbove(path) === undefined) await createPrivateDirectory(path);
  else await makeDirectories(path);
}

/** Removes the directory after a failure, because the next attempt would take it for the operator's own. */
async function addIgnoreFile(directory: string): Promise<void> {
  const file = join(directory, ignoreFileName);
  try {
    await writeSyncedFile(file, [Buffer.from('*\n')]);
  } catch (error) {
    await rm(file, { force: true }).catch(() => undefined);
    await rmdir(directory).catch(() => undefined);
    throw error;
  }
}

function isDirectory(path: string): Promise<boolean> {
  return stat(path).then(
    (stats) => stats.isDirectory(),
    () => false,
  );
}
