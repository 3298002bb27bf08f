/** The empty file `run-unfinished`, which a backup has from the start of a run until a run has copied all of its logs. */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';

const fileName = 'run-unfinished';

export async function hasUnfinishedRun(disk: Disk, backup: string): Promise<boolean> {
  return (await disk.list(backup)).includes(fileName);
}

/** The caller holds the lock on the directory. */
export async function beginRun(disk: Disk, backup: string): Promise<void> {
  if (await hasUnfinishedRun(disk, backup)) return;
  await (await disk.open(join(backup, fileName), 'create')).close();
  await disk.syncDirectory(backup);
}

export async function finishRun(disk: Disk, backup: string): Promise<void> {
  if (!(await hasUnfinishedRun(disk, backup))) return;
  await disk.remove(join(backup, fileName));
  await disk.syncDirectory(backup);
}
