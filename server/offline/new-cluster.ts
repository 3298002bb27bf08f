/**
 * The last step of a restore, a recovery and a salvage, which differ only in where each log comes from. It obtains the named logs,
 * registers them in one batch of the default log's new lineage, and saves the identity last. No node runs meanwhile, and an
 * interrupted command can be repeated.
 */
import { isShardName } from '../../common/stream-names.js';
import { assert } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { Disk } from '../disk/disk.js';
import { HardState } from '../identity/hard-state.js';
import { loadIdentity } from '../identity/identity.js';
import { replicaDirectory, replicasIn, saveLabel } from '../identity/replica-label.js';
import type { Catalogue, LogRecord } from '../log/catalogue.js';
import {
  catalogueBody,
  findByName,
  findRecord,
  isLive,
  replicaCountDefault,
} from '../log/catalogue.js';
import { hasLeavingMachines } from '../log/role.js';
import type { BegunLineage, LineageEnvironment, NewLineage } from './lineage.js';
import { beginLineage } from './lineage.js';
import { readStoppedLog } from './machine-logs.js';
import { retireForeignReplicas } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';
import { OfflineLog } from './offline-log.js';

/**
 * - `key`: A replica in the data directory, of which this node is the only member.
 * - `record`: A log that continues as it is, with any members.
 * - `none`: The log is given up. A machine log is then created again, from the state that its source still has.
 */
export type Provided = { readonly key: string } | { readonly record: LogRecord } | 'none';

/** Where one named log comes from. A log without a source keeps its record, because other nodes may have it. */
export interface NamedLogSource {
  readonly name: string;
  /** Writes or finds the replica. The sources are called in order. */
  provide(): Promise<Provided>;
}

export interface LogFailure {
  readonly log: string;
  readonly error: unknown;
}

export interface ClusterObserver {
  /** The other logs continue, unless this throws. */
  readonly onFailure?: (failure: LogFailure) => void;
  readonly onWarning?: (message: string) => void;
}

export interface NewCluster {
  /** Describes the default log, which the data directory has already. */
  readonly defaultLog: NewLineage;
  readonly logs: readonly NamedLogSource[];
  /** Decides, from the logs that have failed, whether the cluster is completed. By default it is. */
  readonly mayComplete?: (failed: readonly string[]) => Promise<boolean>;
}

/** Returns the logs that have failed. The caller holds the lock on `data`. */
export async function completeCluster(
  environment: LineageEnvironment,
  data: string,
  { defaultLog, logs, mayComplete }: NewCluster,
  { onFailure, onWarning }: ClusterObserver,
): Promise<string[]> {
  const provided = new Map<string, Provided>();
  const failed: string[] = [];
  for (const source of logs) {
    try {
      provided.set(source.name, await source.provide());
    } catch (error) {
      failed.push(source.name);
      onFailure?.({ log: source.name, error });
      // Every machine would wait for it.
      if (source.name === machineLogName) provided.set(source.name, 'none');
    }
  }
  if ((await mayComplete?.(failed)) === false) return failed;
  await beginLineage(environment, data, defaultLog, async (begun) => {
    const { tip } = begun.log.store;
    const { state = 'creating' } = findByName(tip.catalogue, machineLogName) ?? {};
    if (provided.get(machineLogName) === 'none' && state !== 'creating' && !hasLeavingMachines(tip))
      onWarning?.(
        `without log ${machineLogName}, streams, keys, jobs and state machines start empty`,
      );
    await register(environment, data, begun, provided);
  });
  return failed;
}

/** The sources of the logs that the directory has, and `catalogue` does not list. */
export async function unlistedLogs(
  environment: OfflineEnvironment,
  data: string,
  catalogue: Catalogue,
): Promise<NamedLogSource[]> {
  const found = new Map<string, Provided>();
  for (const { key, directory, label } of await replicasIn(environment.disk, data)) {
    if (label === undefined || findRecord(catalogue, key) !== undefined) continue;
    const { name, record } = label;
    if (record === undefined) {
      // A restored copy is the operator's choice, so it takes precedence.
      if ((await readStoppedLog(environment, directory))?.isOnlyMember) found.set(name, { key });
    } else if (isLive(record) && record.state !== 'creating' && !found.has(name)) {
      const isOutdated = record.changedMs < (findByName(catalogue, name)?.changedMs ?? 0);
      if (!isOutdated || record.holders.length === 1) found.set(name, { record });
    }
  }
  return [...found].map(([name, provided]) => ({ name, provide: async () => provided }));
}

