/** The checks of the reserved log. Every member has a replica of it, so it is examined node by node, like the default log. */
import { Scope } from '../../common/call-scope.js';
import { asLogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import { machineLogName } from '../../proto/machine-log.js';
import { nodeState } from '../../proto/node-state.js';
import type { ClusterStatus } from '../calls.js';
import type { Client } from '../client.js';
import type { LogsCheck } from './catalogue-checks.js';
import { machineLogIn } from './catalogue-checks.js';
import type { Finding } from './finding-kinds.js';
import { nodeFindings, stateFindings } from './node-checks.js';

type Members = ClusterStatus['nodes'];

/** The findings of `nodeFindings` that concern one replica. The others are the same in every log of a node. */
const replicaKinds: ReadonlySet<Finding['kind']> = new Set([
  'unreachable',
  'notElectable',
  'repaired',
]);

/**
 * Asks the replicas of the reserved log for their status; undefined for other logs. A replica that is known to be down is not
 * asked. `status` is that of the default log. Never rejects.
 */
export async function checkMembers(
  client: Client,
  { name, id, leader, replicas }: LogInfo,
  status: ClusterStatus,
  timeoutMs: number,
): Promise<Members | undefined> {
  if (name !== machineLogName || id === undefined || leader === undefined) return undefined;
  const asked = status.nodes.filter(
    (member) =>
      member.reachable && replicas.some(({ node, running }) => node === member.id && running),
  );
  // Resolving the name takes a request of its own.
  const scope = new Scope(client.environment.clock, 'the request', { timeoutMs: 2 * timeoutMs });
  const statusOf = async ({ id: node, votes }: Members[number]): Promise<Members> => {
    try {
      return (await client.log(name).status({ node, timeoutMs, signal: scope.signal })).nodes;
    } catch (error) {
      return [{ id: node, votes, reachable: false, error: asLogLogError(scope.reason ?? error) }];
    }
  };
  const members = (await Promise.all(asked.map(statusOf))).flat();
  scope.end();
  return members;
}

/** Why replicas of the reserved log do not count toward its quorum, although their nodes count in the default log. */
export function memberStateFindings(status: ClusterStatus, check: LogsCheck): Finding[] {
  const nodes = unexplainedMembers(status, check);
  return stateFindings({ ...status, nodes }).map(inMachineLog);
}

/** What the replicas of the reserved log report besides their state. */
export function memberFindings(status: ClusterStatus, check: LogsCheck, nowMs: number): Finding[] {
  return unexplainedMembers(status, check)
    .flatMap((node) => nodeFindings(node, nowMs))
    .filter(({ kind }) => replicaKinds.has(kind))
    .map(inMachineLog);
}

export function isCounted(node: Members[number]): boolean {
  return node.reachable && nodeState(node).uncounted.length === 0;
}

/** A node that does not count in the default log has a finding already. */
function unexplainedMembers({ nodes }: ClusterStatus, check: LogsCheck): Members {
  const counted = nodes.filter(isCounted).map(({ id }) => id);
  return machineLogIn(check)?.members?.filter(({ id }) => counted.includes(id)) ?? [];
}

function inMachineLog({ kind, text }: Finding): Finding {
  return { kind, text: `log ${machineLogName}: ${text}` };
}
