/** Selects lineages in an archive. Each cluster, restore and recovery adds one. */
import { LogLogError } from '../../proto/errors.js';
import type { ArchivedLineage } from '../archive/object-names.js';
import { ObjectNames } from '../archive/object-names.js';
import { lastHeader } from './archived-batches.js';
import type { ArchiveSource } from './archive-source.js';
import { ArchivedLog, BadObject } from './archived-log.js';

/** All lineages, or only the one given. Throws unless at least one of them is restorable. */
export async function findLineages(
  source: ArchiveSource,
  lineage: number | undefined,
  clusterId?: string,
): Promise<ArchivedLog[]> {
  const { url } = source.store;
  const all = await ArchivedLog.list(source);
  if (all.length === 0) {
    const reason = `${url} contains no archive; use the URL that the nodes had as --archive`;
    throw new LogLogError('INVALID_ARGUMENT', reason);
  }
  const wanted = all
    .filter(({ names }) => lineage === undefined || names.lineage === lineage)
    .filter(({ names }) => clusterId === undefined || names.clusterId === clusterId);
  if (wanted.length === 0) throw await choiceError(`${url} has no lineage ${lineage}`, all);
  if (wanted.some(({ hasManifest }) => hasManifest)) return wanted;
  throw new LogLogError(
    'DATA_CORRUPT',
    `${url}/${wanted[0]?.names.manifest} is missing: the first upload has not finished, or the ` +
      "object was deleted; if the cluster is running, check 'loglog status'",
  );
}

/** A lineage that is not restorable also requires a choice, because it may be the newest. */
export async function chooseLineage(
  source: ArchiveSource,
  lineage: number | undefined,
  clusterId?: string,
): Promise<ArchivedLog> {
  const logs = await findLineages(source, lineage, clusterId);
  const [only] = logs;
  if (only !== undefined && logs.length === 1) return only;
  throw await choiceError(`${source.store.url} contains ${logs.length} lineages`, logs);
}

/**
 * The end of the archive, if it has committed batches that the log of a node lacks. As in an election,
 * a later term outranks a longer log.
 */
export async function archiveEndIfAhead(
  source: ArchiveSource,
  node: ArchivedLineage & { readonly endOffset: number; readonly lastTerm: number },
): Promise<number | undefined> {
  const names = new ObjectNames(node);
  const log = new ArchivedLog(source, names, await source.store.list(names.prefix, source.signal));
  if (!log.hasManifest) return undefined;
  const isAhead = log.end > node.endOffset || ((await lastHeader(log))?.term ?? 0) > node.lastTerm;
  return isAhead ? log.end : undefined;
}

export async function choiceError(
  problem: string,
  logs: readonly ArchivedLog[],
): Promise<LogLogError> {
  const choices: string[] = [];
  for (const log of logs) choices.push(`${log.names.lineage} (${await describe(log)})`);
  return new LogLogError('CONFIG_INVALID', `${problem}; set --lineage to ${choices.join(' or ')}`);
}

async function describe(log: ArchivedLog): Promise<string> {
  try {
    const { clusterName } = await log.manifest();
    const last = await lastHeader(log);
    const time = last === undefined ? '' : `, last written ${new Date(last.timeMs).toISOString()}`;
    return `cluster ${clusterName}, ends at ${log.end}${time}`;
  } catch (error) {
    if (error instanceof BadObject) return 'not restorable';
    throw error;
  }
}
