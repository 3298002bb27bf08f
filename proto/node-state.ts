/**
 * Decides what the status of a node means. The probes, `loglog health`, `loglog status`, the notification of systemd, the
 * console and the client all derive their answers from `nodeState`.
 * docs/operations/monitoring.md#node-states shows the same table.
 */
import type { Impairment, NodeResources, NodeStatus } from './node-status.js';

/**
 * What a node can still do under each condition. Clients avoid a node at once, because that is cheap. Readiness ends only
 * when a fault has lasted. A node counts if it can be relied on for a quorum that writes.
 */
const consequences = {
  leaderless: { isPreferred: false, isReady: false, counts: false },
  unadmitted: { isPreferred: false, isReady: false, counts: false },
  rejoining: { isPreferred: true, isReady: false, counts: false },
  faulty: { isPreferred: true, isReady: false, counts: false },
  impaired: { isPreferred: false, isReady: true, counts: true },
  full: { isPreferred: true, isReady: true, counts: false },
  slowDisk: { isPreferred: true, isReady: true, counts: false },
} as const;

export interface Condition {
  readonly type: keyof typeof consequences;
  /** The name of the readiness check, or the kind of the impairment. */
  readonly name: string;
  readonly reason: string;
}

/** Each list has the conditions that are to blame, and is empty for a healthy node. */
export interface NodeState {
  /** Why clients prefer another node. */
  readonly avoided: readonly Condition[];
  /** Why the node cannot serve. */
  readonly unready: readonly Condition[];
  /** Why the node does not count toward a quorum that can write. Includes `unready`. */
  readonly uncounted: readonly Condition[];
  /** Whether the node is unready because it reaches no quorum, which waiting for this node alone does not change. */
  readonly lacksQuorum: boolean;
}

export type StateFields = Pick<
  NodeStatus,
  | 'leader'
  | 'admitted'
  | 'removed'
  | 'joiningReplicas'
  | 'impairment'
  | 'fault'
  | 'stalled'
  | 'slowDisk'
  | 'resources'
>;

const cpuWaitPercentMax = 50;

/** Describes the lack of CPU time, if the node has waited for it most of the time. */
export function cpuShortageOf({
  resources,
}: {
  readonly resources?: Pick<NodeResources, 'cpuWaitPercent'> | undefined;
}): string | undefined {
  const { cpuWaitPercent = 0 } = resources ?? {};
  if (cpuWaitPercent <= cpuWaitPercentMax) return undefined;
  return `the process waits for a CPU ${cpuWaitPercent}% of the time; raise its CPU limit, or reduce the load on its host`;
}

/** A node without CPU time is late for everything, which its own checks take for a slow disk or link. */
export function withCause(symptom: Impairment, status: Pick<NodeStatus, 'resources'>): Impairment {
  const isDelay = symptom.kind === 'disk' || symptom.kind === 'behind';
  const reason = isDelay ? cpuShortageOf(status) : undefined;
  return reason === undefined ? symptom : { kind: 'cpu', reason };
}

export function nodeState(status: StateFields): NodeState {
  const conditions = conditionsOf(status);
  return {
    avoided: conditions.filter(({ type }) => !consequences[type].isPreferred),
    unready: conditions.filter(({ type }) => !consequences[type].isReady),
    uncounted: conditions.filter(({ type }) => !consequences[type].counts),
    lacksQuorum:
      status.fault?.kind === 'isolated' || conditions.some(({ type }) => type === 'leaderless'),
  };
}

function conditionsOf(status: StateFields): Condition[] {
  const { leader, admitted, removed, joiningReplicas = 0, impairment, fault, stalled } = status;
  const conditions: Condition[] = [];
  const add = (type: Condition['type'], name: string, reason: string): void => {
    const cause = withCause({ kind: name, reason }, status);
    conditions.push({ type, name: cause.kind, reason: cause.reason });
  };
  // A missing leader becomes a fault when an election should have ended.
  const isElecting = impairment !== undefined && fault === undefined;
  const isLeaderless = leader.leader === undefined && !isElecting;
  if (isLeaderless) add('leaderless', 'leader', 'this node has no known leader');
  if (!admitted) {
    const reason =
      removed === true
        ? 'this node was removed from the cluster'
        : 'the cluster has not admitted this node yet';
    add('unadmitted', 'admitted', reason);
  }
  if (joiningReplicas > 0)
    add('rejoining', 'replicas', 'replicas of named logs are still rejoining');
  if (fault !== undefined && !(isLeaderless && fault.kind === 'isolated'))
    add('faulty', fault.kind, fault.reason);
  if (impairment !== undefined) add('impaired', impairment.kind, impairment.reason);
  if (stalled !== undefined) add('full', 'space', stalled);
  if (status.slowDisk === true) add('slowDisk', 'disk', 'writes to its disk stall repeatedly');
  return conditions;
}
