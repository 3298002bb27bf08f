/** The streams and jobs of a running node, served to the processes of its data directory until it stops. */
import { join } from 'node:path';
import { deferred, Scope, sleep, timeoutMsMax, untilAborted } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { jobsService } from '../../jobs/service/endpoint.js';
import { JobHost } from '../../jobs/service/job-host.js';
import { relayHandler } from '../../jobs/service/relay.js';
import { isDiskFull } from '../../machine/failures.js';
import { opening } from '../../machine/machine-options.js';
import type { LogLogError } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';
import type { RelayHost } from '../../proto/relay.js';
import { warnIfSlow } from '../../streams/open-streams.js';
import { canRetryOpening } from '../../streams/service/root-gateway.js';
import { streamsService } from '../../streams/shards/relay-frames.js';
import { Streams } from '../../streams/streams.js';
import { Cleanup } from '../cleanup.js';
import type { LinkServer } from './link-server.js';
import type { ServedNode } from './local-services.js';
import { LocalServices } from './local-services.js';
import type { SharedOptions } from './plan.js';

const retryMs = 1000;

/** How long an owner that closes waits for the writes of other processes, and then for its own appends. */
const drainMs = 1000;

export interface HostedNode extends ServedNode {
  readonly relays: RelayHost;
  readonly failed: Promise<LogLogError>;
  client(): Client;
}

export interface HostingParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly links: LinkServer;
  /** Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  readonly options: SharedOptions;
  /** See `ReplicaOptions`. */
  readonly privateSinceMs?: number | undefined;
  /** The signal of a scope. */
  readonly stopping: AbortSignal;
  readonly onReady: () => void;
  readonly onHandover: () => void;
  readonly stopListening: () => Promise<void>;
}

/** Resolves when the stores are closed, after `stopping` was aborted or the node has failed. */
export async function host(node: HostedNode, parts: HostingParts): Promise<void> {
  const { clock, logger, links, directory, options, privateSinceMs, stopping } = parts;
  const running = new Scope(clock, 'the node', {}, stopping);
  void node.failed.then((error) => running.abort(error));
  const cleanup = new Cleanup();
  try {
    const log = { id: node.facts.id, logger, client: () => node.client(), [internal]: node.relays };
    const streams = await openStreams(log, parts, running.signal);
    cleanup.add(() => streams.close());
    const client = node.client();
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
    await untilAborted(deferred().promise, running.signal).catch(() => undefined);
    if (!stopping.aborted && running.reason !== undefined) links.tellFailure(running.reason);
    await parts.stopListening();
    await links.leave();
    if (links.hasSuccessor) parts.onHandover();
    await services.drain(clock, drainMs);
  } catch (error) {
    await cleanup.run().catch(() => undefined);
    if (stopping.aborted) return;
    throw running.reason ?? error;
  }
  await cleanup.run();
}

/** Waits for a quorum, for disk space, and for a new node to receive its streams, as `serve` does. */
async function openStreams(
  log: Parameters<typeof Streams.open>[0],
  { clock, logger, directory, options: { hotBytes, acceptLineage } }: HostingParts,
  signal: AbortSignal,
): Promise<Streams> {
  const options = {
    logger,
    directory: directory === undefined ? null : join(directory, 'streams'),
    ...(hotBytes !== undefined && { hotBytes }),
    ...(acceptLineage !== undefined && { acceptLineage }),
    [opening]: { signal, timeoutMs: timeoutMsMax },
  };
  const slow = warnIfSlow(clock, logger);
  for (let hasWarned = false; ;) {
    try {
      const streams = await Streams.open(log, options);
      slow.cancel();
      return streams;
    } catch (error) {
      if (signal.aborted || !canRetryOpening(error)) {
        slow.cancel();
        throw error;
      }
      if (isDiskFull(error) && !hasWarned) {
        slow.cancel();
        const { message: reason } = asLogLogError(error);
        logger.warn({ reason }, 'the stream store needs disk space; waiting');
        hasWarned = true;
      }
      await sleep(clock, retryMs, signal).catch(() => undefined);
    }
  }
}
