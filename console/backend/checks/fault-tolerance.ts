/** How many hosts may be lost, and which hosts do not count toward that. */
import type { ClusterStatus } from '../../../client/calls.js';
import { isPassed, readinessOf } from '../../../common/node-checks.js';
import type { GrowthStatus } from '../../../proto/service.js';
import type { LogsCheck } from './catalogue-checks.js';
import type { Finding } from './finding-kinds.js';

export interface FaultTolerance {
  /** Any this many further hosts may fail, and every checked log keeps a quorum. */
  readonly hosts: number;
  readonly text: string;
}

export function faultTolerance(status: ClusterStatus, check: LogsCheck): FaultTolerance {
  const healthy = status.nodes
    .filter((node) => node.reachable && node.stalled === undefined && isPassed(readinessOf(node)))
    .map(({ id }) => id);
  const voters = status.nodes.filter(({ votes }) => votes).map(({ id }) => id);
  let hosts = status.leader === null ? 0 : spareVoters(voters, healthy);
  let limit = '';
  for (const { log } of check.logs) {
    const working = log.replicas
      .filter(({ node, running, problem }) => running && !problem && healthy.includes(node))
      .map(({ node }) => node);
    // The catalogue does not say which replicas vote during a move.
    const isSettled = log.state === 'ready' && log.leader !== undefined;
    const spare = isSettled ? spareVoters(log.nodes, working) : 0;
    if (spare >= hosts) continue;
    hosts = spare;
    limit = `, limited by log ${log.name}${log.state === 'ready' ? '' : ` (${log.state})`}`;
  }
  const total = new Set(
    [...status.nodes, ...(growthIn(status)?.nonVoters ?? [])].map(({ id }) => id),
  ).size;
  const isPartial = check.failure !== undefined || check.hiddenCount > 0;
  const scope = isPartial ? '; some named logs were not checked' : '';
  return {
    hosts,
    text: `${hosts} of ${total} ${total === 1 ? 'host' : 'hosts'} may be lost${limit}${scope}`,
  };
}

/** Outside an automatic growth, a learner or an outdated list of peers is the operator's choice. */
export function growthFindings(status: ClusterStatus, { logs }: LogsCheck): Finding[] {
  const { nonVoters = [], automatic = false } = growthIn(status) ?? {};
  const isAlone = status.nodes.filter(({ votes }) => votes).length === 1;
  const kind = automatic && isAlone ? 'growthIncomplete' : 'nonVoter';
  const growing = status.nodes.filter((node) => node.reachable && node.growth?.automatic);
  const unreplicated = logs.filter(
    ({ log }) => log.state === 'moving' || (log.replicaCount > 1 && log.nodes.length === 1),
  );
  return [
    ...nonVoters.map(({ id, reason }): Finding => ({
      kind,
      text: `${id} does not vote: ${reason}`,
    })),
    ...(growing.length > 0 && !isAlone ? unreplicated : []).map(({ log }): Finding => ({
      kind: 'growthIncomplete',
      text: `log ${log.name} has not been copied to the new nodes yet`,
    })),
  ];
}

function spareVoters(voters: readonly string[], working: readonly string[]): number {
  const quorum = Math.floor(voters.length / 2) + 1;
  return Math.max(0, voters.filter((id) => working.includes(id)).length - quorum);
}

function growthIn({ nodes, leader }: ClusterStatus): GrowthStatus | undefined {
  const node = nodes.find(({ id }) => id === leader);
  return node?.reachable ? node.growth : undefined;
}
