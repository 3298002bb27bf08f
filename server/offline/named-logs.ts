/** The named logs in a stopped node's data directory, in a backup and in an archive. */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import { isLogName } from '../../proto/logs.js';
import type { Disk } from '../disk/disk.js';
import { checkEmpty } from '../identity/directory.js';
import { loadIdentity } from '../identity/identity.js';
import {
  listLogsDirectory,
  newReplicaDirectory,
  replicasDirectoryName,
  replicasIn,
  saveLabel,
} from '../identity/replica-label.js';
import type { Catalogue } from '../log/catalogue.js';
import { findRecord, isLive } from '../log/catalogue.js';
import type { ArchiveSource } from './archive-source.js';
import { listObjects } from './archive-source.js';
import type { LineageEnvironment } from './lineage.js';
import { beginLineage } from './lineage.js';
import type { Recovered, RecoverOptions, StorePosition } from './surviving-log.js';
import { checkOwner, leaveLineage, logToRecover, ownIdentity } from './surviving-log.js';

/** Neither a key nor a log name, so nodes and listings ignore it. */
const unfinishedName = '_restoring';

export interface StoredLog {
  readonly name: string;
  /** A directory or an archive URL. */
  readonly location: string;
  /** Only a replica has a key. */
  readonly key?: string;
  /** False for a replica that waits to be adopted. */
  readonly isRegistered?: boolean;
}

export interface NodeNames {
  readonly id: string;
  readonly clusterName: string;
}

export interface ReplicaRecoverOptions extends NodeNames, Pick<RecoverOptions, 'acceptPartial'> {
  /** Finds the node's own store of the log with this id. */
  readonly findStore?: (logId: string) => Promise<StorePosition | undefined>;
}

/** Backups and archives keep a named log below the location of the default log. */
export function logLocation(source: string, name: string): string {
  return `${source.replace(/\/+$/, '')}/${replicasDirectoryName}/${name}`;
}

