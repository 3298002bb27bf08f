/** Identity files that a node must not start on: that of format 1, and those of an unfinished migration or restore. */
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import type { SlotFormat } from '../disk/slot-file.js';
import { readSlots } from '../disk/slot-file.js';

export const format1Identity: SlotFormat = { fileName: 'identity', magic: 'LLid', version: 1 };

/** Written first by a migration, and replaced atomically by the real identity as its last step. */
export const placeholderIdentity: SlotFormat = { ...format1Identity, version: 0 };

/** Marks the identity of a directory whose restore is unfinished. */
export const restoringIdentity: SlotFormat = { ...format1Identity, version: 0xffff };

/** Whether the directory has a readable identity file of this version. */
export async function hasIdentityOf(
  disk: Disk,
  directory: string,
  format: SlotFormat,
): Promise<boolean> {
  try {
    await readSlots(disk, directory, format);
    return true;
  } catch (error) {
    if (error instanceof LogLogError) return false;
    throw error;
  }
}

/** Throws FORMAT_UNKNOWN if the directory needs `loglog migrate` or `loglog restore`. */
export async function checkMigrated(disk: Disk, directory: string): Promise<void> {
  if (await hasIdentityOf(disk, directory, format1Identity)) {
    throw new LogLogError(
      'FORMAT_UNKNOWN',
      `data directory ${directory} uses format 1; convert it with 'loglog migrate ${directory} --data NEW'`,
    );
  }
  if (await hasIdentityOf(disk, directory, restoringIdentity)) {
    throw new LogLogError(
      'FORMAT_UNKNOWN',
      `the restore into ${directory} did not finish; run 'loglog restore' again, or empty the directory`,
    );
  }
  if (await hasIdentityOf(disk, directory, placeholderIdentity)) {
    throw new LogLogError(
      'FORMAT_UNKNOWN',
      `the migration into ${directory} did not finish; run 'loglog migrate' again, or empty the directory`,
    );
  }
}
