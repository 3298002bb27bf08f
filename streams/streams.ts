/** Named streams of bytes over HTTP: the Durable Streams protocol on a log. */
import type { Logger } from '../common/logger.js';
import type { OptionTypes } from '../common/option-types.js';
import { checkOptions, optionTypes } from '../common/option-types.js';
import type { MachineLog } from '../machine/machine.js';
import type { Gateway, Permission, StreamAccess } from './http/gateway.js';
import type { RequestHandler } from './http/http.js';
import { requestHandler } from './http/http.js';
import { checkOrigins } from './http/origins.js';
import { openGateway } from './http/open-gateway.js';
import { enableTiering } from './tiering/enable.js';

export interface StreamsOptions {
  /** Where this node keeps the streams. Without it, they are in memory, and a restart reads the log again. */
  readonly directory?: string;
  /** Authorizes every request, whether or not the stream exists. Without it, everything is allowed. */
  readonly authorize?: (access: StreamAccess) => Permission | Promise<Permission>;
  /** How long a long poll waits for something new; 20 s by default. */
  readonly longPollMs?: number;
  /**
   * A catch-up response ends with the append that reaches this size, and the client continues at `Stream-Next-Offset`.
   * 256 MiB by default; `Infinity` for no limit. Server memory does not depend on it.
   */
  readonly catchUpBytesMax?: number;
  /** With tiering, stream data beyond this size leaves the store; 128 MiB by default. */
  readonly hotBytes?: number;
  /** As for `Machine.open`. */
  readonly acceptLineage?: number;
  /** Logger for failed requests and for the state machine behind the streams. */
  readonly logger?: Logger;
}

const streamsOptionTypes: OptionTypes<StreamsOptions> = {
  directory: optionTypes.text,
  authorize: optionTypes.callback,
  longPollMs: optionTypes.milliseconds,
  acceptLineage: optionTypes.number,
  catchUpBytesMax: optionTypes.limit,
  hotBytes: optionTypes.limit,
  logger: optionTypes.object,
};

const longPollMsDefault = 20_000;
const hotBytesDefault = 128 * 2 ** 20;

/** JavaScript clients decode a response into one string, which V8 limits to 512 MiB. */
const catchUpBytesMaxDefault = 256 * 2 ** 20;

export interface HandlerOptions {
  /** The path above all streams; `/v1/stream` by default. */
  readonly base?: string;
  /**
   * Other origins whose pages may use the streams, with credentials: `['https://app.example.com']`. By default, all
   * origins are allowed without credentials (`'*'`), unless CORS middleware in front of the handler restricts them.
   */
  readonly origins?: '*' | readonly string[];
}

const handlerOptionTypes: OptionTypes<HandlerOptions> = {
  base: optionTypes.text,
  origins: {
    what: "'*' or an array of origins",
    accepts: (value) => value === '*' || Array.isArray(value),
  },
};

/**
 * Named streams that every node of the cluster serves.
 *
 * ```js
 * import { createServer } from 'node:http';
 * import { Node, Streams } from '@loglog/loglog';
 *
 * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
 * const streams = await Streams.open(node);
 * const server = createServer(streams.handler());
 * await new Promise((resolve) => server.listen(0, resolve));
 * const url = `http://localhost:${server.address().port}/v1/stream/greetings`;
 * await fetch(url, { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: 'hello' });
 * console.log(await (await fetch(url)).text());
 * server.close();
 * await streams.close();
 * await node.stop();
 * ```
 */
export class Streams {
  readonly #gateway: Gateway;

  /**
   * Opens the streams of a cluster. `log` is a node in this process, or a client. Resolves when this node has every
   * stream.
   *
   * ```js
   * import { connect, Streams } from '@loglog/loglog';
   *
   * const client = await connect('localhost:7600');
   * const streams = await Streams.open(client, {
   *   directory: './streams', // without it, streams are in memory
   *   authorize: ({ action, path, headers }) => action === 'read' || headers.authorization === 'Bearer secret',
   * });
   * await streams.close();
   * await client.close();
   * ```
   */
  static async open(log: MachineLog, options: StreamsOptions = {}): Promise<Streams> {
    checkOptions('Streams.open', options, streamsOptionTypes);
    const { directory, authorize = () => true, longPollMs = longPollMsDefault, logger } = options;
    const { catchUpBytesMax = catchUpBytesMaxDefault, hotBytes = hotBytesDefault } = options;
    const settings = { longPollMs, catchUpBytesMax, hotBytes, authorize, logger };
    const gateway = await openGateway(log, settings, {
      acceptLineage: options.acceptLineage,
      ...(directory !== undefined && { directory }),
      ...(logger !== undefined && { logger }),
    });
    return new Streams(gateway);
  }

  /**
   * Lets old stream data leave the stores of all gateways. The cluster needs an archive. This cannot be undone, and
   * stops gateways of version 0.1.0. Calling it again is harmless.
   *
   * ```js
   * import { pathToFileURL } from 'node:url';
   * import { Node, Streams } from '@loglog/loglog';
   *
   * const archive = pathToFileURL('./archive').href;
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './tiered', archive });
   * await Streams.enableTiering(node);
   * await node.stop();
   * ```
   */
  static async enableTiering(log: MachineLog): Promise<void> {
    const client = 'client' in log ? log.client() : log;
    try {
      await enableTiering(client);
    } finally {
      if (client !== log) await client.close();
    }
  }

  private constructor(gateway: Gateway) {
    this.#gateway = gateway;
  }

  /**
   * Answers requests to URLs below `base`. It fits `http.createServer`, and frameworks that pass on Node's own request
   * and response. Nothing may have read the body before.
   *
   * ```js
   * import { createServer } from 'node:http';
   * import { connect, Streams } from '@loglog/loglog';
   *
   * const client = await connect('localhost:7600');
   * const streams = await Streams.open(client);
   * const server = createServer(streams.handler({ base: '/chats' })).listen(0);
   * server.close();
   * await streams.close();
   * await client.close();
   * ```
   */
  handler(options: HandlerOptions = {}): RequestHandler {
    checkOptions('handler', options, handlerOptionTypes);
    const { base = '/v1/stream', origins } = options;
    return requestHandler(
      this.#gateway,
      base.replace(/\/+$/, ''),
      origins && checkOrigins(origins),
    );
  }

  /**
   * Writes the streams to their directory, and ends live readers. The node goes on.
   *
   * ```js
   * import { connect, Streams } from '@loglog/loglog';
   *
   * const client = await connect('localhost:7600');
   * const streams = await Streams.open(client);
   * await streams.close();
   * await client.close();
   * ```
   */
  async close(): Promise<void> {
    await this.#gateway.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