/** Without those of deleted and replaced logs. */
export async function storedReplicas(disk: Disk, data: string): Promise<StoredLog[]> {
  const replicas = (await replicasIn(disk, data)).flatMap(({ key, directory, label }) => {
    if (label === undefined || (label.record !== undefined && !isLive(label.record))) return [];
    return [
      { name: label.name, location: directory, key, isRegistered: label.record !== undefined },
    ];
  });
  return replicas.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Also finds a backup or replica whose manifest or label is damaged, under the name of its directory. */
export async function logsInDirectory(disk: Disk, directory: string): Promise<StoredLog[]> {
  const labelled = (await replicasIn(disk, directory)).flatMap(({ key, label }) =>
    label ? [key] : [],
  );
  const others = (await listLogsDirectory(disk, directory))
    .filter((name) => isLogName(name) && !labelled.includes(name))
    .map((name) => ({ name, location: logLocation(directory, name) }));
  return [...(await storedReplicas(disk, directory)), ...others];
}

export async function logsInArchive(source: ArchiveSource): Promise<StoredLog[]> {
  const objects = await listObjects(source, `${replicasDirectoryName}/`);
  const names = new Set(objects.map(({ name }) => name.split('/')[1] ?? ''));
  return [...names]
    .filter(isLogName)
    .map((name) => ({ name, location: logLocation(source.store.url, name) }));
}

/** `wanted` is a name or a key. Throws UNKNOWN_LOG, and CONFIG_INVALID if it is ambiguous. */
export function selectLog(logs: readonly StoredLog[], wanted: string, source: string): StoredLog {
  const found = logs.filter(({ name, key }) => name === wanted || key === wanted);
  const [only] = found;
  if (only === undefined) {
    const others = logs.map(({ name }) => name).join(', ') || 'only the default log';
    throw new LogLogError('UNKNOWN_LOG', `${source} has no log ${wanted}; it has ${others}`);
  }
  if (found.length === 1) return only;
  const keys = found.map(
    ({ key, isRegistered }) => `${key}${isRegistered ? '' : ' (unregistered)'}`,
  );
  throw new LogLogError(
    'CONFIG_INVALID',
    `${source} has several copies of log ${wanted}; set --log to ${keys.join(' or ')}`,
  );
}

/** A running node locks only the top of its data directory. Throws DIRECTORY_IN_USE. */
export async function whileLocked<T>(disk: Disk, data: string, work: () => Promise<T>): Promise<T> {
  const lock = await disk.lock(data);
  try {
    return await work();
  } finally {
    await lock.release();
  }
}

/** The node could not open replicas of another node or cluster name. Throws WRONG_NODE or WRONG_CLUSTER. */
export async function checkReplicaOwners(
  disk: Disk,
  data: string,
  { id, clusterName }: NodeNames,
): Promise<void> {
  for (const { location } of await storedReplicas(disk, data)) {
    const identity = await loadIdentity(disk, location).catch((error: unknown) => {
      // A corrupt replica may be the reason for the restore.
      if (error instanceof LogLogError && error.code === 'DATA_CORRUPT') return undefined;
      throw error;
    });
    if (identity !== undefined) checkOwner(location, identity, id, clusterName);
  }
}

/** Throws unless the directory is that of this node, or of none yet, and has no restored copy of the log. */
export async function checkReplicaTarget(
  disk: Disk,
  data: string,
  name: string,
  node: NodeNames,
): Promise<void> {
  const identity = await loadIdentity(disk, data);
  if (identity === undefined)
    await checkEmpty(disk, data, new Set(['lock', replicasDirectoryName]));
  else checkOwner(data, identity, node.id, node.clusterName);
  const waiting = (await storedReplicas(disk, data)).find(
    (each) => each.name === name && !each.isRegistered,
  );
  if (waiting === undefined) return;
  const reason = `${waiting.location} has an unregistered copy of log ${name}; adopt it, or remove that directory`;
  throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
}

/** Adds what `restore` writes as an unregistered replica, atomically. The caller holds the lock on `data`. */
export async function restoreReplica<Result>(
  environment: LineageEnvironment,
  data: string,
  name: string,
  restore: (directory: string) => Promise<Result>,
): Promise<Result & { readonly key: string }> {
  const { disk } = environment;
  const unfinished = logLocation(data, unfinishedName);
  if ((await disk.list(unfinished)).length > 0) await disk.removeTree(unfinished);
  await disk.makeDirectory(unfinished);
  const result = await restore(unfinished);
  const { key } = await unregister(environment, data, { name, location: unfinished });
  return { ...result, key };
}

/** Makes this node the only member of a log. The result is an unregistered replica. The caller holds the lock on `data`. */
export async function recoverReplica(
  environment: LineageEnvironment,
  data: string,
  replica: StoredLog,
  { id, clusterName, findStore, ...options }: ReplicaRecoverOptions,
): Promise<Recovered & { readonly key: string }> {
  // A replica that cannot be recovered must keep its key, so that its peers can still repair it.
  const identity = await ownIdentity(environment.disk, replica.location, id, clusterName);
  const store = await findStore?.(identity.clusterId);
  const survivor = await logToRecover(environment, replica.location, identity, {
    ...options,
    store,
  });
  const { key, directory } = await unregister(environment, data, replica);
  const { recovered, lineage } = await leaveLineage(environment, directory, identity, survivor);
  await beginLineage(environment, directory, lineage);
  return { ...recovered, key };
}

/**
 * Adoption retires the replicas that the catalogue lists. One that was copied from the lost cluster would instead
 * compete with the seeded replica for the name. Its files are kept.
 */
export async function retireForeignReplicas(
  disk: Disk,
  { data, catalogue }: { readonly data: string; readonly catalogue: Catalogue },
  name: string,
): Promise<void> {
  for (const { key, directory, label } of await replicasIn(disk, data)) {
    const record = label?.record;
    if (record?.name !== name || !isLive(record) || findRecord(catalogue, key) !== undefined)
      continue;
    await saveLabel(disk, directory, { name, record: { ...record, state: 'replaced' } });
  }
}

/** A key stands for one lineage, so a new lineage needs a new key. */
async function unregister(
  { disk, random }: LineageEnvironment,
  data: string,
  { name, location }: StoredLog,
): Promise<{ readonly key: string; readonly directory: string }> {
  const replica = newReplicaDirectory(data, random);
  await saveLabel(disk, location, { name });
  await disk.rename(location, replica.directory);
  await disk.syncDirectory(join(data, replicasDirectoryName));
  return replica;
}
