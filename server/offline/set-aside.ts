/** Moves data that a node must no longer use to a name in its data directory that nodes and listings ignore. */
import { basename, dirname, join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { isIgnoredFile, setAsidePrefix } from '../identity/directory.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { whileLocked } from './named-logs.js';

const unfinishedName = `${setAsidePrefix}.unfinished`;

/** The files of which a data directory has at least one, whatever else is damaged. */
const telltales = ['identity', 'hard-state'];

/** The caller holds the lock on the data directory. */
export async function setReplicaAside(disk: Disk, replica: string): Promise<void> {
  await disk.rename(replica, join(dirname(replica), `_previous-${basename(replica)}`));
  await disk.syncDirectory(dirname(replica));
}

/**
 * Sets everything aside but the replicas of named logs, so that the node can join a new lineage of its cluster. Returns where the
 * files are now, or undefined if there were none. An interrupted call can be repeated. Throws DIRECTORY_IN_USE and CONFIG_INVALID.
 */
export function resetNode(disk: Disk, data: string): Promise<string | undefined> {
  return whileLocked(disk, data, async () => {
    const unfinished = join(data, unfinishedName);
    const earlier = await disk.list(data);
    const names = earlier.filter(
      (name) => name !== replicasDirectoryName && name !== 'lock' && !isIgnoredFile(name),
    );
    if (!earlier.includes(unfinishedName)) {
      if (names.length === 0) return undefined;
      if (!names.some((name) => telltales.includes(name)))
        throw new LogLogError(
          'CONFIG_INVALID',
          `${data} is not the data directory of a node; check --data`,
        );
    }
    await disk.makeDirectory(unfinished);
    // Without its identity, the node does not start on what remains.
    for (const name of names.toSorted(
      (a, b) => Number(b === 'identity') - Number(a === 'identity'),
    )) {
      await disk.rename(join(data, name), join(unfinished, name));
      await disk.syncDirectory(unfinished);
      await disk.syncDirectory(data);
    }
    let number = 1;
    while (earlier.includes(`${setAsidePrefix}-${number}`)) number += 1;
    const target = join(data, `${setAsidePrefix}-${number}`);
    await disk.rename(unfinished, target);
    await disk.syncDirectory(data);
    return target;
  });
}
