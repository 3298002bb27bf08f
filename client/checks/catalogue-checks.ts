/** The findings about the logs in the catalogue: their replicas, archives and zones. */
import type { ClusterStatus } from '../calls.js';
import { replicaProblems } from '../catalogue.js';
import { formatElapsed, formatSize } from '../../common/wording.js';
import type { ListLogsReply, LogInfo } from '../../proto/logs.js';
import { isMachineLog, machineLogName } from '../../proto/machine-log.js';
import type { Consumers } from './consumer-rows.js';
import type { Finding } from './finding-kinds.js';
import { findingsOfKind } from './finding-kinds.js';
import type { JobsCheck } from './job-checks.js';
import type { LeaderCheck } from './log-checks.js';
import { archiveIn } from './log-checks.js';
import type { ZoneRisk } from './zone-checks.js';
import { nodesWithoutZone, riskLines } from './zone-checks.js';

/** These match deploy/alerts.yml. */
const lagBytesMax = 64 * 2 ** 20;
const archiveLagMsMax = 900_000;

export interface CheckedLog extends LeaderCheck {
  readonly log: LogInfo;
  /** The status of each running replica. Only the reserved log has it. */
  readonly members?: ClusterStatus['nodes'] | undefined;
  /** The commit offset in the previous check, if there was one. */
  readonly earlierOffset?: number | undefined;
}

export interface LogsCheck {
  /** The reserved log, if it exists, and the named logs. */
  readonly logs: readonly CheckedLog[];
  readonly unregistered: ListLogsReply['unregistered'];
  /** The logs that the caller has no permission to see. */
  readonly hiddenCount: number;
  /** Why the catalogue could not be read. */
  readonly failure?: string;
  /** Includes the default log. */
  readonly zoneRisks: readonly ZoneRisk[];
  readonly consumers?: Consumers;
  readonly groups?: readonly Finding[];
  readonly jobs?: JobsCheck;
  readonly shards?: readonly Finding[];
}

export const noLogs: LogsCheck = { logs: [], unregistered: [], hiddenCount: 0, zoneRisks: [] };

export function machineLogIn({ logs }: Pick<LogsCheck, 'logs'>): CheckedLog | undefined {
  return logs.find(({ log }) => log.name === machineLogName);
}

/** The replicas of a reserved log that the catalogue lacks. Machines wait until one is adopted. */
export function unadoptedMachineLogs(check: LogsCheck): LogsCheck['unregistered'] {
  return machineLogIn(check) === undefined
    ? check.unregistered.filter(({ name }) => name === machineLogName)
    : [];
}

/** Whether machines wait for this log, because it is being created or is receiving their state. */
function isAwaited({ name, state }: LogInfo): boolean {
  return state === 'creating' && isMachineLog(name);
}

/** What keeps logs from serving, or reduces their redundancy. */
export function availabilityProblems(
  status: ClusterStatus,
  { logs, unregistered, failure }: LogsCheck,
): Finding[] {
  return [
    ...findingsOfKind(
      'checkFailed',
      failure === undefined ? [] : [`only the default log was checked: ${failure}`],
    ),
    ...logs.flatMap(({ log }) =>
      isAwaited(log) ? awaitedProblems(log) : logProblems(log, status),
    ),
    ...unregistered.map(({ name, key, node }): Finding => ({
      kind: 'unregistered',
      text: `log ${name} on ${node}: replica ${key} is unregistered; see 'loglog logs adopt --help', or stop ${node} and remove its directory logs/${key}`,
    })),
  ];
}

function logProblems(log: LogInfo, status: ClusterStatus): Finding[] {
  const { name, state, leader, nodes } = log;
  // No operator has requested such a move, and until it ends the voters of the default log say nothing about this log.
  const isFollowing = name === machineLogName && state === 'moving';
  const following = `log ${name} is still following a change of the members; do not stop ${nodes.join(', ')} until it is ready`;
  // Every member holds the reserved log, so one that is unreachable needs no second finding.
  const silent = name === machineLogName ? status.nodes.filter(({ reachable }) => !reachable) : [];
  const replicas = log.replicas.filter(({ node }) => !silent.some(({ id }) => id === node));
  return [
    ...findingsOfKind('noLeader', leader === undefined ? [`log ${name} has no leader`] : []),
    ...replicaFindings({ ...log, replicas }),
    ...findingsOfKind('machinesMoving', isFollowing ? [following] : []),
  ];
}

/** The other replicas start only when the first one is complete, so they are reported only if they name a problem. */
function awaitedProblems(log: LogInfo): Finding[] {
  const users =
    log.name === machineLogName ? 'streams, keys, jobs and state machines' : 'its state machines';
  const text = `log ${log.name} is still being created, and ${users} wait for it; keep the nodes running, and see their log messages`;
  const replicas = log.replicas.filter(({ problem }) => problem !== undefined);
  return [{ kind: 'machinesWaiting', text }, ...replicaFindings({ ...log, replicas })];
}

