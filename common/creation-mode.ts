/**
 * Protects the content of a private directory that must stay open to other users, such as a volume that belongs to root.
 * The files and directories directly in it deny them access instead. The ignore file identifies such a directory.
 */
import type { Stats } from 'node:fs';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { stat } from './file-calls.js';
import { canPreserveOwner } from './file-owner.js';
import { ignoreFileName } from './ignore-file.js';
import { isBackup } from './own-content.js';
import { systemCodeOf } from './system-codes.js';

/** The permissions of users who are neither the owner nor in the group. */
export const otherBits = 0o007;
export const otherWriteBit = 0o002;

/** Modes, before the umask, for what is created in a directory that may be open to other users. */
export const closedFileMode = 0o660;
export const closedDirectoryMode = 0o770;

/** Windows reports the same permissions for everyone. */
export function isOpenToOthers({ mode }: Stats): boolean {
  return process.platform !== 'win32' && (mode & otherBits) !== 0;
}

/** Whether the directory's own ignore file excludes its content. */
export function isIgnored(directory: string): boolean {
  try {
    return /^\/?\*\r?$/m.test(readFileSync(join(directory, ignoreFileName), 'utf8'));
  } catch {
    return false;
  }
}

/** The mode, before the umask, with which to create `path` and its missing parents. */
export async function creationMode(path: string, usual: number): Promise<number> {
  const parent = dirname(path);
  let stats: Stats;
  try {
    stats = await stat(parent);
  } catch (error) {
    // The creation reports any other failure.
    const isMissing = systemCodeOf(error) === 'ENOENT' && parent !== path;
    return isMissing ? creationMode(parent, usual) : usual;
  }
  if (!isOpenToOthers(stats)) return usual;
  const isOwn = stats.uid === process.geteuid?.() || canPreserveOwner();
  if (isOwn && (stats.mode & otherWriteBit) === 0) return usual;
  // An operator can share a backup with `chmod -R`, and the command `backup` sets its umask accordingly.
  return isIgnored(parent) && !isBackup(parent) ? usual & ~otherBits : usual;
}
