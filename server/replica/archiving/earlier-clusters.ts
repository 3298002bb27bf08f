/**
 * A cluster that has lost every disk would start empty, with a new cluster ID, and look healthy. Only its archive shows
 * that the name was used before.
 */
import { resolve } from 'node:path';
import { shellWord } from '../../../common/shell-commands.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { download, mapConcurrently, retryIfCorrupt } from '../../archive/bucket.js';
import { ObjectNames } from '../../archive/object-names.js';
import type { ObjectStore } from '../../archive/object-store.js';
import { decodeManifest } from '../../log/backup-manifest.js';
import type { LogSettings } from '../../settings/log-settings.js';

type NewNode = Pick<LogSettings, 'id' | 'clusterName' | 'directory'>;

const afresh =
  'to start with an empty log, set archive (--archive, LOGLOG_ARCHIVE) to a new prefix';

/**
 * Lists the whole archive. Throws CONFIG_INVALID if it holds a cluster of this name, or one whose name is unreadable,
 * or if its volume may not be mounted. Throws UNAVAILABLE if the store fails.
 */
export async function checkNoEarlierCluster(store: ObjectStore, node: NewNode): Promise<void> {
  const { lineages, damage } = await lineagesNamed(store, node);
  if (lineages.length > 0)
    throw new LogLogError(
      'CONFIG_INVALID',
      `the archive ${store.url} holds a cluster named ${node.clusterName}, but ${node.directory} is empty and no other node has the data; ` +
        `mount the volume if it is missing; ${afresh}; to recover the data, ${restoreAdvice(store.url, lineages, node)}`,
    );
  if (damage.length === 0) return;
  const message = `cannot tell whether the archive ${store.url} holds the data of cluster ${node.clusterName}: ${damage[0]}; ${afresh}`;
  throw new LogLogError('CONFIG_INVALID', message);
}

/**
 * For a cluster that was bootstrapped without its archive, as by a script without options. Throws CONFIG_INVALID if the
 * archive holds a cluster of this name, and nothing of `clusterId`, or may not be mounted. Throws UNAVAILABLE if
 * the store fails.
 */
export async function checkNoOtherCluster(
  store: ObjectStore,
  node: NewNode,
  clusterId: string,
  signal?: AbortSignal,
): Promise<void> {
  const { lineages, clusterIds } = await lineagesNamed(store, node, signal);
  if (lineages.length === 0 || clusterIds.includes(clusterId)) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    `the archive ${store.url} holds another cluster named ${node.clusterName}, whose data ${node.directory} lacks; ` +
      'to keep the data of this directory, set archive (--archive, LOGLOG_ARCHIVE) to a new prefix; to recover the archived data ' +
      `instead, stop all nodes, move their directories aside, ${restoreAdvice(store.url, lineages, node)}`,
  );
}

interface Findings {
  readonly lineages: readonly number[];
  /** The errors of unreadable manifests. */
  readonly damage: readonly string[];
  /** All clusters in the archive, whatever their names. */
  readonly clusterIds: readonly string[];
}

async function lineagesNamed(
  store: ObjectStore,
  { clusterName: wanted, directory }: NewNode,
  signal = new AbortController().signal,
): Promise<Findings> {
  await store.directories?.checkMounted(directory, signal);
  const restorable = (await store.list('', signal)).flatMap(({ name }) => {
    const owner = ObjectNames.of(name);
    return owner?.manifest === name ? [owner] : [];
  });
  const damage: string[] = [];
  const found = await mapConcurrently(restorable, async (names) => {
    try {
      const { clusterName } = await retryIfCorrupt(async () =>
        decodeManifest(await download({ store, names, signal }, names.manifest), names.manifest),
      );
      return clusterName === wanted ? [names.lineage] : [];
    } catch (error) {
      const { code, message } = asLogLogError(error);
      if (code === 'UNAVAILABLE') throw error;
      damage.push(message);
      return [];
    }
  });
  return { lineages: found.flat(), damage, clusterIds: restorable.map((each) => each.clusterId) };
}

function restoreAdvice(url: string, lineages: readonly number[], node: NewNode): string {
  const { id, clusterName, directory } = node;
  // Without --lineage, restore lists the candidates with the time of their last entry.
  const choice = lineages.length === 1 ? ` --lineage ${lineages.join()}` : '';
  const command = `loglog restore ${shellWord(url)}${choice} --data ${shellWord(resolve(directory))} --id ${id} --cluster-name ${clusterName}`;
  return `run this on one node only, and start all nodes: ${command}`;
}
