/**
 * Replaces a backup with a new one in the same directory. One of the two is complete at every moment.
 *
 * | the directory has                                   | the backup is in | the next run                                             |
 * | --------------------------------------------------- | ---------------- | -------------------------------------------------------- |
 * | `replacement.unfinished/`, marked with the top cut  | that directory   | renames it to `replacement/`                             |
 * | `replacement.unfinished/` otherwise                 | the directory    | removes it                                               |
 * | `replacement/log/`                                  | `replacement/`   | removes the old backup or sets it aside, and moves `log` |
 * | `replacement/` otherwise                            | the directory    | removes it                                               |
 *
 * The mark (backup-cut.ts) lets one file commit the replacements of several logs together with their cut. A run that cannot take a
 * cut keeps its complete copy in `replacement.uncut/`, beside the one that the previous cut needs.
 *
 * The replacement of another history can have named logs and a cut. The logs count while `replacement/logs/` exists, which moves
 * before `log`.
 */
import { basename, join, resolve } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { replaceFile } from '../disk/json-file.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadBase } from '../log/base.js';
import { copyFile, hasSegments, moveLog, readWhole, removeLog } from '../log/log-directory.js';
import type { BackupCut } from './backup-cut.js';
import { cutFileName, hasMark, loadCut } from './backup-cut.js';

const replacementName = 'replacement';
const uncutName = `${replacementName}.uncut`;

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
  if (await isStagingCommitted(disk, directory)) return stagingIn(directory);
  const replacement = join(directory, replacementName);
  if (!(await disk.list(directory)).includes(replacementName)) return directory;
  return (await hasSegments(disk, replacement)) ? replacement : directory;
}

/** The copy that reaches furthest, which may be one without a cut. */
export async function latestBackup(disk: Disk, directory: string): Promise<string> {
  const current = await currentBackup(disk, directory);
  const hasUncut = current === directory && (await disk.list(directory)).includes(uncutName);
  return hasUncut ? join(directory, uncutName) : current;
}

/** Undefined if no run of this release has completed. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function currentCut(disk: Disk, backup: string): Promise<BackupCut | undefined> {
  const current = await currentBackup(disk, backup);
  const isOtherHistory = current !== backup && (await historyIn(disk, current)) !== undefined;
  return loadCut(disk, isOtherHistory ? current : backup);
}

/** The cut is in the directory of the default log, and two levels above that of another log. */
async function isStagingCommitted(disk: Disk, directory: string): Promise<boolean> {
  const isMarkedFor = (backup: string): Promise<boolean> =>
    hasMark(disk, stagingIn(directory), 'commits-with', backup);
  return (await isMarkedFor(directory)) || isMarkedFor(join(directory, '..', '..'));
}

/** The directory whose subdirectory `logs` has the named logs of the backup. */
export async function namedLogsRoot(disk: Disk, directory: string): Promise<string> {
  const current = await currentBackup(disk, directory);
  return (await hasNamedLogs(disk, current)) ? current : directory;
}

/** Records what becomes of the old backup when the staged one is committed. */
export async function saveRetirement(
  disk: Disk,
  directory: string,
  retirement: Retirement,
): Promise<void> {
  if (retirement === 'remove') return;
  const content = retirement === 'keep' ? [] : [Buffer.from(retirement.history)];
  await replaceFile(disk, stagingIn(directory), keepName, content);
}

/** The staged backup must be complete and closed. The caller holds the lock on the directory. */
export async function commitReplacement(disk: Disk, directory: string): Promise<void> {
  await disk.rename(stagingIn(directory), join(directory, replacementName));
  await settleReplacement(disk, directory);
}

/** Keeps the staged backup without committing it. The caller holds the lock on the directory. */
export async function keepUncut(disk: Disk, directory: string): Promise<void> {
  await removeUncut(disk, directory);
  await disk.rename(stagingIn(directory), join(directory, uncutName));
  await disk.syncDirectory(directory);
}

/** The rename keeps a crash from leaving a part of the copy under its name. */
export async function removeUncut(disk: Disk, directory: string): Promise<void> {
  const removed = join(directory, `${uncutName}.unfinished`);
  await disk.removeTree(removed);
  if (!(await disk.list(directory)).includes(uncutName)) return;
  await disk.rename(join(directory, uncutName), removed);
  await disk.syncDirectory(directory);
  await disk.removeTree(removed);
}

/** Completes a committed replacement, and discards any other. The caller holds the lock on the directory. */
export async function settleReplacement(disk: Disk, directory: string): Promise<void> {
  if (await isStagingCommitted(disk, directory)) return commitReplacement(disk, directory);
  await disk.removeTree(stagingIn(directory));
  const current = await currentBackup(disk, directory);
  if (current !== directory) {
    // The commit must be durable before the old backup is touched.
    await disk.syncDirectory(directory);
    await removeUncut(disk, directory);
    await retire(disk, directory, current);
    if (await hasNamedLogs(disk, current)) {
      // Only a backup of one log can have created this since the old one was set aside.
      await disk.removeTree(join(directory, replicasDirectoryName));
      await moveNamedLogs(disk, current, directory);
    }
    if ((await historyIn(disk, current)) !== undefined) await copyCut(disk, current, directory);
    await moveLog(disk, current, directory);
  }
  await disk.removeTree(join(directory, replacementName));
}

async function retire(disk: Disk, directory: string, replacement: string): Promise<void> {
  const isKept = (await disk.list(replacement)).includes(keepName);
  if (isKept && (await hasSegments(disk, directory))) {
    const history = await historyIn(disk, replacement);
    const kept =
      history === undefined
        ? keptIn(directory, (await loadBase(disk, replacement))?.endOffset ?? 0)
        : join(directory, history);
    await disk.makeDirectory(kept);
    const replacesNamedLogs =
      (await hasNamedLogs(disk, replacement)) && (await hasNamedLogs(disk, directory));
    if (replacesNamedLogs && !(await hasNamedLogs(disk, kept)))
      await moveNamedLogs(disk, directory, kept);
    if (history !== undefined) await copyCut(disk, directory, kept);
    await copyFile(disk, directory, kept, 'backup');
    await moveLog(disk, directory, kept);
  }
  await removeLog(disk, directory);
}

/** The name for the old backup, if the replacement has another history. */
async function historyIn(disk: Disk, replacement: string): Promise<string | undefined> {
  if (!(await disk.list(replacement)).includes(keepName)) return undefined;
  const name = (await readWhole(disk, join(replacement, keepName))).toString();
  return historyPattern.test(name) ? name : undefined;
}

/** Afterward, `to` has the cut of `from`, or none. */
async function copyCut(disk: Disk, from: string, to: string): Promise<void> {
  if ((await disk.list(from)).includes(cutFileName)) await copyFile(disk, from, to, cutFileName);
  else if ((await disk.list(to)).includes(cutFileName)) {
    await disk.remove(join(to, cutFileName));
    await disk.syncDirectory(to);
  }
}

async function hasNamedLogs(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).includes(replicasDirectoryName);
}

async function moveNamedLogs(disk: Disk, from: string, to: string): Promise<void> {
  await disk.rename(join(from, replicasDirectoryName), join(to, replicasDirectoryName));
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}
