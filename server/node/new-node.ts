/** Refuses to create a node that would lose its data, or hide the loss of earlier data. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { disposableVariable } from '../../common/disposable-data.js';
import { isOnOverlay } from '../../common/file-system-space.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { withStore } from '../archive/stores/open-store.js';
import { systemDisk } from '../disk/system-disk.js';
import { hasIdentity } from '../identity/identity.js';
import {
  checkNoEarlierCluster,
  checkNoOtherCluster,
} from '../replica/archiving/earlier-clusters.js';
import type { Replica } from '../replica/replica.js';
import type { NodeSettings } from '../settings/options.js';
import { archiveOff } from '../settings/options.js';

/** The nearest directory that exists: the node creates what is missing below it. */
export function existingPart(path: string): string {
  return existsSync(path) ? path : existingPart(dirname(path));
}

/** Whether the data would be lost with its container. */
export async function lacksVolume({ directory, isTemporary }: NodeSettings): Promise<boolean> {
  if (isTemporary || process.env[disposableVariable] !== undefined) return false;
  return isOnOverlay(existingPart(resolve(directory)));
}

/** An empty directory counts as new, because an image creates the mount point of its volume. Throws CONFIG_INVALID. */
export async function checkVolume(settings: NodeSettings): Promise<void> {
  if (process.env['NODE_ENV'] !== 'production' || !(await lacksVolume(settings))) return;
  if (await hasIdentity(systemDisk, settings.directory)) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    `NODE_ENV is production, and the new data directory ${settings.directory} is not on a volume, so it would be lost ` +
      'with its container; mount a volume there, or set directory (--data, LOGLOG_DATA) to one; for disposable data, use a tmpfs such as /dev/shm',
  );
}

/** Throws CONFIG_INVALID if the archive holds a cluster of this name, and UNAVAILABLE if it cannot be read. */
export async function checkArchiveUnused(settings: NodeSettings): Promise<void> {
  const { archive } = settings;
  if (archive !== undefined && archive !== archiveOff)
    await withStore(archive, (store) => checkNoEarlierCluster(store, settings));
}

/**
 * For a node with existing data whose log has no archive yet. Throws CONFIG_INVALID if the archive holds another cluster
 * of this name, or may not be mounted. An outage never keeps such a node from starting, so the leader repeats the check
 * before its first upload.
 */
export async function checkAddedArchive(settings: NodeSettings, log: Replica): Promise<void> {
  const { archive } = settings;
  if (archive === undefined || archive === archiveOff) return;
  if (log.control.store.tip.archive !== null) return;
  await withStore(archive, (store) =>
    checkNoOtherCluster(store, settings, log.identity.clusterId),
  ).catch((error: unknown) => {
    if (asLogLogError(error).code !== 'UNAVAILABLE') throw error;
  });
}
