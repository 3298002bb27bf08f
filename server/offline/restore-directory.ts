/**
 * The target of a restore. It has a placeholder identity until the last step replaces it atomically, so
 * no node starts on a partial log, and a repeated restore never removes the files of a real node.
 */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { asFields } from '../disk/json-file.js';
import { createSlots, readSlots } from '../disk/slot-file.js';
import { checkEmpty } from '../identity/directory.js';
import { hasIdentityOf, restoringIdentity } from '../identity/migration-state.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { segmentsIn } from '../log/segment.js';
import { whileLocked } from './named-logs.js';

const restoredFile =
  /^(base-(\d{16}-[ab]|install)|checkpoint-\d{16}|durable-end|hard-state|truncation)$/;

/**
 * Runs `restore` in a locked directory that is empty or holds an unfinished restore, which is discarded. With `keep`, the
 * directory may have replicas of named logs. With `own`, it must have none, so the next attempt can discard those too.
 */
export async function inRestoreDirectory<T>(
  disk: Disk,
  directory: string,
  namedLogs: 'keep' | 'own',
  restore: () => Promise<T>,
): Promise<T> {
  await disk.makeDirectory(directory);
  return whileLocked(disk, directory, async () => {
    if (await hasIdentityOf(disk, directory, restoringIdentity)) await discard(disk, directory);
    else await checkEmpty(disk, directory, new Set(['lock', replicasDirectoryName]));
    const ownsLogs = namedLogs === 'own';
    if (ownsLogs && (await disk.list(directory)).includes(replicasDirectoryName)) {
      const message = `${directory} contains logs/; to keep those logs and restore only the default log, add --log _default; to restore every log, use an empty directory`;
      throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
    }
    await createSlots(disk, directory, restoringIdentity, { ownsLogs });
    return restore();
  });
}

async function discard(disk: Disk, directory: string): Promise<void> {
  const files = (await disk.list(directory)).filter((name) => restoredFile.test(name));
  await checkEmpty(
    disk,
    directory,
    new Set([...files, 'identity', 'lock', 'log', replicasDirectoryName]),
  );
  const { ownsLogs } = asFields(
    await readSlots(disk, directory, restoringIdentity),
    'the identity',
  );
  if (ownsLogs === true) await disk.removeTree(join(directory, replicasDirectoryName));
  await disk.removeTree(segmentsIn(directory));
  for (const name of files) await disk.remove(join(directory, name));
  await disk.syncDirectory(directory);
}
