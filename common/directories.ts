/** Creates and resolves directories on a real file system. */
import { mkdir, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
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
