/** The problems of a cluster and of every log in its catalogue. */
import { replicaProblems } from '../../../client/catalogue.js';
import type { LeaderCheck } from '../../../console/backend/checks/log-checks.js';
import { archiveIn, checkLeader } from '../../../console/backend/checks/log-checks.js';
import type { ZoneRisk } from '../../../console/backend/checks/zone-checks.js';
import {
  defaultLogRisks,
  namedLogRisks,
  nodesWithoutZone,
  riskLines,
  withZones,
} from '../../../console/backend/checks/zone-checks.js';
import { Zones } from '../../../common/zones.js';
import type { Client, ClusterStatus, ListLogsReply, LogInfo } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import { logsVersion } from '../../../proto/logs.js';
import { listEvenWithoutQuorum } from '../../shared/log-selection.js';
import type { GroupsCheck } from './status-groups.js';
import type { JobsCheck } from './status-jobs.js';

export interface CheckedLog extends LeaderCheck {
  readonly log: LogInfo;
}

export interface ShardsCheck {
  readonly problems: readonly string[];
  readonly notices: readonly string[];
}

export interface LogsCheck {
  readonly logs: readonly CheckedLog[];
  readonly unregistered: ListLogsReply['unregistered'];
  /** The logs that the caller has no permission to see. */
  readonly hiddenCount: number;
  /** Why the catalogue could not be read. */
  readonly failure?: string;
  /** Includes the default log. */
  readonly zoneRisks: readonly ZoneRisk[];
  readonly groups?: GroupsCheck;
  readonly jobs?: JobsCheck;
  readonly shards?: ShardsCheck;
}

export const noLogs: LogsCheck = { logs: [], unregistered: [], hiddenCount: 0, zoneRisks: [] };

/** `status` is that of the default log. Never rejects. */
export async function checkLogs(
  client: Client,
  status: ClusterStatus,
  timeoutMs: number,
): Promise<LogsCheck> {
  const defaultOnly = { ...noLogs, zoneRisks: defaultLogRisks(status.nodes) };
  if (!status.nodes.some((node) => node.reachable && node.clusterVersion >= logsVersion))
    return defaultOnly;
  try {
    const list =
      status.leader === null
        ? await client.logs.list({ linearizable: false, timeoutMs })
        : await listEvenWithoutQuorum(client, timeoutMs);
    const url = archiveIn(status)?.url;
    const logs = await Promise.all(
      list.logs.map(async (log) => ({ log, ...(await checkLeader(client, log, url, timeoutMs)) })),
    );
    const hosts = withZones(list.nodes, status.nodes);
    const zoneRisks = [...defaultOnly.zoneRisks, ...namedLogRisks(list.logs, hosts)];
    return { logs, unregistered: list.unregistered, hiddenCount: list.hiddenCount ?? 0, zoneRisks };
  } catch (error) {
    return { ...defaultOnly, failure: asLogLogError(error).message };
  }
}

/** For `--log NAME`. That status lists only the nodes of the log, so the remedy is left to the whole check. */
export function checkSelectedLog(log: string, { nodes }: ClusterStatus): LogsCheck {
  const voters = nodes.filter(({ votes }) => votes).map(({ id }) => id);
  const zone = new Zones(nodes).critical(voters);
  if (zone === undefined) return noLogs;
  const remedy = "see 'loglog status' without --log";
  return { ...noLogs, zoneRisks: [{ log, zone, remedy, isUnreplicated: voters.length === 1 }] };
}

/** What keeps named logs from serving, or reduces their redundancy. */
export function availabilityProblems({ logs, unregistered, failure }: LogsCheck): string[] {
  return [
    ...(failure === undefined ? [] : [`named logs were not checked: ${failure}`]),
    ...logs.flatMap(({ log }) => [
      ...(log.leader === undefined ? [`log ${log.name} has no leader`] : []),
      ...replicaProblems(log).map((problem) => `log ${log.name} on ${problem}`),
    ]),
    ...unregistered.map(
      ({ name, key, node }) =>
        `log ${name} on ${node}: replica ${key} is unregistered; see 'loglog logs adopt --help'`,
    ),
  ];
}

/** What endangers or suspends archiving and retention. Logs with the same problem share a line. */
export function dataProblems(status: ClusterStatus, { logs }: LogsCheck): string[] {
  const own = status.nodes
    .filter((node) => node.reachable)
    .flatMap(({ id, archive, retentionProblem }) => [
      ...(archive?.problem === undefined ? [] : [`${id} cannot archive: ${archive.problem}`]),
      ...(retentionProblem === undefined ? [] : [retentionProblem]),
    ]);
  const names = new Map<string, string[]>();
  for (const { log, problem } of logs) {
    if (problem !== undefined) names.set(problem, [...(names.get(problem) ?? []), log.name]);
  }
  const named = [...names].map(
    ([problem, each]) => `${each.length === 1 ? 'log' : 'logs'} ${each.join(', ')}: ${problem}`,
  );
  return [...own, ...named];
}

/** What lets the loss of one zone stop a replicated log, or hides that. */
export function zoneProblems({ nodes }: ClusterStatus, { zoneRisks }: LogsCheck): string[] {
  return [
    ...nodesWithoutZone(nodes).map(
      (id) =>
        `${id} has no zone, but other nodes do; restart it with --zone, after upgrading it if necessary`,
    ),
    ...riskLines(zoneRisks.filter(({ isUnreplicated }) => !isUnreplicated)),
  ];
}

/** A missing permission and a single replica are the operator's choice, so they do not change the exit status. */
export function notes(check: LogsCheck): string[] {
  const unreplicated = check.zoneRisks.filter(({ isUnreplicated }) => isUnreplicated);
  return [...riskLines(unreplicated), ...hiddenNote(check)];
}

function hiddenNote({ hiddenCount }: LogsCheck): string[] {
  const logs = hiddenCount === 1 ? '1 named log was' : `${hiddenCount} named logs were`;
  return hiddenCount === 0 ? [] : [`${logs} not checked, because this client has no permission`];
}
