/** Named streams of bytes over HTTP: the Durable Streams protocol on a log. */
import type { Logger } from '../common/logger.js';
import type { OptionTypes } from '../common/option-types.js';
import { checkOptions, optionTypes } from '../common/option-types.js';
import { systemClock, systemRandom } from '../common/system.js';
import type { MachineLog } from '../machine/machine.js';
import { Machine } from '../machine/machine.js';
import type { Permission, StreamAccess } from './http/gateway.js';
import { Gateway } from './http/gateway.js';
import type { RequestHandler } from './http/http.js';
import { requestHandler } from './http/http.js';
import { Watchers } from './http/watchers.js';
import type { Applied } from './state.js';
import { applyCommand } from './state.js';

export interface StreamsOptions {
  /** Where this node keeps the streams. Without it, they are in memory, and a restart reads the log again. */
  readonly directory?: string;
  /** Decides about every request, before anything is looked up. Without it, everything is allowed. */
  readonly authorize?: (access: StreamAccess) => Permission | Promise<Permission>;
  /** How long a long poll waits for something new; 20 s by default. */
  readonly longPollMs?: number;
  /** Logger for failed requests. */
  readonly logger?: Logger;
}

const streamsOptionTypes: OptionTypes<StreamsOptions> = {
  directory: optionTypes.text,
  authorize: optionTypes.callback,
  longPollMs: optionTypes.milliseconds,
  logger: optionTypes.object,
};

const longPollMsDefault = 20_000;

export interface HandlerOptions {
  /** The path above all streams; `/v1/stream` by default. */
  readonly base?: string;
}

const handlerOptionTypes: OptionTypes<HandlerOptions> = { base: optionTypes.text };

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
  readonly #machine: Machine<Applied>;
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
    const watchers = new Watchers(systemClock);
    const machine = await Machine.open<Applied>(log, {
      name: 'streams',
      ...(directory !== undefined && { directory }),
      apply(command) {
        const applied = applyCommand(command);
        watchers.notify(applied.changed);
        return applied;
      },
    });
    machine.on('stopped', ({ code, message }) => {
      logger?.error({ code, reason: message }, 'streams state machine stopped');
    });
    const world = { clock: systemClock, random: systemRandom };
    return new Streams(
      machine,
      new Gateway({ machine, watchers, ...world, longPollMs, authorize, logger }),
    );
  }

  private constructor(machine: Machine<Applied>, gateway: Gateway) {
    this.#machine = machine;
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
    return requestHandler(this.#gateway, (options.base ?? '/v1/stream').replace(/\/+$/, ''));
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
    this.#gateway.parts.watchers.close();
    await this.#machine.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
