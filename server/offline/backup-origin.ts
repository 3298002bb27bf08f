/** Which node a backup was taken from, and when. */
import { isUrl } from '../../common/parse/archive-url.js';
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
  /** The time of the last batch. */
  readonly lastTimeMs: number | undefined;
}

/** The state at the end of the last finished run, unless the checkpoints are lost. */
export async function checkpointedState(
  disk: Disk,
  directory: string,
): Promise<LogState | undefined> {
  const checkpoint = await loadCheckpoint(disk, directory);
  return checkpoint && LogState.fromJson(checkpoint.value);
}

/** The members of the cluster that a backup or an archive with this state was taken from. Empty if they are unknown. */
export async function membersIn(
  disk: Disk,
  source: string,
  state: LogState | undefined,
): Promise<readonly string[]> {
  const recorded = state?.memberships.at(-1)?.members.map(({ id }) => id);
  return recorded ?? (isUrl(source) ? undefined : (await loadSites(disk, source))?.members) ?? [];
}

export async function backupOrigin(disk: Disk, backup: string): Promise<BackupOrigin> {
  const directory = await currentBackup(disk, backup);
  const manifest = await loadManifest(disk, directory);
  const state = await checkpointedState(disk, directory);
  const [only, other] = await membersIn(disk, backup, state);
  const site = (await loadSites(disk, backup))?.sites.at(-1);
  const nodeId = other === undefined ? only : site?.nodeId;
  return { clusterName: manifest?.clusterName, nodeId, lastTimeMs: state?.lastTimeMs };
}