/**
 * Registers a restored, recovered or salvaged reserved log on a node that is the only member of its cluster, and so needs no
 * quorum. Returns false if there is no such replica, or there are other members. The caller holds the lock on `data`.
 */
export async function registerMachineLog(
  environment: OfflineEnvironment,
  data: string,
): Promise<boolean> {
  const { disk } = environment;
  const root = await readStoppedLog(environment, data);
  if (root?.isOnlyMember !== true) return false;
  const unlisted = await unlistedLogs(environment, data, root.state.catalogue);
  const source = unlisted.find(({ name }) => name === machineLogName);
  if (source === undefined) return false;
  // As the only voter, the node would win this term at its next start.
  const hardState = await HardState.open(disk, data);
  const term = hardState.term + 1;
  await hardState.save(term, root.identity.nodeId, hardState.admitted);
  await hardState.close();
  const log = await OfflineLog.open(environment, data, root.identity);
  try {
    await log.start();
    const provided = new Map([[machineLogName, await source.provide()]]);
    await register(environment, data, { log, term, lineage: root.identity.lineage }, provided);
  } finally {
    await log.close();
  }
  return true;
}

/** The replicas of a replaced log keep their files. */
async function register(
  { disk, clock }: OfflineEnvironment,
  data: string,
  { log, lineage: epoch, term }: BegunLineage,
  provided: ReadonlyMap<string, Provided>,
): Promise<void> {
  const { catalogue, endOffset: revision } = log.store.tip;
  const stamp = { revision, changedMs: Math.floor(clock.wallMs()) };
  const replaced: LogRecord[] = [];
  const added: LogRecord[] = [];
  for (const [name, given] of provided) {
    const previous = findByName(catalogue, name);
    if (previous !== undefined) replaced.push({ ...previous, ...stamp, state: 'replaced' });
    if (given === 'none') continue;
    // A continuing log keeps the age of its record, because other nodes may have a newer one; see `predates`.
    if ('record' in given)
      added.push({ ...given.record, revision: Math.min(revision, given.record.revision) });
    else
      added.push({ ...(await recordOf(disk, data, name, given.key, previous)), ...stamp, epoch });
  }
  // A node opens its replicas before it has read the catalogue, and a damaged one of the reserved log would stop it.
  for (const name of provided.keys())
    await retireForeignReplicas(disk, { data, catalogue: added }, name);
  if (replaced.length + added.length === 0) return;
  await log.appendOwn(term, ['logs', catalogueBody([...replaced, ...added])]);
  // The node is the only voter. With the batch in its checkpoint, it never lists a replaced log.
  log.store.commit(log.store.endOffset);
  for (const record of added.filter((each) => each.epoch === epoch)) {
    const { directory } = replicaDirectory(data, record.key);
    await saveLabel(disk, directory, { name: record.name, record });
  }
}

async function recordOf(
  disk: Disk,
  data: string,
  name: string,
  key: string,
  previous: LogRecord | undefined,
): Promise<Omit<LogRecord, 'revision' | 'changedMs' | 'epoch'>> {
  const identity = await loadIdentity(disk, replicaDirectory(data, key).directory);
  assert(identity !== undefined, 'a provided replica is complete');
  const { clusterId, lineage, members, segmentBytesMax } = identity;
  // A shard can be newer than the catalogue. Without an owner it could be deleted, or placed anywhere.
  const owner = previous === undefined && isShardName(name) ? 'streams' : previous?.owner;
  return {
    key,
    name,
    state: 'ready',
    identity: { clusterId, lineage, members, segmentBytesMax },
    replicaCount: name === machineLogName ? 1 : (previous?.replicaCount ?? replicaCountDefault),
    target: members,
    holders: members,
    retention: previous?.retention ?? {},
    ...(owner !== undefined && { owner }),
  };
}
