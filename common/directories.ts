/** Creates and resolves directories on a real file system. */
import { realpathSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { mkdir } from './file-calls.js';
import { systemCodeOf } from './system-codes.js';

/** Like a recursive `mkdir`, which would report ENOENT for EDQUOT. Returns the first directory that is new. */
export async function makeDirectories(path: string): Promise<string | undefined> {
  try {
    return await mkdir(path, { recursive: true });
  } catch (error) {
    if (systemCodeOf(error) !== 'ENOENT' || dirname(path) === path) throw error;
  }
  const first = await makeDirectories(dirname(path));
  await mkdir(path);
  return first ?? path;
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
