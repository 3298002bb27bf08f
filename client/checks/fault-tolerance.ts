/** How many hosts may be lost, and which hosts do not count toward that. */
import type { ClusterStatus } from '../calls.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { GrowthStatus, NodeStatus } from '../../proto/node-status.js';
import type { LogsCheck } from './catalogue-checks.js';
import { unadoptedMachineLogs } from './catalogue-checks.js';
import type { Finding } from './finding-kinds.js';
import { isCounted } from './machine-log-checks.js';

export interface FaultTolerance {
  /** Any this many further hosts may fail, and every checked log keeps a quorum. */
  readonly hosts: number;
  readonly text: string;
}

export function faultTolerance(status: ClusterStatus, check: LogsCheck): FaultTolerance {
  const healthy = connectedNodes(status);
  const voters = status.nodes.filter(({ votes }) => votes).map(({ id }) => id);
  let hosts = status.leader === null ? 0 : spareVoters(voters, healthy);
  let limit = '';
  for (const { log, members = [] } of check.logs) {
    const working = log.replicas
      .filter(({ node, running, problem }) => running && !problem && healthy.includes(node))
      .map(({ node }) => node)
      .filter((node) => !members.some((member) => member.id === node && !isCounted(member)));
    // The catalogue does not say which replicas vote during a move.
    const isSettled = log.state === 'ready' && log.leader !== undefined;
    const spare = isSettled ? spareVoters(log.nodes, working) : 0;
    if (spare >= hosts) continue;
    hosts = spare;
    limit = `, limited by log ${log.name}${log.state === 'ready' ? '' : ` (${log.state})`}`;
  }
  if (unadoptedMachineLogs(check).length > 0)
    [hosts, limit] = [0, `, limited by log ${machineLogName} (unregistered)`];
  const total = new Set(
    [...status.nodes, ...(growthIn(status)?.nonVoters ?? [])].map(({ id }) => id),
  ).size;
  const isPartial = check.failure !== undefined || check.hiddenCount > 0;
  const scope = isPartial ? '; some logs were not checked' : '';
  return {
    hosts,
    text: `${hosts} of ${total} ${total === 1 ? 'host' : 'hosts'} may be lost${limit}${scope}`,
  };
}

/** Such voters serve as long as both reach the leader, but cannot elect another one together. */
export function linkFindings(status: ClusterStatus): Finding[] {
  return brokenLinks(status).map(([one, other]) => ({
    kind: 'disconnected',
    text: `${one} and ${other} are not connected; check the peer port between them`,
  }));
}

/** Outside an automatic growth, a learner or an outdated list of peers is the operator's choice. */
export function growthFindings(status: ClusterStatus, { logs }: LogsCheck): Finding[] {
  const { nonVoters = [], automatic = false } = growthIn(status) ?? {};
  const isAlone = status.nodes.filter(({ votes }) => votes).length === 1;
  const kind = automatic && isAlone ? 'growthIncomplete' : 'nonVoter';
  const growing = status.nodes.filter((node) => node.reachable && node.growth?.automatic);
  // The reserved log has a finding of its own, also outside an automatic growth.
  const unreplicated = logs
    .filter(({ log }) => log.name !== machineLogName)
    .filter(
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

function countedNodes({ nodes }: ClusterStatus): NodeStatus[] {
  return nodes.filter((node) => node.reachable).filter(isCounted);
}

/** Both ends must report the link, since one of them may have just started. */
function brokenLinks(status: ClusterStatus): (readonly [string, string])[] {
  const silent = new Map(
    countedNodes(status).map(({ nodeId, peerLinks }) => [nodeId, peerLinks?.silent ?? []]),
  );
  return [...silent].flatMap(([one, others]) =>
    others
      .filter((other) => one < other && silent.get(other)?.includes(one))
      .map((other) => [one, other] as const),
  );
}

/** The nodes that count, without one end of each broken link. */
function connectedNodes(status: ClusterStatus): string[] {
  const ids = new Set(countedNodes(status).map(({ nodeId }) => nodeId));
  for (const [one, other] of brokenLinks(status)) if (ids.has(one)) ids.delete(other);
  return [...ids];
}

function spareVoters(voters: readonly string[], working: readonly string[]): number {
  const quorum = Math.floor(voters.length / 2) + 1;
  return Math.max(0, voters.filter((id) => working.includes(id)).length - quorum);
}

function growthIn({ nodes, leader }: ClusterStatus): GrowthStatus | undefined {
  const node = nodes.find(({ id }) => id === leader);
  return node?.reachable ? node.growth : undefined;
}
