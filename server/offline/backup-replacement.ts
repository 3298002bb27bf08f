/**
 * Replaces a backup with a new one in the same directory. One of the two is complete at every moment.
 *
 * | the directory has         | the backup is in | the next run                                            |
 * | ------------------------- | ---------------- | ------------------------------------------------------- |
 * | `replacement.unfinished/` | the directory    | removes it                                              |
 * | `replacement/log/`        | `replacement/`   | removes the old backup or sets it aside, and moves `log` |
 * | `replacement/` otherwise  | the directory    | removes it                                              |
 *
 * The replacement of another history can have named logs. They count while `replacement/logs/` exists, which moves before `log`.
 */
import { basename, join, resolve } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { replaceFile } from '../disk/json-file.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadBase } from '../log/base.js';
import { copyFile, hasSegments, moveLog, readWhole, removeLog } from '../log/log-directory.js';

const replacementName = 'replacement';

/**
 * With this file in the replacement, the old backup is set aside instead of being removed. It is empty if the replacement
 * continues the history, and otherwise has the name from `historyName`.
 */
const keepName = 'keep-previous';

/** Where a new backup is written before `commitReplacement`. */
export function stagingIn(directory: string): string {
  return join(directory, `${replacementName}.unfinished`);
}

/** Where the previous backup is kept after one that begins at `firstOffset` has replaced it. */
export function keptIn(directory: string, firstOffset: number): string {
  return join(directory, `before-${String(firstOffset).padStart(16, '0')}`);
}

/** A directory from `keptIn` holds one log. Returns the backup that contains it, in which the named logs have continued. */
export async function enclosingBackup(disk: Disk, directory: string): Promise<string | undefined> {
  if (!/^before-\d{16}$/.test(basename(resolve(directory)))) return undefined;
  const parent = join(directory, '..');
  // The directory may have been moved, and must remain usable whatever surrounds it.
  const outer = await loadManifest(disk, parent).catch(() => undefined);
  if (outer === undefined) return undefined;
  if (outer.clusterId !== (await loadManifest(disk, directory))?.clusterId) return undefined;
  return (await hasNamedLogs(disk, directory)) ? undefined : parent;
}

const historyPattern = /^previous-[\d-]+$/;

/** The names of the subdirectories that hold the backups of other histories. */
export async function earlierHistories(disk: Disk, directory: string): Promise<string[]> {
  return (await disk.list(directory)).filter((name) => historyPattern.test(name));
}

/** What becomes of the old backup. */
export type Retirement = 'remove' | 'keep' | { readonly history: string };

/** The directory itself, unless a replacement was interrupted. */
export async function currentBackup(disk: Disk, directory: string): Promise<string> {
  const replacement = join(directory, replacementName);
  if (!(await disk.list(directory)).includes(replacementName)) return directory;
  return (await hasSegments(disk, replacement)) ? replacement : directory;
}

/** The directory whose subdirectory `logs` has the named logs of the backup. */
export async function namedLogsRoot(disk: Disk, directory: string): Promise<string> {
  const current = await currentBackup(disk, directory);
  return (await hasNamedLogs(disk, current)) ? current : directory;
}

/** The staged backup must be complete and closed. The caller holds the lock on the directory. */
export async function commitReplacement(
  disk: Disk,
  directory: string,
  retirement: Retirement,
): Promise<void> {
  const staging = stagingIn(directory);
  if (retirement !== 'remove') {
    const content = retirement === 'keep' ? [] : [Buffer.from(retirement.history)];
    await replaceFile(disk, staging, keepName, content);
  }
  await disk.rename(staging, join(directory, replacementName));
  await settleReplacement(disk, directory);
}

/** Completes a committed replacement, and discards any other. The caller holds the lock on the directory. */
export async function settleReplacement(disk: Disk, directory: string): Promise<void> {
  await disk.removeTree(stagingIn(directory));
  const current = await currentBackup(disk, directory);
  if (current !== directory) {
    // The commit must be durable before the old backup is touched.
    await disk.syncDirectory(directory);
    await retire(disk, directory, current);
    if (await hasNamedLogs(disk, current)) {
      // Only a backup of one log can have created this since the old one was set aside.
      await disk.removeTree(join(directory, replicasDirectoryName));
      await moveNamedLogs(disk, current, directory);
    }
    await moveLog(disk, current, directory);
  }
  await disk.removeTree(join(directory, replacementName));
}

async function retire(disk: Disk, directory: string, replacement: string): Promise<void> {
  const isKept = (await disk.list(replacement)).includes(keepName);
  if (isKept && (await hasSegments(disk, directory))) {
    const history = (await readWhole(disk, join(replacement, keepName))).toString();
    const isOtherHistory = historyPattern.test(history);
    const kept = isOtherHistory
      ? join(directory, history)
      : keptIn(directory, (await loadBase(disk, replacement))?.endOffset ?? 0);
    await disk.makeDirectory(kept);
    const replacesNamedLogs =
      (await hasNamedLogs(disk, replacement)) && (await hasNamedLogs(disk, directory));
    if (replacesNamedLogs && !(await hasNamedLogs(disk, kept)))
      await moveNamedLogs(disk, directory, kept);
    await copyFile(disk, directory, kept, 'backup');
    await moveLog(disk, directory, kept);
  }
  await removeLog(disk, directory);
}

async function hasNamedLogs(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).includes(replicasDirectoryName);
}

async function moveNamedLogs(disk: Disk, from: string, to: string): Promise<void> {
  await disk.rename(join(from, replicasDirectoryName), join(to, replicasDirectoryName));
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}
