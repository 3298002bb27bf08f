/** Gives a named log that has lost its replicas a new one, seeded from the stores of its state machines. */
import { assert, LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogName } from '../../proto/machine-log.js';
import type { Disk } from '../disk/disk.js';
import { firstVersionOf, loadIdentity } from '../identity/identity.js';
import { replicasIn } from '../identity/replica-label.js';
import type { Catalogue } from '../log/catalogue.js';
import { isLive } from '../log/catalogue.js';
import { hasLeavingMachines } from '../log/role.js';
import type { LineageEnvironment } from './lineage.js';
import { endsBeforeRole } from './machine-logs.js';
import type { NodeNames, StoredLog } from './named-logs.js';
import { retireForeignReplicas, storedReplicas } from './named-logs.js';
import { OfflineLog } from './offline-log.js';
import type { Seed, SeededFormat } from './seeded-log.js';
import { drawLogId, seedReplica } from './seeded-log.js';
import type { StorePosition } from './surviving-log.js';
import { isAheadOf, ownIdentity } from './surviving-log.js';
import { examineDirectory } from './verify-directory.js';

/** The data directory that receives the replicas. The caller holds its lock. */
export interface SeedTarget extends SeededFormat {
  readonly data: string;
  readonly catalogue: Catalogue;
  /** The ID that its reserved log must have. Absent until the machines have left the default log. */
  readonly machineLogId?: string;
}

export interface UsableReplica extends StoredLog {
  readonly logId: string | null;
}

/** The id of the default log; undefined unless the directory is that of a node. An unfinished restore is not. */
export async function defaultLogIdIn(disk: Disk, data: string): Promise<string | undefined> {
  try {
    return (await loadIdentity(disk, data))?.clusterId;
  } catch (error) {
    if (error instanceof LogLogError && ['DATA_CORRUPT', 'FORMAT_UNKNOWN'].includes(error.code))
      return undefined;
    throw error;
  }
}

/** Throws as `ownIdentity`, and DATA_CORRUPT if the default log is damaged. */
export async function readSeedTarget(
  environment: LineageEnvironment,
  data: string,
  { id, clusterName }: NodeNames,
): Promise<SeedTarget> {
  const identity = await ownIdentity(environment.disk, data, id, clusterName);
  const log = await OfflineLog.open(environment, data, identity).catch((error: unknown) => {
    if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
    const message = `the default log in ${data} is damaged too: ${error.message}; restore or salvage it first`;
    throw new LogLogError(error.code, message, { cause: error });
  });
  const { catalogue, memberships } = log.store.tip;
  const machines = !hasLeavingMachines(log.store.tip) && { machineLogId: identity.clusterId };
  await log.close();
  const version = memberships.at(-1)?.version ?? firstVersionOf(identity);
  const { segmentBytesMax } = identity;
  return { data, id, clusterName, segmentBytesMax, version, catalogue, ...machines };
}

/** The names of the logs in the catalogue and in the labels of a data directory, by log id. A machine log shares its id with the log that its machines have left, and takes precedence. */
export async function logNamesIn(
  disk: Disk,
  data: string,
  catalogue: Catalogue = [],
): Promise<Map<string, string>> {
  const labelled = (await replicasIn(disk, data)).flatMap(({ label }) => label?.record ?? []);
  const records = [...labelled, ...catalogue]
    .filter(isLive)
    .filter(({ name, state }) => !isMachineLog(name) || state !== 'creating')
    .toSorted((a, b) => Number(isMachineLog(a.name)) - Number(isMachineLog(b.name)));
  return new Map(
    records.flatMap(({ identity, name }) => (identity ? [[identity.clusterId, name]] : [])),
  );
}

/**
 * A replica that makes the stores unnecessary: it is intact, and has all of their commands. An unregistered one is the
 * result of a restore, recovery or salvage, and so the operator's choice whatever it has. Writes nothing.
 */
export async function findUsableReplica(
  disk: Disk,
  data: string,
  name: string,
  stores: readonly (StorePosition & { readonly logId: string })[],
): Promise<UsableReplica | undefined> {
  const replicas = (await storedReplicas(disk, data)).filter((each) => each.name === name);
  const waiting = replicas.find(({ isRegistered }) => !isRegistered);
  if (waiting !== undefined) return { ...waiting, logId: null };
  for (const replica of replicas) {
    const { report, state } = await examineDirectory(disk, replica.location);
    const { ok, clusterId: logId, lineage, endOffset } = report;
    if (!ok || lineage === null || endOffset === 0) continue;
    if (state !== undefined && endsBeforeRole(name, state)) continue;
    const end = { endOffset, role: state?.role ?? null };
    if (!stores.some((store) => store.logId === logId && isAheadOf(store, end, lineage)))
      return { ...replica, logId };
  }
  return undefined;
}

/** Adds an unregistered replica, atomically. */
export async function addSeededReplica(
  environment: LineageEnvironment,
  target: SeedTarget,
  name: string,
  seeds: readonly Seed[],
): Promise<void> {
  const clusterId = name === machineLogName ? target.machineLogId : drawLogId(environment);
  assert(clusterId !== undefined, 'only a migrated node has a reserved log');
  await seedReplica(environment, target.data, name, { ...target, clusterId }, seeds);
  await retireForeignReplicas(environment.disk, target, name);
}
