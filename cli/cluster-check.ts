/** The problems of a cluster and of every log in its catalogue. */
import { replicaProblems } from '../client/catalogue.js';
import type { ArchiveCheck } from '../client/log-checks.js';
import { archiveIn, checkArchive } from '../client/log-checks.js';
import type { Client, ClusterStatus, ListLogsReply, LogInfo } from '../index.js';
import { asLogLogError } from '../proto/errors.js';
import { logsVersion } from '../proto/logs.js';
import { listEvenWithoutQuorum } from './log-selection.js';

export interface CheckedLog extends ArchiveCheck {
  readonly log: LogInfo;
}

export interface LogsCheck {
  readonly logs: readonly CheckedLog[];
  readonly unregistered: ListLogsReply['unregistered'];
  /** The logs that the caller has no permission to see. */
  readonly hiddenCount: number;
  /** Why the catalogue could not be read. */
  readonly failure?: string;
}

export const noLogs: LogsCheck = { logs: [], unregistered: [], hiddenCount: 0 };

/** `status` is that of the default log. Never rejects. */
export async function checkLogs(
  client: Client,
  status: ClusterStatus,
  timeoutMs: number,
): Promise<LogsCheck> {
  if (!status.nodes.some((node) => node.reachable && node.clusterVersion >= logsVersion))
    return noLogs;
  try {
    const list =
      status.leader === null
        ? await client.logs.list({ linearizable: false, timeoutMs })
        : await listEvenWithoutQuorum(client, timeoutMs);
    const url = archiveIn(status)?.url;
    const logs = await Promise.all(
      list.logs.map(async (log) => ({ log, ...(await checkArchive(client, log, url, timeoutMs)) })),
    );
    return { logs, unregistered: list.unregistered, hiddenCount: list.hiddenCount ?? 0 };
  } catch (error) {
    return { ...noLogs, failure: asLogLogError(error).message };
  }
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

/** A missing permission is not a fault of the cluster, so it does not change the exit status. */
export function hiddenNote({ hiddenCount }: LogsCheck): string[] {
  const logs = hiddenCount === 1 ? '1 named log was' : `${hiddenCount} named logs were`;
  return hiddenCount === 0 ? [] : [`${logs} not checked, because this client has no permission`];
}
