/** The built-in machines of a running node, served to the processes of its data directory until it stops. */
import { Scope, untilAborted } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Clock } from '../../common/clock.js';
import type { LossKind } from '../../common/directory-guard.js';
import type { Logger } from '../../common/logger.js';
import { Host } from '../../host/host.js';
import type { LogLogError } from '../../proto/errors.js';
import type { RelayHost } from '../../proto/relay.js';
import { openMachines } from '../machines.js';
import type { LinkServer } from './link-server.js';
import type { ServedNode } from './local-services.js';
import { LocalServices } from './local-services.js';
import type { SharedOptions } from './plan.js';

/** How long an owner that closes waits for the writes in progress. */
const drainMs = 1000;

export interface HostedNode extends ServedNode {
  readonly relays: RelayHost;
  readonly failed: Promise<LogLogError>;
  client(): Client;
}

export interface HostingParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  readonly options: SharedOptions;
  readonly links: LinkServer;
  /** See `ReplicaOptions`. */
  readonly privateSinceMs?: number | undefined;
  /** The signal of a scope. */
  readonly stopping: AbortSignal;
  /** What the node has lost of its directory, if anything. */
  readonly loss: () => LossKind | undefined;
  readonly onFullDisk: () => void;
  /** Called before the first call is served. */
  readonly onReady: (host: Host) => void;
  readonly onHandover: () => void;
  readonly stopListening: () => Promise<void>;
}

/** Resolves when the stores are closed, after `stopping` was aborted, the node has failed, or the owner has yielded. */
export async function serveMachines(node: HostedNode, parts: HostingParts): Promise<void> {
  const { clock, logger, links, directory, options, privateSinceMs, onFullDisk, stopping } = parts;
  const running = new Scope(clock, 'the node', {}, stopping);
  void node.failed.then((error) => running.abort(error));
  const clients = new HostClients(node);
  const log = { id: node.facts.id, logger, client: () => clients.open(), [internal]: node.relays };
  const host = new Host(log);
  try {
    const { hotBytes, acceptLineage } = options;
    await openMachines(host, {
      directory,
      streams: {
        ...(hotBytes !== undefined && { hotBytes }),
        ...(acceptLineage !== undefined && { acceptLineage }),
      },
      reportsFailedStore: true,
      onFullDisk,
      privateSinceMs,
      signal: running.signal,
    });
    const services = new LocalServices(node, options, logger, host.localHandlers);
    parts.onReady(host);
    links.serve(services);
    await untilAborted(links.yieldRequested, running.signal).catch(() => undefined);
    if (!stopping.aborted && running.reason !== undefined)
      links.tellFailure(running.reason, parts.loss());
    await parts.stopListening();
    await links.leave(running.signal.aborted ? 'closing' : 'yielding');
    if (links.hasSuccessor) parts.onHandover();
    await services.drain(clock, parts.loss() === undefined ? drainMs : 0);
    clients.closeIfNodeFails();
  } catch (error) {
    clients.closeIfNodeFails();
    await host.close().catch(() => undefined);
    if (stopping.aborted) return;
    throw running.reason ?? error;
  }
  await host.close();
}

/** The clients of the built-in machines. */
class HostClients {
  readonly #node: HostedNode;
  #open: Client[] = [];

  constructor(node: HostedNode) {
    this.#node = node;
  }

  open(): Client {
    const client = this.#node.client();
    this.#open = [...this.#open.filter((each) => !each[internal].isClosed()), client];
    return client;
  }

  /** The calls of a closing machine would otherwise retry until their timeouts, while the directory stays locked. */
  closeIfNodeFails(): void {
    void this.#node.failed.then(() =>
      Promise.allSettled(this.#open.map((client) => client.close({ timeoutMs: 0 }))),
    );
  }
}
