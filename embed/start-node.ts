/**
 * Starts a node in this thread, with the built-in machines that it is asked for. Every node starts here: the owner of a data
 * directory for `open`, `loglog serve`, `Node.start`, and the commands that restore or recover a directory.
 */
import { createClient } from '../client/client.js';
import { PortChannel } from '../client/transport/port-channel.js';
import { remoteService } from '../client/transport/remote-service.js';
import type { Transport } from '../client/transport/transport.js';
import { budgetBytes } from '../common/memory-limit.js';
import { systemMemoryLimit } from '../common/system.js';
import { LogLogError } from '../proto/errors.js';
import type { NodeStatus } from '../proto/node-status.js';
import type { Monitoring } from '../server/node/monitoring.js';
import type { Embedding } from '../server/node/node.js';
import { ServerNode } from '../server/node/node.js';
import type { StartOptions } from '../server/settings/options.js';
import { defaults, resolveOptions } from '../server/settings/options.js';
import { evictingCommand } from './directory/stopped.js';
import { factsOf } from './link/link.js';
import { localClientOptions, transportAs } from './local-client.js';
import type { HostedNode, MachineSettings } from './machines.js';
import { Machines } from './machines.js';

export interface NodeParts extends Embedding {
  /** Without it, the node serves only its logs. */
  readonly machines?: Omit<MachineSettings, 'directory' | 'logger'>;
  /** Runs when the node serves its logs, and before any store is opened. If it fails, the start fails. */
  readonly beforeMachines?: (node: StartedNode) => Promise<void>;
}

export interface StartedNode extends HostedNode, AsyncDisposable {
  readonly monitoring: Monitoring;
  status(this: void): Promise<NodeStatus>;
  /** Hands leadership over, syncs and closes. Close the machines first. Safe to call again. */
  stop(this: void): Promise<void>;
}

export interface NodeWithMachines extends StartedNode {
  readonly machines: Machines;
}

/**
 * Resolves when the node serves its logs. Its machines continue to open, because they may have to wait for a quorum. Leaves
 * nothing open if it fails.
 */
export function startNode(
  options: StartOptions,
  parts: NodeParts & Required<Pick<NodeParts, 'machines'>>,
): Promise<NodeWithMachines>;
export function startNode(options: StartOptions, parts?: NodeParts): Promise<StartedNode>;
export async function startNode(
  options: StartOptions,
  {
    machines,
    beforeMachines,
    memoryLimitBytes = systemMemoryLimit(),
    ...embedding
  }: NodeParts = {},
): Promise<StartedNode | NodeWithMachines> {
  const others = await transportToOthers(options);
  const { directory, logger } = options;
  const {
    recentBytesMax = budgetBytes(defaults.recentBytesMax, memoryLimitBytes),
    peerInflightBytesMax = budgetBytes(defaults.peerInflightBytesMax, memoryLimitBytes),
  } = options;
  const start = (): Promise<ServerNode> =>
    ServerNode.start({ ...options, recentBytesMax, peerInflightBytesMax }, others, {
      ...embedding,
      memoryLimitBytes,
    });
  const server = await (embedding.lock === undefined ? evictingCommand(directory, start) : start());
  const { service, failed, monitoring } = server;
  const stop = (): Promise<void> => server.stop();
  const node: StartedNode = {
    facts: factsOf(server),
    service,
    relays: service.relays,
    others,
    failed,
    monitoring,
    client: () =>
      createClient({
        ...localClientOptions(server, service, others),
        localLogger: logger,
        memoryLimitBytes,
      }),
    status: () => service.status({}, new AbortController().signal),
    stop,
    [Symbol.asyncDispose]: stop,
  };
  try {
    await beforeMachines?.(node);
    if (machines === undefined) return node;
    return { ...node, machines: new Machines(node, { ...machines, directory, logger }) };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** gRPC takes long to load, and a cluster of one has no other nodes. */
async function transportToOthers(options: StartOptions): Promise<Transport> {
  if (resolveOptions(options).peerListen !== undefined) return transportAs(options);
  const channel = new PortChannel({ send() {} });
  channel.abandon(new LogLogError('UNAVAILABLE', 'this cluster has no other node'), false);
  return { open: () => ({ service: remoteService(channel), close() {} }) };
}
