/** The verdict of `loglog health`. With three or more voters, success means that any one of them may be stopped. */
import type { LogsCheck } from '../../../client/checks/catalogue-checks.js';
import {
  availabilityProblems,
  unadoptedMachineLogs,
} from '../../../client/checks/catalogue-checks.js';
import { linkFindings } from '../../../client/checks/fault-tolerance.js';
import { textsOf } from '../../../client/checks/finding-kinds.js';
import { memberStateFindings } from '../../../client/checks/machine-log-checks.js';
import { stateFindings } from '../../../client/checks/node-checks.js';
import type { ClusterStatus } from '../../../index.js';
import { nodeState } from '../../../proto/node-state.js';

type MemberStatus = ClusterStatus['nodes'][number];

export interface NodeHealth {
  readonly id: string;
  readonly ready: boolean;
  readonly problems: readonly string[];
}

export function healthOf(node: MemberStatus): NodeHealth {
  const problems = node.reachable
    ? nodeState(node).unready.map(({ reason }) => reason)
    : [node.error.message];
  return { id: node.id, ready: problems.length === 0, problems };
}

/** Why `health --node` fails. */
export function readinessFailure({ nodes }: ClusterStatus): string | undefined {
  const unready = nodes.map(healthOf).flatMap(({ id, ready }) => (ready ? [] : [id]));
  return unready.length === 0 ? undefined : `not ready: ${unready.join(', ')}`;
}

/** Why `health` fails for a whole cluster or log. */
export function healthFailure(status: ClusterStatus, logs: LogsCheck): string | undefined {
  return readinessFailure(status) ?? logFailure(status, logs) ?? quorumFailure(status, logs);
}

function logFailure(status: ClusterStatus, logs: LogsCheck): string | undefined {
  // Any other unregistered replica serves no clients, and may be a leftover.
  const unregistered = unadoptedMachineLogs(logs);
  const faults = textsOf(availabilityProblems(status, { ...logs, unregistered }));
  if (status.leader === null) faults.unshift('the cluster has no leader');
  return faults.length === 0 ? undefined : `not ready: ${faults.join('; ')}`;
}

/** Concerns only the voters of replicated logs, since no other node has to stand in for a stopped one. */
function quorumFailure(status: ClusterStatus, check: LogsCheck): string | undefined {
  const voters = status.nodes.filter(({ votes }) => votes).map(({ id }) => id);
  const needed = [voters, ...check.logs.map(({ log }) => log.nodes)]
    .filter((ids) => ids.length > 1)
    .flat();
  const nodes = status.nodes.filter(({ id }) => needed.includes(id));
  const faults = textsOf([
    ...stateFindings({ ...status, nodes }),
    ...memberStateFindings({ ...status, nodes }, check),
    ...linkFindings(status),
  ]);
  return faults.length === 0 ? undefined : `not safe to stop a node: ${faults.join('; ')}`;
}
