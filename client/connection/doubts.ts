/** Decides from a status reply whether a new session might lead to a better process than the current one. */
import { LogLogError } from '../../proto/errors.js';
import type { NodeStatus } from '../../proto/node-status.js';

/**
 * - `misdirected`: another node or cluster answers. A proxy or NAT may be the cause, so the address is dialled again.
 * - `outdated`: the name may have moved on. It is dialled again only if it no longer has the session's endpoint, because
 *   all clients of a cluster have this doubt during an election.
 */
export type Doubt = 'misdirected' | 'outdated';

/** `expectedNode` is the node that has answered at the address before. */
export function doubtIn(
  reply: NodeStatus | LogLogError,
  address: string,
  expectedNode: string | undefined,
): Doubt | undefined {
  if (reply instanceof LogLogError)
    return reply.code === 'WRONG_CLUSTER' ? 'misdirected' : 'outdated';
  const advertisers = reply.nodes.filter((node) => node.address === address);
  const isOwnAddress = advertisers.some(({ id }) => id === reply.nodeId);
  if (advertisers.length > 0 && !isOwnAddress) return 'misdirected';
  if (reply.leader.leader === undefined || reply.removed === true) return 'outdated';
  return isOwnAddress || reply.nodeId === (expectedNode ?? reply.nodeId) ? undefined : 'outdated';
}

export function isSameNode(one: NodeStatus, other: NodeStatus | LogLogError): boolean {
  if (other instanceof LogLogError) return false;
  return one.clusterId === other.clusterId && one.nodeId === other.nodeId;
}
