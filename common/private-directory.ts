/** Creates the top directory of data, a backup, an archive or certificates. */
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { makeDirectories } from './directories.js';
import { assignOwner } from './file-owner.js';
import { systemCodeOf } from './system-codes.js';

export const ignoreFileName = '.gitignore';

/** Only its owner can enter a new directory, and Git ignores its content. An existing one is left as it is. */
export async function createPrivateDirectory(path: string): Promise<void> {
  await makeDirectories(dirname(resolve(path)));
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return;
    throw error;
  }
  assignOwner(path);
  const ignoreFile = join(path, ignoreFileName);
  await writeFile(ignoreFile, '*\n');
  assignOwner(ignoreFile);
}
