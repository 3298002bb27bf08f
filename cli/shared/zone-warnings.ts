/** Warns when a command leaves a log that would lose its quorum with one zone. */
import type { ZoneRisk } from '../../client/checks/zone-checks.js';
import { namedLogRisks, riskLines, withZones } from '../../client/checks/zone-checks.js';
import type { CallOptions } from '../../common/call-scope.js';
import type { Client, ListLogsReply, LogInfo } from '../../index.js';
import type { Move } from '../../common/log-plans.js';
import { warn } from './output.js';

/** If a node takes longer to answer, the zone that the others remember is used. */
const answerTimeoutMs = 1000;

/** The list, with zones even if the leader of the default log runs a release that knows none. */
export async function listWithZones(client: Client, options: CallOptions): Promise<ListLogsReply> {
  const list = await client.logs.list(options);
  if (list.nodes.some(({ zone }) => zone !== undefined)) return list;
  const { nodes } = await client.status({ timeoutMs: answerTimeoutMs });
  return { ...list, nodes: withZones(list.nodes, nodes) };
}

export function warnOfRisks(risks: readonly ZoneRisk[]): void {
  for (const line of riskLines(risks)) warn(line);
}

/** The change has succeeded, so a failure of this check does not fail the command. */
export async function warnOfPlacement(client: Client, { name }: LogInfo): Promise<void> {
  const list = await listWithZones(client, { timeoutMs: answerTimeoutMs }).catch(() => undefined);
  if (list !== undefined) warnOfRisks(replicatedRisks(list).filter(({ log }) => log === name));
}

/** For the placement after the moves. `drained` nodes are leaving, so they are no remedy. */
export function warnOfPlan(
  { logs, nodes }: ListLogsReply,
  moves: readonly Move[],
  drained: readonly string[],
): void {
  const planned = logs.map((log) => ({
    ...log,
    nodes: moves.findLast(({ name }) => name === log.name)?.to ?? log.nodes,
  }));
  warnOfRisks(replicatedRisks({ logs: planned, nodes }, drained));
}

/** A single replica is what the operator asked for. */
function replicatedRisks(
  { logs, nodes }: Pick<ListLogsReply, 'logs' | 'nodes'>,
  leaving?: readonly string[],
): ZoneRisk[] {
  return namedLogRisks(logs, nodes, leaving).filter(({ isUnreplicated }) => !isUnreplicated);
}
