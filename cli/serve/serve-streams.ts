/** `--streams`: named streams over HTTP, for `loglog dev` and `loglog serve`. */
import { internal } from '../../client/internal.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { Logger } from '../../common/logger.js';
import { invalidAddress, splitAddress } from '../../common/parse/address.js';
import type { Streams } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { StreamsSecurity } from '../../server/index.js';
import { parseCount } from '../shared/command-options.js';
import { deferredHandler } from './deferred-handler.js';
import { canShareAPort } from './http-threads.js';

/** The default port of the Durable Streams protocol. */
export const streamsPort = 4437;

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

export function parseThreads(text: string): number {
  const count = parseCount('--streams-threads', text, threadsMax);
  if (count <= 2 || canShareAPort(process.platform, process.versions.node)) return count;
  throw new LogLogError(
    'CONFIG_INVALID',
    'more than 2 threads require Linux and Node.js 22.12 or later; upgrade Node.js, or use 2',
  );
}

/** The server ends with the process. Closing the host before saves reading the log again. */
export interface ServedStreams {
  readonly streams: Streams;
  /** The base URL of the streams. */
  readonly url: string;
}

/** Listens at once. Requests wait until the streams are open. */
export async function serveStreams(
  opening: Promise<Streams>,
  address: string,
  security: StreamsSecurity,
  logger: Logger,
): Promise<ServedStreams> {
  const at = listenAddress(address);
  const handling = opening.then((streams) =>
    streams[internal].withRule(security.authorize).handler(security.handlerOptions),
  );
  const server = security.createServer(deferredHandler(handling));
  const listening = listen(server, at, logger);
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
