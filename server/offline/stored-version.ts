/** Tells from the files of a stopped node whether its next start would upgrade them. */
import { asLogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { firstVersionOf, loadIdentity } from '../identity/identity.js';
import { peerVersions } from '../raft/types.js';
import { advanceToEnd, checkpointedLog } from './stopped-source.js';

/** Writes nothing, and needs no lock, because a version only rises. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function needsUpgrade(disk: Disk, directory: string): Promise<boolean> {
  const identity = await loadIdentity(disk, directory);
  if (identity === undefined || firstVersionOf(identity) >= peerVersions.min) return false;
  const log = await checkpointedLog(disk, directory, identity);
  const isCurrent = (): boolean => (log.state.memberships.at(-1)?.version ?? 0) >= peerVersions.min;
  if (isCurrent()) return false;
  await advanceToEnd(disk, log).catch((error: unknown) => {
    // The node reports damage that follows the upgrade.
    if (!isCurrent() || asLogLogError(error).code !== 'DATA_CORRUPT') throw error;
  });
  return !isCurrent();
}