function replicaFindings(log: LogInfo): Finding[] {
  return findingsOfKind(
    'replicaFailed',
    replicaProblems(log).map((problem) => `log ${log.name} on ${problem}`),
  );
}

/** What endangers or suspends archiving and retention. Logs with the same problem share a line. */
export function dataProblems(status: ClusterStatus, { logs }: LogsCheck): Finding[] {
  const own = status.nodes
    .filter((node) => node.reachable)
    .flatMap(({ id, archive, retentionProblem }) => [
      ...findingsOfKind(
        'archiveFails',
        archive?.problem === undefined ? [] : [`${id} cannot archive: ${archive.problem}`],
      ),
      ...findingsOfKind(
        'retentionDiffers',
        retentionProblem === undefined ? [] : [retentionProblem],
      ),
    ]);
  const retention = (machineLogIn({ logs })?.members ?? [])
    .flatMap((node) => (node.reachable ? (node.retentionProblem ?? []) : []))
    .filter((problem) => !own.some(({ text }) => text === problem));
  const names = new Map<string, string[]>();
  for (const { log, problem } of logs) {
    if (problem !== undefined) names.set(problem, [...(names.get(problem) ?? []), log.name]);
  }
  const named = [...names].map(
    ([problem, each]) => `${each.length === 1 ? 'log' : 'logs'} ${each.join(', ')}: ${problem}`,
  );
  return [
    ...own,
    ...findingsOfKind('retentionDiffers', retention),
    ...findingsOfKind('archiveFails', named),
  ];
}

/** What lets the loss of one zone stop a replicated log, or hides that. */
export function zoneProblems({ nodes }: ClusterStatus, { zoneRisks }: LogsCheck): Finding[] {
  return [
    ...nodesWithoutZone(nodes).map((id): Finding => ({
      kind: 'noZone',
      text: `${id} has no zone, but other nodes do; restart it with --zone, after upgrading it if necessary`,
    })),
    ...findingsOfKind(
      'oneZone',
      riskLines(zoneRisks.filter(({ isUnreplicated }) => !isUnreplicated)),
    ),
  ];
}

/** A missing permission and a single replica are the operator's choice, so they do not change the exit status. */
export function notes({ zoneRisks, hiddenCount }: LogsCheck): Finding[] {
  const logs = hiddenCount === 1 ? '1 named log was' : `${hiddenCount} named logs were`;
  const hidden = `${logs} not checked, because this client has no permission`;
  return [
    ...findingsOfKind(
      'unreplicated',
      riskLines(zoneRisks.filter(({ isUnreplicated }) => isUnreplicated)),
    ),
    ...findingsOfKind('hiddenLogs', hiddenCount === 0 ? [] : [hidden]),
  ];
}

/** Replicas and archives that work, but are far behind their logs. */
export function lagNotices(status: ClusterStatus, { logs }: LogsCheck): Finding[] {
  const reachable = status.nodes.filter((node) => node.reachable);
  const endOffset = commitOffsetOf(reachable);
  const replicas = [
    ...reachable.map(({ id, durableOffset }) => ({
      name: '',
      node: id,
      bytes: endOffset - durableOffset,
    })),
    // A replica that is being created or moved is expected to lag.
    ...logs
      .filter(({ log }) => log.state === 'ready')
      .flatMap((checked) =>
        checked.log.replicas
          .filter(({ running }) => running)
          .map((replica) => ({
            name: checked.log.name,
            node: replica.node,
            bytes: replicaLagBytes(checked, replica),
          })),
      ),
  ];
  const archives = [
    { name: '', lagMs: archiveIn(status)?.lagMs ?? 0 },
    ...logs.map(({ log, archive }) => ({ name: log.name, lagMs: archive?.lagMs ?? 0 })),
  ];
  return [
    ...replicas
      .filter(({ bytes }) => bytes > lagBytesMax)
      .map(({ name, node, bytes }): Finding => ({
        kind: 'replicationBehind',
        text: `${node} is ${formatSize(bytes)} behind in ${logName(name)}; if the gap does not shrink, check its disk and network`,
      })),
    ...archives
      .filter(({ lagMs }) => lagMs > archiveLagMsMax)
      .map(({ name, lagMs }): Finding => ({
        kind: 'archiveBehind',
        text: `the archive of ${logName(name)} is ${formatElapsed(lagMs)} behind; check the connection to the object store`,
      })),
  ];
}

export function commitOffsetOf(replicas: readonly { readonly commitOffset: number }[]): number {
  return Math.max(0, ...replicas.map(({ commitOffset }) => commitOffset));
}

/** The report of a replica may be a second old. Its lag is measured from `earlierOffset`, so that this age does not count. */
export function replicaLagBytes(
  { log, earlierOffset }: CheckedLog,
  replica: LogInfo['replicas'][number],
): number {
  return Math.max(0, (earlierOffset ?? commitOffsetOf(log.replicas)) - replica.commitOffset);
}

function logName(name: string): string {
  return name === '' ? 'the default log' : `log ${name}`;
}
