/** Which node a backup was taken from, and when. */
import type { Disk } from '../disk/disk.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadCheckpoint } from '../log/checkpoint.js';
import { LogState } from '../log/log-state.js';
import { currentBackup } from './backup-replacement.js';

/** A field is undefined if the backup does not tell. */
export interface BackupOrigin {
  readonly clusterName: string | undefined;
  /** Set if the cluster had one member. */
  readonly nodeId: string | undefined;
  /** The time of the last batch. */
  readonly lastTimeMs: number | undefined;
}

export async function backupOrigin(disk: Disk, backup: string): Promise<BackupOrigin> {
  const directory = await currentBackup(disk, backup);
  const manifest = await loadManifest(disk, directory);
  const checkpoint = await loadCheckpoint(disk, directory);
  const state = checkpoint && LogState.fromJson(checkpoint.value);
  const [only, other] = state?.memberships.at(-1)?.members ?? [];
  const nodeId = other === undefined ? only?.id : undefined;
  return { clusterName: manifest?.clusterName, nodeId, lastTimeMs: state?.lastTimeMs };
}
