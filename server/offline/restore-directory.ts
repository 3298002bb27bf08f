/**
 * The target of a restore. It has a placeholder identity until the last step replaces it atomically, so
 * no node starts on a partial log, and a repeated restore never removes the files of a real node.
 */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { createSlots } from '../disk/slot-file.js';
import { checkEmpty } from '../identity/directory.js';
import { hasIdentityOf, restoringIdentity } from '../identity/migration-state.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import type { LogState } from '../log/log-state.js';
import { segmentsIn } from '../log/segment.js';

export interface RestoreTarget<Result = unknown> {
  readonly id: string;
  readonly clusterName: string;
  /** Enables the formats of this release; see `RestoredLineage`. */
  readonly completesUpgrade?: boolean;
  /** Restores named logs. It runs under the lock, before a node can start on the directory. */
  readonly beforeCompletion?: (state: LogState, result: Result) => Promise<void>;
}

const restoredFile = /^(base-(\d{16}-[ab]|install)|checkpoint-\d{16}|hard-state|truncation)$/;

/**
 * Runs `restore` in a locked directory that is empty or holds an unfinished restore, which is discarded.
 * Replicas of named logs are kept.
 */
export async function inRestoreDirectory<T>(
  disk: Disk,
  directory: string,
  restore: () => Promise<T>,
): Promise<T> {
  await disk.makeDirectory(directory);
  const lock = await disk.lock(directory);
  try {
    if (await hasIdentityOf(disk, directory, restoringIdentity)) {
      await discard(disk, directory);
    } else {
      await checkEmpty(disk, directory, new Set(['lock', replicasDirectoryName]));
      await createSlots(disk, directory, restoringIdentity, {});
    }
    return await restore();
  } finally {
    await lock.release();
  }
}

async function discard(disk: Disk, directory: string): Promise<void> {
  const files = (await disk.list(directory)).filter((name) => restoredFile.test(name));
  await checkEmpty(
    disk,
    directory,
    new Set([...files, 'identity', 'lock', 'log', replicasDirectoryName]),
  );
  const segments = segmentsIn(directory);
  await disk.makeDirectory(segments);
  for (const name of await disk.list(segments)) await disk.remove(join(segments, name));
  await disk.syncDirectory(segments);
  for (const name of files) await disk.remove(join(directory, name));
  await disk.syncDirectory(directory);
}
