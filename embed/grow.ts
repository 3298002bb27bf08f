/** Adds the nodes of the option `peers` to a cluster. */
import type { CallOptions } from '../common/call-scope.js';
import { sleep } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import type { Logger } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import type { NodeStatus } from '../proto/node-status.js';

const retryMs = 1000;

/** The containers of one deployment can start this far apart. */
const warningDelayMs = 30_000;

type Peers = Readonly<Record<string, string>>;

export interface GrowingNode {
  readonly id: string;
  status(): Promise<NodeStatus>;
  client(): Client;
}

/** See `Node.grow`. */
export async function grow(node: GrowingNode, peers: Peers, options: CallOptions): Promise<void> {
  const { nodes } = await node.status();
  const voters = nodes.filter(({ votes }) => votes).map(({ id }) => id);
  const wanted = Object.keys(peers);
  if (!voters.includes(node.id) || voters.some((id) => !wanted.includes(id))) {
    const message = `the voters are ${voters.join(', ')}; call grow on one of them, with peers that lists them and the new nodes`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  const client = node.client();
  try {
    const newcomers = Object.entries(peers).filter(([id]) => !voters.includes(id));
    await addLearners(client, newcomers, options);
    await client.changeMembers({ type: 'voters', voters: wanted }, options);
  } finally {
    await client.close();
  }
}

/** An absent node does not keep the others out. Throws CHANGE_REJECTED with the reason for each node that was not added. */
async function addLearners(
  client: Client,
  nodes: readonly (readonly [id: string, address: string])[],
  options: CallOptions,
): Promise<void> {
  const rejections: LogLogError[] = [];
  for (const [id, address] of nodes) {
    try {
      await client.changeMembers({ type: 'add', id, address }, options);
    } catch (cause) {
      const error = asLogLogError(cause);
      if (error.code !== 'CHANGE_REJECTED') throw error;
      rejections.push(error);
    }
  }
  const [first] = rejections;
  if (first === undefined) return;
  throw new LogLogError(first.code, rejections.map(({ message }) => message).join('; '), first);
}

/**
 * Only the sole voter acts. In a larger cluster, `peers` may be outdated, and must not undo an operator's change.
 * The node serves meanwhile, however late the others start.
 */
export async function growFromOne(
  node: GrowingNode,
  peers: Peers,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const warningMs = systemClock.monotonicMs() + warningDelayMs;
  while (Object.keys(peers).length > 1 && !signal.aborted) {
    try {
      const voters = (await node.status()).nodes.filter(({ votes }) => votes);
      if (voters.length === 1 && voters[0]?.id === node.id) await grow(node, peers, { signal });
      return;
    } catch (error) {
      if (signal.aborted) return;
      const { code, message: reason } = asLogLogError(error);
      const level = systemClock.monotonicMs() < warningMs ? 'info' : 'warn';
      logger[level](
        { code, reason },
        'cannot grow the cluster yet; start the other nodes in peers',
      );
      await sleep(systemClock, retryMs, signal).catch(() => undefined);
    }
  }
}
