/** Decides whether a run may write to a backup directory, and keeps other runs out of it. */
import { LogLogError } from '../../proto/errors.js';
import type { DirectoryLock, Disk } from '../disk/disk.js';
import { checkEmpty } from '../identity/directory.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import type { BackupManifest } from '../log/backup-manifest.js';
import { loadManifest, saveManifest } from '../log/backup-manifest.js';
import { settleReplacement } from './backup-replacement.js';

/** Locks an empty directory, or one with a backup of this log. Throws DIRECTORY_IN_USE, DIRECTORY_NOT_EMPTY and WRONG_CLUSTER. */
export async function lockBackup(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<DirectoryLock> {
  await disk.makeDirectory(directory);
  const lock = await disk.lock(directory);
  try {
    const known = await loadManifest(disk, directory);
    if (known === undefined) {
      await checkEmpty(disk, directory, new Set(['lock', replicasDirectoryName]));
    } else if (known.clusterId !== clusterId) {
      throw new LogLogError(
        'WRONG_CLUSTER',
        `${directory} has a backup of another cluster, ${known.clusterName}, or of a deleted log; use an empty directory`,
      );
    }
    return lock;
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Writes the manifest of a new backup, and settles an interrupted replacement. The caller holds the lock. */
export async function prepareBackup(
  disk: Disk,
  directory: string,
  source: BackupManifest,
): Promise<void> {
  if ((await loadManifest(disk, directory)) === undefined)
    await saveManifest(disk, directory, source);
  await settleReplacement(disk, directory);
}
