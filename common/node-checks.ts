/** Whether a node can do its work, in named checks: for probes, gRPC health checks and `loglog health`. */
import { LogLogError } from '../proto/errors.js';
import type { NodeStatus } from '../proto/service.js';

export interface Check {
  readonly name: string;
  /** Absent if the check passes. */
  readonly problem?: string;
}

/** What a node says of itself, or why it says nothing. Undefined until its log is open. */
export type KnownStatus = NodeStatus | LogLogError | undefined;

/** Whether clients can work with the node. A node with a full disk still serves reads, so it is ready. */
export function readinessOf(status: KnownStatus): readonly Check[] {
  if (status === undefined) {
    const waiting = 'waits for the log';
    return [
      { name: 'log', problem: 'still being opened' },
      ...['serving', 'leader', 'admitted'].map((name) => ({ name, problem: waiting })),
    ];
  }
  if (status instanceof LogLogError) {
    const unknown = 'not known';
    return [
      { name: 'log' },
      { name: 'serving', problem: status.message },
      ...['leader', 'admitted'].map((name) => ({ name, problem: unknown })),
    ];
  }
  const { joiningReplicas = 0, impairment, fault } = status;
  // A node reports a missing leader as a fault only when an election should have ended.
  const isElecting = impairment !== undefined && fault === undefined;
  const hasLeader = status.leader.leader !== undefined;
  const isNamed = fault !== undefined && (hasLeader || fault.kind !== 'isolated');
  const joining = 'replicas of named logs are still rejoining';
  return [
    { name: 'log' },
    { name: 'serving' },
    check('leader', hasLeader || isElecting, 'this node has no known leader'),
    check(
      'admitted',
      status.admitted,
      status.removed === true
        ? 'this node was removed from the cluster'
        : 'the cluster has not admitted this node yet',
    ),
    ...(joiningReplicas > 0 ? [{ name: 'replicas', problem: joining }] : []),
    ...(isNamed ? [{ name: fault.kind, problem: fault.reason }] : []),
  ];
}

export function isPassed(checks: readonly Check[]): boolean {
  return checks.every(({ problem }) => problem === undefined);
}

function check(name: string, isGood: boolean, problem: string): Check {
  return { name, ...(!isGood && { problem }) };
}
