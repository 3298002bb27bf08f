/** Which node a backup was taken from. */
import type { Disk } from '../disk/disk.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadCheckpoint } from '../log/checkpoint.js';
import { LogState } from '../log/log-state.js';
import { currentBackup } from './backup-replacement.js';
import { loadSites } from './backup-sites.js';

/** A field is undefined if the backup does not tell. */
export interface BackupOrigin {
  readonly clusterName: string | undefined;
  /** The only member, or the one in whose data directory the last run has found the cluster. */
  readonly nodeId: string | undefined;
}

/** The state at the end of the last finished run, unless the checkpoints are lost. */
export async function checkpointedState(
  disk: Disk,
  directory: string,
): Promise<LogState | undefined> {
  const checkpoint = await loadCheckpoint(disk, directory);
  return checkpoint && LogState.fromJson(checkpoint.value);
}

export async function backupOrigin(disk: Disk, backup: string): Promise<BackupOrigin> {
  const directory = await currentBackup(disk, backup);
  const manifest = await loadManifest(disk, directory);
  const state = await checkpointedState(disk, directory);
  const { members = [], sites = [] } = (await loadSites(disk, backup)) ?? {};
  const [only, other] = state?.memberships.at(-1)?.members.map(({ id }) => id) ?? members;
  const nodeId = other === undefined ? only : sites.at(-1)?.nodeId;
  return { clusterName: manifest?.clusterName, nodeId };
}
