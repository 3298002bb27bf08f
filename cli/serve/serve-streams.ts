/** `--streams`: named streams over HTTP, for `loglog dev` and `loglog serve`. */
import { Option } from 'commander';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { Logger } from '../../common/logger.js';
import { invalidAddress, splitAddress, splitList } from '../../common/parse/address.js';
import { invalidOrigin, parseOrigin } from '../../common/parse/origin.js';
import type { Client, Node, StreamsOptions } from '../../index.js';
import { Streams } from '../../index.js';
import { internal } from '../../client/internal.js';
import { openJobs } from '../../records/open-records.js';
import { LogLogError } from '../../proto/errors.js';
import type { StreamsSecurity } from '../../server/index.js';
import { parseBytes, parseCount, parseDuration } from '../shared/command-options.js';
import { deferredHandler } from './deferred-handler.js';
import { canShareAPort } from './http-threads.js';

/** The default port of the Durable Streams protocol. */
export const streamsPort = 4437;

const retryMs = 1000;

const threadsMax = 16;

export interface StreamsFlags {
  /** Host and port. */
  readonly streams?: string;
  readonly streamsOrigins?: readonly string[];
  /** Milliseconds. */
  readonly longPoll?: number;
  readonly streamsHotBytes?: number;
  readonly streamsThreads?: number;
}

export function longPollOption(): Option {
  return new Option('--long-poll <duration>', 'long-poll timeout for --streams (default: 20s)')
    .argParser(parseDuration)
    .helpGroup('Streams:');
}

export function hotBytesOption(): Option {
  return new Option(
    '--streams-hot-bytes <size>',
    'stream data kept locally with tiering (default: 128MiB)',
  )
    .argParser(parseBytes)
    .helpGroup('Streams:');
}

export function threadsOption(): Option {
  return new Option(
    '--streams-threads <count>',
    "threads that serve --streams, including the node's own (default: 1)",
  )
    .argParser(parseThreads)
    .helpGroup('Streams:');
}

function parseThreads(text: string): number {
  const count = parseCount('--streams-threads', text, threadsMax);
  if (count <= 2 || canShareAPort(process.platform, process.versions.node)) return count;
  throw new LogLogError(
    'CONFIG_INVALID',
    'more than 2 threads require Linux and Node.js 22.12 or later; upgrade Node.js, or use 2',
  );
}

export function streamsOriginsOption(): Option {
  return new Option('--streams-origins <origin,...>', 'web origins allowed to use --streams (CORS)')
    .argParser(parseOrigins)
    .helpGroup('Streams:');
}

function parseOrigins(list: string): string[] {
  return splitList(list).map((text) => {
    const origin = parseOrigin(text);
    if (origin === undefined) throw new LogLogError('CONFIG_INVALID', invalidOrigin(text));
    return origin;
  });
}

/** The server ends with the process. Closing the streams before saves reading the log again. */
export interface ServedStreams {
  readonly streams: Streams;
  /** The base URL of the streams. */
  readonly url: string;
}

interface StoreOptions {
  readonly directory: string;
  readonly hotBytes: number | undefined;
  readonly logger: Logger;
}

export async function serveStreams(
  log: Node | Client,
  address: string,
  security: StreamsSecurity,
  { longPoll, ...options }: StoreOptions & { readonly longPoll: number | undefined },
): Promise<ServedStreams> {
  const at = listenAddress(address);
  const opening = openStreams(log, options, {
    authorize: security.authorize,
    ...(longPoll !== undefined && { longPollMs: longPoll }),
  });
  const handling = opening.then((streams) => streams.handler({ origins: security.origins }));
  const server = security.createServer(deferredHandler(handling));
  const listening = listen(server, at, options.logger);
  const [streams, bound] = await Promise.all([opening, listening, handling]);
  return { streams, url: urlOf(bound, 'setSecureContext' in server) };
}

export function listenAddress(address: string): ListenAddress {
  const at = splitAddress(address);
  if (at === undefined) throw new LogLogError('CONFIG_INVALID', invalidAddress(address));
  return at;
}

export function urlOf(bound: string, isTls: boolean): string {
  return `${isTls ? 'https' : 'http'}://${bound}/v1/stream/`;
}

/** A node that serves streams also serves jobs and locks. Returns a function that ends that. */
export function serveJobs(
  node: Node,
  streams: Streams,
  directory: string,
  logger: Logger,
): () => Promise<void> {
  const client = node.client();
  const jobs = openJobs(client, logger, {
    node,
    directory,
    neighbors: streams[internal].service().neighbors,
  });
  return async () => {
    await jobs.close();
    await client.close();
  };
}

/** A node that starts alone waits for the others. */
export async function openStreams(
  log: Node | Client,
  { hotBytes, ...store }: StoreOptions,
  http: StreamsOptions = {},
): Promise<Streams> {
  const options = { ...http, ...store, ...(hotBytes !== undefined && { hotBytes }) };
  for (;;) {
    try {
      return await Streams.open(log, options);
    } catch (error) {
      if (!(error instanceof LogLogError) || error.retry === 'no') throw error;
      const { code, message: reason } = error;
      // The log stays available, and a store that is repaired or moved away needs no restart.
      if (code === 'DISK_FAILED' || code === 'DATA_CORRUPT')
        options.logger.warn({ code, reason }, 'cannot open the stream store; retrying');
      else options.logger.warn({ reason }, 'waiting for a leader to open streams');
      await sleep(retryMs);
    }
  }
}
