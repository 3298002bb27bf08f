/** Runs the code of `loglog backup` in this process, on any disk. */
import assert from 'node:assert/strict';
import { runningSource } from '../../cli/commands/backup/running-source.js';
import type { Clock } from '../../common/clock.js';
import type { Client } from '../../index.js';
import type { ClusterSource, Disk } from '../../server/index.js';
import { runBackup, systemDisk } from '../../server/index.js';
import type { BackupUpdate } from '../../server/offline/backup-update.js';

/** Returns the update of the default log, and throws the first failure. */
export async function backUpSource(
  source: ClusterSource,
  directory: string,
  environment: { readonly disk: Disk; readonly clock: Clock },
): Promise<BackupUpdate> {
  const updates: BackupUpdate[] = [];
  const { failures } = await runBackup(environment, source, directory, 'all', {
    onCopied: async (_log, _directory, update) => void updates.push(update),
  });
  if (failures.size > 0) throw [...failures.values()][0];
  return updates[0] ?? assert.fail();
}

export async function backUp(
  client: Client,
  directory: string,
  timeoutMs = 10_000,
  disk: Disk = systemDisk,
  location = 'cluster',
): Promise<BackupUpdate> {
  const source = await runningSource(
    client,
    { host: 'test', type: 'cluster', location },
    timeoutMs,
  );
  return backUpSource(source, directory, { disk, clock: client.environment.clock });
}
