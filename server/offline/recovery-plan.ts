/** What `loglog recover` finds before it changes anything: the state of a log, and which named logs have lost their quorum. */
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { ArchivedLineage } from '../archive/object-names.js';
import { hasIdentity } from '../identity/identity.js';
import type { Catalogue } from '../log/catalogue.js';
import { findByName, logsInCatalogue } from '../log/catalogue.js';
import type { Role } from '../log/role.js';
import { hasLeavingMachines } from '../log/role.js';
import type { NodeId } from '../raft/types.js';
import type { ReplicaRecoverOptions, StoredLog } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';
import { logToRecover, ownIdentity } from './surviving-log.js';

export interface RecoverableLog extends ArchivedLineage {
  readonly endOffset: number;
  readonly lastTerm: number;
  readonly archiveUrl: string | undefined;
  readonly voters: readonly NodeId[];
  readonly catalogue: Catalogue;
  readonly role: Role | null;
  /** Whether it still has the state of machines that a migration moves to another log. */
  readonly hasMachines: boolean;
  /** Whether it has records or entries. */
  readonly hasData: boolean;
}

export interface RecoveryPlan {
  /** The replicas of the logs that cannot have a quorum if the default log has none. */
  readonly lost: readonly StoredLog[];
  /** The logs that depend on other nodes, and may be healthy. */
  readonly others: readonly string[];
}

/** The caller holds the lock on the data directory. Throws if the log cannot be recovered. */
export async function inspectForRecovery(
  environment: OfflineEnvironment,
  directory: string,
  { id, clusterName, acceptPartial, findStore }: ReplicaRecoverOptions,
): Promise<RecoverableLog> {
  const identity = await ownIdentity(environment.disk, directory, id, clusterName);
  const { clusterId, lineage, members } = identity;
  const store = await findStore?.(clusterId);
  const { state } = await logToRecover(environment, directory, identity, { acceptPartial, store });
  const { endOffset, lastTerm, archive, catalogue, memberships } = state;
  const { voters = members, previousVoters = [] } = memberships.at(-1) ?? {};
  // During a change of the voters, the loss of either majority ends the quorum, so neither is known to be lost.
  const settledVoters = previousVoters.length === 0 ? voters : [];
  return {
    clusterId,
    lineage,
    endOffset,
    lastTerm,
    archiveUrl: archive?.url,
    voters: settledVoters,
    catalogue,
    role: state.role,
    hasMachines: hasLeavingMachines(state),
    hasData: state.dataEnd > 0,
  };
}

/**
 * Returns the replica of the reserved log to recover. That log has the voters of the default log, and so has lost its quorum too.
 * Throws if this node cannot keep the machines, unless that is accepted. The caller holds the lock on the data directory.
 */
export async function machineLogToRecover(
  environment: OfflineEnvironment,
  root: RecoverableLog,
  replicas: readonly StoredLog[],
  options: ReplicaRecoverOptions,
): Promise<StoredLog | undefined> {
  const record = findByName(root.catalogue, machineLogName);
  const copies = replicas.filter(({ name }) => name === machineLogName);
  // The replica can be newer than this node's copy of the catalogue, and an interrupted recovery has given it a new key.
  const replica =
    copies.find(({ key }) => key === record?.key) ??
    copies.find(({ isRegistered }) => isRegistered) ??
    copies[0];
  // The default log then has all state of the machines, or there is none.
  const isDispensable = root.hasMachines || record === undefined || record.state === 'creating';
  // A copy gets its role last. Without machines to migrate, a log has none until its first use.
  const isComplete = ({ role, hasData, endOffset }: RecoverableLog): boolean =>
    role?.holds === 'machines' ||
    (!isDispensable && root.role === null && !hasData && endOffset > 0);
  try {
    if (replica !== undefined && (await hasIdentity(environment.disk, replica.location))) {
      const lenient = { ...options, acceptPartial: true };
      if (isComplete(await inspectForRecovery(environment, replica.location, lenient))) {
        await inspectForRecovery(environment, replica.location, options);
        return replica;
      }
    }
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
    if (options.acceptPartial !== true) throw unrecoverable(error);
  }
  if (isDispensable || options.acceptPartial === true) return undefined;
  throw unrecoverable(
    new LogLogError(
      'OFFSET_TRIMMED',
      `node ${options.id} has no complete replica; recover another node`,
    ),
  );
}

function unrecoverable(cause: LogLogError): LogLogError {
  const message =
    `cannot recover log ${machineLogName}, which has the streams, keys, jobs and state machines: ${cause.message}; nothing was ` +
    `changed; to keep this node, add --log _default, and then restore or salvage with --log ${machineLogName}; to give the log up, add --accept-partial`;
  return new LogLogError(cause.code, message, { cause });
}

/**
 * The operator confirms that a majority of the voters is lost, but not which. So only a log on exactly those nodes is known
 * to have lost its quorum too. A log that is only on this node needs no recovery. The reserved log is not part of the plan.
 */
export function planRecovery(
  id: NodeId,
  { voters, catalogue }: Pick<RecoverableLog, 'voters' | 'catalogue'>,
  replicas: readonly StoredLog[],
): RecoveryPlan {
  const lost: StoredLog[] = [];
  const others: string[] = [];
  for (const { name, key, holders } of logsInCatalogue(catalogue)) {
    if (name === machineLogName) continue;
    const copies = replicas.filter((replica) => replica.name === name);
    const own = copies.find((replica) => replica.key === key);
    if (own !== undefined && isSameSet(holders, [id])) continue;
    // An interrupted recovery has given the replica a new key, and may have changed the voters already.
    const [only] = copies;
    const isPending = copies.length === 1 && only?.isRegistered === false;
    if (isPending) lost.push(only);
    else if (own !== undefined && isSameSet(holders, voters)) lost.push(own);
    else others.push(name);
  }
  // A replica can be newer than this node's copy of the catalogue.
  const unlisted = replicas.filter(
    ({ name, key, isRegistered }) =>
      isRegistered &&
      name !== machineLogName &&
      !catalogue.some((record) => record.key === key) &&
      !lost.some((log) => log.name === name),
  );
  return { lost, others: [...new Set([...others, ...unlisted.map(({ name }) => name)])] };
}

function isSameSet(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  return one.length === other.length && one.every((id) => other.includes(id));
}
