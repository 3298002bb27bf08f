/** The streams and jobs of a running node, served to the processes of its data directory until it stops. */
import { join } from 'node:path';
import { Scope, untilAborted } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { LossKind } from '../../common/directory-guard.js';
import { jobsService } from '../../records/service/endpoint.js';
import { JobHost } from '../../records/service/record-host.js';
import { relayHandler } from '../../records/service/relay.js';
import type { LogLogError } from '../../proto/errors.js';
import type { RelayHost } from '../../proto/relay.js';
import { streamsService } from '../../streams/shards/relay-frames.js';
import { Cleanup } from '../cleanup.js';
import type { LinkServer } from './link-server.js';
import type { ServedNode } from './local-services.js';
import { LocalServices } from './local-services.js';
import type { RootStreamsParts } from './root-streams.js';
import { openRootStreams } from './root-streams.js';

/** How long an owner that closes waits for the writes in progress, and then for its own appends. */
const drainMs = 1000;

export interface HostedNode extends ServedNode {
  readonly relays: RelayHost;
  readonly failed: Promise<LogLogError>;
  client(): Client;
}

export interface HostingParts extends RootStreamsParts {
  readonly links: LinkServer;
  /** See `ReplicaOptions`. */
  readonly privateSinceMs?: number | undefined;
  /** The signal of a scope. */
  readonly stopping: AbortSignal;
  /** What the node has lost of its directory, if anything. */
  readonly loss: () => LossKind | undefined;
  readonly onReady: () => void;
  readonly onHandover: () => void;
  readonly stopListening: () => Promise<void>;
}

/** Resolves when the stores are closed, after `stopping` was aborted, the node has failed, or the owner has yielded. */
export async function host(node: HostedNode, parts: HostingParts): Promise<void> {
  const { clock, logger, links, directory, options, privateSinceMs, stopping } = parts;
  const running = new Scope(clock, 'the node', {}, stopping);
  void node.failed.then((error) => running.abort(error));
  const cleanup = new Cleanup();
  const clients = new HostClients(node);
  try {
    const log = {
      id: node.facts.id,
      logger,
      client: () => clients.open(),
      [internal]: node.relays,
    };
    const streams = await openRootStreams(log, parts, running.signal);
    cleanup.add(() => streams.close());
    const client = clients.open();
    cleanup.add(() => client.close({ timeoutMs: drainMs }));
    const { neighbors, localHandler } = streams[internal].service();
    const stored = directory === undefined ? {} : { directory: join(directory, 'jobs') };
    const jobs = new JobHost({
      ...stored,
      log,
      client,
      relays: node.relays,
      neighbors,
      privateSinceMs,
      logger,
    });
    cleanup.add(() => jobs.close());
    const services = new LocalServices(node, options, logger, {
      [streamsService]: localHandler,
      [jobsService]: relayHandler(jobs, jobs.attendees, true),
    });
    links.serve(services);
    parts.onReady();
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
    await cleanup.run().catch(() => undefined);
    if (stopping.aborted) return;
    throw running.reason ?? error;
  }
  await cleanup.run();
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
