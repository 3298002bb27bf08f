/** Administrative calls to the leader. */
import type { MemberChange, TransferReply, TrimReply } from '../proto/service.js';
import { ask } from './calls.js';
import type { ClusterView } from './cluster-view.js';
import type { ReportStateReply, ReportStateRequest } from '../proto/space.js';

/** The timeout of one attempt. It is long because the leader reads the segments that it trims. */
const trimTimeoutMs = 60_000;

/** Longer than the leader waits for an unreachable member before it rejects the upgrade. */
const reclaimTimeoutMs = 15_000;

const reportTimeoutMs = 2000;

export async function transferLeadership(
  cluster: ClusterView,
  to: string | undefined,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<TransferReply> {
  await cluster.ready(signal);
  if (to !== undefined) cluster.checkMember(to);
  return ask(cluster, signal, {
    what: 'transferring leadership',
    route: { type: 'leader' },
    attemptTimeoutMs: timeoutMs,
    finalCodes: ['TRANSFER_FAILED'],
    ask: (service, attempt) =>
      service.transfer({ ...(to !== undefined && { to }), ...cluster.identity() }, attempt),
  });
}

export function trimLog(
  cluster: ClusterView,
  before: number,
  signal: AbortSignal,
): Promise<TrimReply> {
  return ask(cluster, signal, {
    what: 'trimming the log',
    route: { type: 'leader' },
    attemptTimeoutMs: trimTimeoutMs,
    finalCodes: ['OFFSET_BEYOND_END'],
    ask: (service, attempt) => service.trim({ before, ...cluster.identity() }, attempt),
  });
}

export async function enableReclaiming(cluster: ClusterView, signal: AbortSignal): Promise<void> {
  await ask(cluster, signal, {
    what: 'turning reclaiming on',
    route: { type: 'leader' },
    attemptTimeoutMs: reclaimTimeoutMs,
    ask: (service, attempt) => service.reclaim(cluster.identity(), attempt),
  });
}

export function reportState(
  cluster: ClusterView,
  request: ReportStateRequest,
  signal: AbortSignal,
): Promise<ReportStateReply> {
  return ask(cluster, signal, {
    what: 'reporting the size of the state',
    route: { type: 'leader' },
    attemptTimeoutMs: reportTimeoutMs,
    // Neither says anything about the node or the cluster: the leader is older, or the client is read-only.
    finalCodes: ['PROTOCOL_VERSION', 'PERMISSION_DENIED'],
    ask: (service, attempt) => service.reportState({ ...request, ...cluster.identity() }, attempt),
  });
}

export async function changeMembers(
  cluster: ClusterView,
  change: MemberChange,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<void> {
  const members = await ask(cluster, signal, {
    what: 'changing the membership',
    route: { type: 'leader' },
    attemptTimeoutMs: timeoutMs,
    ask: (service, attempt) => service.changeMembers({ change, ...cluster.identity() }, attempt),
  });
  cluster.noteMembers(members);
}
