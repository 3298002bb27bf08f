/** Creates and resolves directories on a real file system. */
import { lstatSync, realpathSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { creationMode } from './creation-mode.js';
import { mkdir } from './file-calls.js';
import { assignOwner } from './file-owner.js';
import { systemCodeOf } from './system-codes.js';

/** Like a recursive `mkdir`, which would report ENOENT for EDQUOT. Returns the first directory that is new. */
export async function makeDirectories(path: string, modeMax = 0o777): Promise<string | undefined> {
  const mode = await creationMode(path, modeMax);
  try {
    const first = await mkdir(path, { recursive: true, mode });
    if (first !== undefined) assignOwners(resolve(first), resolve(path));
    return first;
  } catch (error) {
    if (systemCodeOf(error) !== 'ENOENT' || dirname(path) === path) throw error;
  }
  const first = await makeDirectories(dirname(path), modeMax);
  await mkdir(path, { mode });
  assignOwner(path);
  return first ?? path;
}

/** Covers the new directories from `first` down to `last`. */
function assignOwners(first: string, last: string): void {
  if (last.length > first.length) assignOwners(first, dirname(last));
  assignOwner(last);
}

/** The absolute path without symbolic links. If it cannot be resolved, its next use reports why. */
export function canonicalPath(path: string): Promise<string> {
  return realpath(path).catch(() => path);
}

/** Like `canonicalPath`, for a path whose end need not exist yet. */
export function realPathOf(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    const parent = dirname(path);
    return parent === path ? path : join(realPathOf(parent), basename(path));
  }
}

/** The nearest parent of `path` that is the data directory of a node. One of the two files alone may be another program's. */
export function dataDirectoryAbove(path: string): string | undefined {
  for (let parent = realPathOf(resolve(path)); parent !== dirname(parent);) {
    parent = dirname(parent);
    if (hasFile(parent, 'identity') && hasFile(parent, 'hard-state')) return parent;
  }
  return undefined;
}

/** False for a path that cannot be read, whose next use reports why. */
export function hasFile(directory: string, name: string): boolean {
  try {
    return !lstatSync(join(directory, name)).isDirectory();
  } catch {
    return false;
  }
}
