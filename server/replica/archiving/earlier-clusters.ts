/**
 * A cluster that has lost every disk starts empty, with a new cluster ID, and looks healthy. Only its archive shows that
 * the name was used before.
 */
import { asLogLogError } from '../../../proto/errors.js';
import type { Bucket } from '../../archive/bucket.js';
import { download, mapConcurrently, retryIfCorrupt } from '../../archive/bucket.js';
import { ObjectNames } from '../../archive/object-names.js';
import { decodeManifest } from '../../log/backup-manifest.js';
import type { LeaderContext } from './archive-context.js';

/** Lists the whole archive, so call it only when archiving starts. A failed check does not prevent that. */
export async function warnOfEarlierClusters(context: LeaderContext, bucket: Bucket): Promise<void> {
  const { logger } = context.settings;
  const { clusterName, nodeId } = context.identity;
  const { url } = bucket.store;
  const skip = (error: unknown): [] => {
    const reason = asLogLogError(error).message;
    logger.info({ url, reason }, 'cannot check the archive for earlier clusters');
    return [];
  };
  const others = await lineagesOfOtherClusters(bucket).catch(skip);
  const matches = await mapConcurrently(others, ({ manifest, lineage }) =>
    clusterNameIn(bucket, manifest).then((name) => (name === clusterName ? [lineage] : []), skip),
  );
  const lineages = matches.flat();
  if (lineages.length === 0) return;
  // Without --lineage, restore lists the candidates with the time of their last entry.
  const choice = lineages.length === 1 ? ` --lineage ${lineages.join()}` : '';
  const command = `loglog restore ${url} --all${choice} --data DIRECTORY --id ${nodeId} --cluster-name ${clusterName}`;
  logger.warn(
    { command, runbook: 'docs/operations/backup-and-recovery.md#restore-the-cluster' },
    'this cluster lacks the data of an earlier one with the same name in its archive; if a disk was lost, stop all nodes, move their data aside and restore the archive',
  );
}

/** Only restorable lineages count. Empty if this cluster has used the location before, as a restored one has. */
async function lineagesOfOtherClusters({ store, names, signal }: Bucket): Promise<ObjectNames[]> {
  const restorable = (await store.list('', signal)).flatMap(({ name }) => {
    const owner = ObjectNames.of(name);
    return owner?.manifest === name ? [owner] : [];
  });
  return restorable.some(({ clusterId }) => clusterId === names.clusterId) ? [] : restorable;
}

function clusterNameIn(bucket: Bucket, manifest: string): Promise<string> {
  return retryIfCorrupt(
    async () => decodeManifest(await download(bucket, manifest), manifest).clusterName,
  );
}
