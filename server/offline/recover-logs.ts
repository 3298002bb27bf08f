/** `loglog recover` for a cluster or one of its logs. Every check comes before the first change. */
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogName } from '../../proto/machine-log.js';
import type { LineageEnvironment } from './lineage.js';
import type { ReplicaRecoverOptions, StoredLog } from './named-logs.js';
import { recoverReplica, selectLog, storedReplicas, whileLocked } from './named-logs.js';
import type { ClusterObserver, NamedLogSource } from './new-cluster.js';
import { completeCluster, registerMachineLog, unlistedLogs } from './new-cluster.js';
import type { RecoverableLog } from './recovery-plan.js';
import { inspectForRecovery, machineLogToRecover, planRecovery } from './recovery-plan.js';
import type { Recovered } from './surviving-log.js';
import { leaveLineage, logToRecover, ownIdentity } from './surviving-log.js';

export interface RecoveryRequest extends ReplicaRecoverOptions {
  readonly data: string;
  /** Which named logs to recover. By default, those that have lost their quorum together with the default log. */
  readonly namedLogs?: 'lost' | 'all' | 'none';
}

export interface RecoveryObserver extends ClusterObserver {
  /** Receives the logs that are about to be recovered, by name. If it rejects, nothing is changed. */
  readonly onPlanned?: (logs: ReadonlyMap<string | undefined, RecoverableLog>) => Promise<void>;
}

export interface RecoveredReplica extends Recovered {
  readonly log: string;
  readonly key: string;
}

export interface RecoveredCluster {
  readonly defaultLog: Recovered;
  /** Includes the reserved log. */
  readonly named: readonly RecoveredReplica[];
  /** The named logs that depend on other nodes, and were left unchanged. */
  readonly others: readonly string[];
}

/** Makes a stopped node the only member of its cluster. Nothing has changed if it throws WRONG_NODE, WRONG_CLUSTER or OFFSET_TRIMMED. */
export function recoverCluster(
  environment: LineageEnvironment,
  request: RecoveryRequest,
  observer: RecoveryObserver = {},
): Promise<RecoveredCluster> {
  const { disk } = environment;
  const { data, id, clusterName, acceptPartial } = request;
  return whileLocked(disk, data, async () => {
    const root = await inspectForRecovery(environment, data, { id, clusterName, acceptPartial });
    const named: RecoveredReplica[] = [];
    const plan = await chooseSources(environment, request, root, named);
    await observer.onPlanned?.(new Map([[undefined, root], ...plan.inspected]));
    const identity = await ownIdentity(disk, data, id, clusterName);
    const survivor = await logToRecover(environment, data, identity, { acceptPartial });
    const { recovered, lineage } = await leaveLineage(environment, data, identity, survivor);
    await completeCluster(
      environment,
      data,
      { defaultLog: lineage, logs: plan.sources },
      {
        ...observer,
        onFailure(failure) {
          const { log, error } = failure;
          const isDiskFull = error instanceof LogLogError && error.code === 'RESOURCE_EXHAUSTED';
          if (log === machineLogName || isDiskFull || observer.onFailure === undefined) throw error;
          observer.onFailure(failure);
        },
      },
    );
    return { defaultLog: recovered, named, others: plan.others };
  });
}

/** The replica is unregistered afterward, unless it is the reserved log of a single node. */
export function recoverNamedLog(
  environment: LineageEnvironment,
  request: RecoveryRequest,
  wanted: string,
  { onPlanned }: RecoveryObserver = {},
): Promise<{ readonly recovered: RecoveredReplica; readonly isRegistered: boolean }> {
  const { data } = request;
  return whileLocked(environment.disk, data, async () => {
    const replica = selectLog(await storedReplicas(environment.disk, data), wanted, data);
    const { name, location } = replica;
    const inspected = await inspectForRecovery(environment, location, request);
    if (isMachineLog(name) && inspected.hasData && inspected.role?.holds !== 'machines')
      throw new LogLogError(
        'OFFSET_TRIMMED',
        `${location} has only a part of the records that a migration was copying; recover another node`,
      );
    await onPlanned?.(new Map([[name, inspected]]));
    const recovered = { log: name, ...(await recoverReplica(environment, data, replica, request)) };
    const isRegistered = name === machineLogName && (await registerMachineLog(environment, data));
    return { recovered, isRegistered };
  });
}

interface Plan {
  readonly sources: readonly NamedLogSource[];
  readonly inspected: readonly (readonly [string, RecoverableLog])[];
  readonly others: readonly string[];
}

/** The sources add what they recover to `named`. */
async function chooseSources(
  environment: LineageEnvironment,
  request: RecoveryRequest,
  root: RecoverableLog,
  named: RecoveredReplica[],
): Promise<Plan> {
  const { disk } = environment;
  const { data, id, namedLogs = 'lost' } = request;
  if (namedLogs === 'none') {
    const unlisted = await unlistedLogs(environment, data, root.catalogue);
    const sources = unlisted.filter(({ name }) => name === machineLogName);
    return { sources, inspected: [], others: [] };
  }
  const replicas = await storedReplicas(disk, data);
  const { lost, others } = planRecovery(id, root, replicas);
  const machines = await machineLogToRecover(environment, root, replicas, request);
  const isAll = namedLogs === 'all';
  const selected: StoredLog[] = [
    ...(machines === undefined ? [] : [machines]),
    ...(isAll ? replicas.filter(({ name }) => name !== machineLogName) : lost),
  ];
  const inspected: [string, RecoverableLog][] = [];
  for (const { name, location } of selected) {
    // The recovery of the replica reports the same failure.
    const log = await inspectForRecovery(environment, location, request).catch(() => undefined);
    if (log !== undefined) inspected.push([name, log]);
  }
  const sources = selected.map((replica): NamedLogSource => ({
    name: replica.name,
    async provide() {
      if (isAll && replica !== machines) selectLog(replicas, replica.name, data);
      const recovered = await recoverReplica(environment, data, replica, request);
      named.push({ log: replica.name, ...recovered });
      return recovered;
    },
  }));
  if (machines === undefined && root.catalogue.some(({ name }) => name === machineLogName))
    sources.push({ name: machineLogName, provide: async () => 'none' });
  const isHeld = (name: string): boolean => replicas.some((replica) => replica.name === name);
  return { sources, inspected, others: isAll ? others.filter((name) => !isHeld(name)) : others };
}
