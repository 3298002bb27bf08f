/** Chooses the archived lineage of a named log that belongs to a restored catalogue. */
import { LogLogError } from '../../proto/errors.js';
import type { Catalogue, LogIdentity } from '../log/catalogue.js';
import type { ArchiveSource } from './archive-source.js';
import { choiceError } from './archived-lineages.js';
import { ArchivedLog } from './archived-log.js';

/**
 * Returns the lineage in the catalogue, if the archive has it. Otherwise it returns the first one that later replaced
 * it, which began with a copy of its history. Any other lineage may lack entries or have abandoned ones, so only the
 * operator can choose it. `laterCatalogue` is the last one of the restored lineage of the default log.
 */
export async function lineageToRestore(
  source: ArchiveSource,
  name: string,
  { clusterId, lineage }: LogIdentity,
  laterCatalogue: () => Promise<Catalogue>,
): Promise<number> {
  const logs = await ArchivedLog.list(source);
  const isRestorable = (wanted: number): boolean =>
    logs.some(
      ({ names, hasManifest }) =>
        hasManifest && names.clusterId === clusterId && names.lineage === wanted,
    );
  if (isRestorable(lineage)) return lineage;
  // Records are in the order of their last change, and a replaced one no longer changes.
  const lineages = (await laterCatalogue()).flatMap(({ identity }) =>
    identity?.clusterId === clusterId ? [identity.lineage] : [],
  );
  const successor = lineages.slice(lineages.indexOf(lineage) + 1).find(isRestorable);
  if (successor !== undefined) return successor;
  const problem = `the catalogue lists lineage ${lineage} of log ${name}, which is missing from ${source.store.url}`;
  if (!logs.some(({ hasManifest }) => hasManifest))
    throw new LogLogError('DATA_CORRUPT', `${problem}; use another copy`);
  const { message } = await choiceError(
    `${problem}; to restore another one, use --log ${name}`,
    logs,
  );
  throw new LogLogError('DATA_CORRUPT', message);
}
