/** What every client on a node of this process or data directory needs. */
import type { ClientOptions } from '../client/client.js';
import type { Transport } from '../client/transport/transport.js';
import { withLocalNode } from '../client/transport/transport.js';
import {
  backgroundTimers,
  emitWarning,
  processName,
  systemClock,
  systemMemoryLimit,
  systemRandom,
} from '../common/system.js';
import type { NodeApi } from '../proto/methods.js';
import type { NodeOptions } from '../server/index.js';
import type { NodeFacts } from './link/link.js';

export type LocalNode = Pick<NodeFacts, 'id' | 'address' | 'clusterId'>;

/** The client calls `service` for this node, and reaches the rest of the cluster through `others`. */
export function localClientOptions(
  { id, address, clusterId }: LocalNode,
  service: NodeApi,
  others: Transport,
): ClientOptions {
  return {
    transport: withLocalNode(address, service, others),
    seeds: [address],
    clock: systemClock,
    backgroundTimers,
    emitWarning,
    processName: processName(),
    memoryLimitBytes: systemMemoryLimit(),
    random: systemRandom,
    clusterId,
    localNode: id,
  };
}

/**
 * To the other nodes, with this node's certificate. It uses no HTTP proxy, because the peer links do not either. Like the
 * server, it is loaded only by the processes that need it.
 */
export async function transportAs({
  tls,
  secret,
}: Pick<NodeOptions, 'tls' | 'secret'>): Promise<Transport> {
  const { openGrpcTransport } = await import('../client/transport/grpc-transport.js');
  return openGrpcTransport({ ...(tls !== undefined && { tls }), secret });
}
