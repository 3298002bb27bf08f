/** Follows the start of the streams of `loglog serve`, serves them over HTTP if asked to, and closes the built-in machines. */
import type { NodeWithMachines } from '../../embed/start-node.js';
import type { Logger, Streams } from '../../index.js';
import type { LogLogError } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';
import type { StartOptions } from '../../server/index.js';
import { openStreamsSecurity } from '../../server/index.js';
import { HttpThreads } from './http-threads.js';
import type { ProcessOptions } from './serve-options.js';
import type { ServedStreams } from './serve-streams.js';
import { listenAddress, serveStreams, urlOf } from './serve-streams.js';
import { announce } from './service-output.js';

export interface NodeStreams {
  /** Resolves if the port of `--streams` cannot be served. The node has stopped then. */
  readonly failed: Promise<LogLogError>;
  readonly opened: () => Streams | undefined;
  close(): Promise<void>;
}

export interface ListeningThreads {
  readonly threads: HttpThreads;
  readonly url: string;
}

/**
 * Undefined if the node's own thread serves HTTP. It precedes the start of the node, which would otherwise report that it
 * is ready while the threads are still loading.
 */
export async function listenOnThreads(
  { logger: _logger, ...security }: StartOptions,
  { streams: address, streamsThreads = 1, streamsOrigins: origins, longPoll }: ProcessOptions,
  logger: Logger,
): Promise<ListeningThreads | undefined> {
  if (address === undefined || streamsThreads === 1) return undefined;
  const settings = { address, security, origins, longPollMs: longPoll };
  const threads = new HttpThreads(streamsThreads - 1, settings, logger);
  const hasTls = (security.tls ?? security.secret) !== undefined;
  return { threads, url: urlOf(await threads.listen(listenAddress(address)), hasTls) };
}

export function startStreams(
  node: NodeWithMachines,
  options: StartOptions,
  flags: ProcessOptions,
  logger: Logger,
  listening: ListeningThreads | undefined,
): NodeStreams {
  const { facts, machines } = node;
  let opened: Streams | undefined;
  let isClosing = false;
  let denials = 0;
  node.monitoring.access.includeStreamDenials(() => listening?.threads.denials ?? denials);
  const failed = new Promise<LogLogError>((resolve) => {
    const fail = async (error: unknown): Promise<void> => {
      await node.stop();
      resolve(asLogLogError(error));
    };
    const open = async (address: string): Promise<ServedStreams> => {
      if (listening === undefined) {
        const security = await openStreamsSecurity(address, options, logger, flags.streamsOrigins, {
          onDenied: () => (denials += 1),
        });
        return serveStreams(machines.streams(), address, security, logger);
      }
      const streams = await machines.streams();
      await listening.threads.open(facts, streams);
      return { streams, url: listening.url };
    };
    void listening?.threads.failed.then(fail);
    if (flags.streams === undefined) {
      machines.streams().then(
        (streams) => (opened = streams),
        (error: unknown) => {
          const { code, message: reason } = asLogLogError(error);
          if (!isClosing) logger.error({ code, reason }, 'this node cannot serve streams');
        },
      );
      return;
    }
    open(flags.streams)
      .then((started) => {
        opened = started.streams;
        announce(`${facts.id} serves streams below ${started.url}`);
      })
      .catch(fail);
  });
  const close = async (): Promise<void> => {
    isClosing = true;
    // Streams that are still waiting for a quorum end with the process.
    if (flags.streams !== undefined && opened === undefined) return;
    await listening?.threads.close();
    await machines.close();
  };
  return { failed, opened: () => opened, close };
}
