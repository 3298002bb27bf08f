/** Serves a running node and its built-in machines to the processes of its data directory, until it stops. */
import { Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import type { LossKind } from '../../common/directory-guard.js';
import type { Logger } from '../../common/logger.js';
import type { Host } from '../../host/host.js';
import type { HostedNode, Machines } from '../machines.js';
import type { LinkServer } from './link-server.js';
import { LocalServices } from './local-services.js';
import type { SharedOptions } from './plan.js';

/** How long an owner that closes waits for the writes in progress. */
const drainMs = 1000;

export interface HostingParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: SharedOptions;
  readonly links: LinkServer;
  /** The signal of a scope. */
  readonly stopping: AbortSignal;
  /** What the node has lost of its directory, if anything. */
  readonly loss: () => LossKind | undefined;
  /** Called before the first call is served. */
  readonly onReady: (host: Host) => void;
  readonly onHandover: () => void;
  readonly stopListening: () => Promise<void>;
}

/** Resolves when the stores are closed, after `stopping` was aborted, the node has failed, or the owner has yielded. */
export async function serveMachines(
  node: HostedNode,
  machines: Machines,
  parts: HostingParts,
): Promise<void> {
  const { clock, logger, links, options, stopping } = parts;
  const running = new Scope(clock, 'the node', {}, stopping);
  void node.failed.then((error) => running.abort(error));
  const { host, keyStamps } = machines;
  try {
    await untilAborted(machines.streams(), running.signal);
    const services = new LocalServices(
      node,
      options,
      logger,
      host.localHandlers,
      keyStamps?.counters,
    );
    parts.onReady(host);
    links.serve(services);
    await untilAborted(links.yieldRequested, running.signal).catch(() => undefined);
    if (!stopping.aborted && running.reason !== undefined)
      links.tellFailure(running.reason, parts.loss());
    await parts.stopListening();
    await links.leave(running.signal.aborted ? 'closing' : 'yielding');
    if (links.hasSuccessor) parts.onHandover();
    await services.drain(clock, parts.loss() === undefined ? drainMs : 0);
  } catch (error) {
    await machines.close().catch(() => undefined);
    if (stopping.aborted) return;
    throw running.reason ?? error;
  }
  await machines.close();
}
