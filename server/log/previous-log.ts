/**
 * The directory `previous`: the log that a node had before a peer's base replaced it. The new log cannot rebuild any
 * state machine until it reaches their snapshots. If the other nodes are lost before that, `recover` returns to this one.
 *
 * | `previous/` has     | meaning                                                                         |
 * | ------------------- | ------------------------------------------------------------------------------- |
 * | no segments         | a pending installation moves them here; without one, the directory is a leftover |
 * | segments in `log/`  | it is a complete log                                                            |
 */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { copyStateFiles, hasSegments, moveLog, moveSegments, removeLog } from './log-directory.js';
import { segmentsIn } from './segment.js';

const previousName = 'previous';

/** A partly deleted log must not pass for a complete one. */
const removedName = 'previous.removed';

export function previousIn(directory: string): string {
  return join(directory, previousName);
}

/** The previous log, and what remains of it during its removal. */
export function previousLogsIn(directory: string): string[] {
  return [previousIn(directory), join(directory, removedName)];
}

/** Where `recover` leaves the log that it gives up. It may have entries that the previous one lacks. */
export function abandonedIn(directory: string): string {
  return join(directory, 'abandoned');
}

/** Whether the directory exists, with or without segments. */
export async function keepsPrevious(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).includes(previousName);
}

/** Finishes an interrupted removal, and returns whether there is a previous log. Call it after `finishInstall`. */
export async function settlePrevious(disk: Disk, directory: string): Promise<boolean> {
  const names = await disk.list(directory);
  if (names.includes(removedName)) await disk.removeTree(join(directory, removedName));
  if (!names.includes(previousName)) return false;
  if (await hasSegments(disk, previousIn(directory))) return true;
  await removePrevious(disk, directory);
  return false;
}

/** Makes the next installation keep the log, which must be closed. */
export async function preparePrevious(disk: Disk, directory: string): Promise<void> {
  await disk.makeDirectory(previousIn(directory));
  await copyStateFiles(disk, directory, previousIn(directory));
  await disk.syncDirectory(directory);
}

/** The first step of an installation. It does nothing unless `preparePrevious` has run, and may be repeated. */
export async function setLogAside(disk: Disk, directory: string): Promise<void> {
  if (!(await keepsPrevious(disk, directory))) return;
  if (!(await hasSegments(disk, previousIn(directory))))
    await moveSegments(disk, directory, previousIn(directory));
  await disk.makeDirectory(segmentsIn(directory));
}

export async function removePrevious(disk: Disk, directory: string): Promise<void> {
  if (!(await keepsPrevious(disk, directory))) return;
  await disk.rename(previousIn(directory), join(directory, removedName));
  await disk.syncDirectory(directory);
  await disk.removeTree(join(directory, removedName));
}

/**
 * Makes the previous log the current one again; it may be repeated after a crash. That takes back what the node has
 * acknowledged since, so the node must have left its lineage.
 */
export async function reinstatePrevious(disk: Disk, directory: string): Promise<void> {
  if (await hasSegments(disk, directory)) {
    await disk.removeTree(abandonedIn(directory));
    await disk.makeDirectory(abandonedIn(directory));
    await moveLog(disk, directory, abandonedIn(directory));
  }
  await removeLog(disk, directory);
  await disk.syncDirectory(directory);
  await moveLog(disk, previousIn(directory), directory);
  await removePrevious(disk, directory);
}
