/** What `loglog recover` finds before it changes anything: the state of a log, and which named logs have lost their quorum. */
import type { ArchivedLineage } from '../archive/object-names.js';
import type { Catalogue } from '../log/catalogue.js';
import type { NodeId } from '../raft/types.js';
import { logToRecover, ownIdentity } from './lineage.js';
import type { ReplicaRecoverOptions, StoredLog } from './named-logs.js';
import { logsInCatalogue } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';

export interface RecoverableLog extends ArchivedLineage {
  readonly endOffset: number;
  readonly lastTerm: number;
  readonly archiveUrl: string | undefined;
  readonly voters: readonly NodeId[];
  readonly catalogue: Catalogue;
}

export interface RecoveryPlan {
  /** The replicas of the logs that cannot have a quorum if the default log has none. */
  readonly lost: readonly StoredLog[];
  /** The logs that depend on other nodes, and may be healthy. */
  readonly others: readonly string[];
}

/** The caller holds the lock on the data directory. Throws if `recoverNode` would refuse the log. */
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
  };
}

/**
 * The operator confirms that a majority of the voters is lost, but not which. So only a log on exactly those nodes is known
 * to have lost its quorum too. A log that is only on this node needs no recovery.
 */
export function planRecovery(
  id: NodeId,
  { voters, catalogue }: Pick<RecoverableLog, 'voters' | 'catalogue'>,
  replicas: readonly StoredLog[],
): RecoveryPlan {
  const lost: StoredLog[] = [];
  const others: string[] = [];
  for (const { name, key, holders } of logsInCatalogue(catalogue)) {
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
      !catalogue.some((record) => record.key === key) &&
      !lost.some((log) => log.name === name),
  );
  return { lost, others: [...new Set([...others, ...unlisted.map(({ name }) => name)])] };
}

function isSameSet(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  return one.length === other.length && one.every((id) => other.includes(id));
}
