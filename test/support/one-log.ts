/** Restores or recovers one log, for tests that have no other. */
import type { ObjectStore } from '../../server/archive/object-store.js';
import type { RestoreOptions } from '../../server/offline/archive-restore.js';
import { copyFromArchive } from '../../server/offline/archive-restore.js';
import type { ArchiveSource } from '../../server/offline/archive-source.js';
import type { RestoredCopy } from '../../server/offline/backup.js';
import { copyFromBackup } from '../../server/offline/backup.js';
import type { LineageEnvironment } from '../../server/offline/lineage.js';
import { beginLineage } from '../../server/offline/lineage.js';
import type { NodeNames } from '../../server/offline/named-logs.js';
import { recoverCluster } from '../../server/offline/recover-logs.js';
import { inRestoreDirectory } from '../../server/offline/restore-directory.js';

function restoreWith<Result>(
  environment: LineageEnvironment,
  directory: string,
  { id: nodeId, clusterName }: NodeNames,
  copy: () => Promise<RestoredCopy<Result>>,
): Promise<Result> {
  return inRestoreDirectory(environment.disk, directory, 'keep', async () => {
    const { manifest, archive, result } = await copy();
    const cluster = { ...manifest, nodeId, clusterName };
    await beginLineage(environment, directory, { cluster, ...(archive && { archive }) });
    return result;
  });
}

export function restoreArchive(
  environment: LineageEnvironment & Pick<ArchiveSource, 'onRetry'>,
  store: ObjectStore,
  directory: string,
  options: NodeNames & RestoreOptions,
) {
  return restoreWith(environment, directory, options, () =>
    copyFromArchive(environment, store, directory, options),
  );
}

export async function restoreBackup(
  environment: LineageEnvironment,
  backup: string,
  directory: string,
  names: NodeNames,
): Promise<number> {
  const copy = () => copyFromBackup(environment, backup, directory);
  return (await restoreWith(environment, directory, names, copy)).endOffset;
}

export async function recoverNode(
  environment: LineageEnvironment,
  data: string,
  id: string,
  clusterName: string,
  options: { readonly acceptPartial?: boolean } = {},
) {
  const request = { data, id, clusterName, namedLogs: 'none', ...options } as const;
  return (await recoverCluster(environment, request)).defaultLog;
}
