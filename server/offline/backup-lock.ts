/** Decides whether a run may write to a backup directory, and keeps other runs out of it. */
import { LogLogError } from '../../proto/errors.js';
import type { DirectoryLock, Disk } from '../disk/disk.js';
import { checkEmpty } from '../identity/directory.js';
import { hasIdentity } from '../identity/identity.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import type { BackupManifest } from '../log/backup-manifest.js';
import { loadManifest, saveManifest } from '../log/backup-manifest.js';
import { withDamageAdvice } from './backup-check.js';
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
    if (!(await checkCluster(disk, directory, clusterId)))
      await checkEmpty(disk, directory, new Set(['lock', replicasDirectoryName]));
    return lock;
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Returns whether the directory has a backup. Throws if it has that of another cluster, or the data of a node. */
export async function checkCluster(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<boolean> {
  const known = await loadManifest(disk, directory).catch((error: unknown) => {
    throw withDamageAdvice(error, directory);
  });
  if (known === undefined && (await hasIdentity(disk, directory)))
    throw new LogLogError(
      'DIRECTORY_NOT_EMPTY',
      `${directory} is the data directory of a node; use an empty directory`,
    );
  if (known === undefined || known.clusterId === clusterId) return known !== undefined;
  throw new LogLogError(
    'WRONG_CLUSTER',
    `${directory} has a backup of another cluster, ${known.clusterName}, or of a deleted log; use an empty directory`,
  );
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
