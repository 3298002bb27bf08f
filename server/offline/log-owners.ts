/** Clusters can share an archive, and keep their named logs side by side in it. */
import { LogLogError } from '../../proto/errors.js';
import { latestState } from './archive-restore.js';
import { findLineages } from './archived-lineages.js';
import type { ArchiveSource, SourceEnvironment } from './archive-source.js';
import { withArchive } from './archive-source.js';
import type { ArchivedLog } from './archived-log.js';
import type { StoredLog } from './named-logs.js';

interface Restorable {
  readonly log: ArchivedLog;
  readonly clusterName: string;
}

/**
 * For a named log that the catalogue of `lineage` lacks. Describes the cluster that the log belongs to, unless that is the
 * cluster of the lineage. The log records only the cluster's name, so among clusters of one name, their catalogues decide.
 * Throws WRONG_CLUSTER if none lists it.
 */
export function otherOwnerOf(
  environment: SourceEnvironment,
  url: string,
  lineage: number,
  { name, location }: StoredLog,
): Promise<string | undefined> {
  return withArchive(environment, url, async (archive) => {
    const clusters = await findLineages(archive, undefined);
    const own = clusters.find(({ names }) => names.lineage === lineage);
    const ownName = (await own?.manifest())?.clusterName;
    const stored = await withArchive(environment, location, restorableIn);
    const candidates = stored.filter(({ clusterName }) => clusterName === ownName);
    if (candidates.length === 0) return `cluster ${stored[0]?.clusterName}`;

    const others = clusters.filter(({ names }) => names.clusterId !== own?.names.clusterId);
    const namesakes = (await named(others)).filter(({ clusterName }) => clusterName === ownName);
    if (namesakes.length === 0) return undefined;
    const listed = new Set<string | undefined>();
    for (const { log } of namesakes)
      for (const { identity } of (await latestState(log)).catalogue)
        listed.add(identity?.clusterId);
    if (candidates.every(({ log }) => listed.has(log.names.clusterId)))
      return `another cluster named ${ownName}`;
    throw new LogLogError(
      'WRONG_CLUSTER',
      `${url} holds several clusters named ${ownName}, and none of their catalogues lists log ${name}; ` +
        `if it belongs to this one, restore it with --log ${name}`,
    );
  });
}

async function restorableIn(archive: ArchiveSource): Promise<Restorable[]> {
  return named(await findLineages(archive, undefined));
}

function named(logs: readonly ArchivedLog[]): Promise<Restorable[]> {
  return Promise.all(
    logs
      .filter(({ hasManifest }) => hasManifest)
      .map(async (log) => ({ log, clusterName: (await log.manifest()).clusterName })),
  );
}
