/** Serves the calls of a data directory's processes: to the node, to the other nodes, and to the streams and jobs. */
import { deferred } from '../../common/call-scope.js';
import type { Connection, Transport } from '../../client/transport/transport.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { LocalCall } from '../../proto/local-relay.js';
import type { NodeApi } from '../../proto/methods.js';
import type { CallServer, FromNode, Sender } from '../../proto/port.js';
import type { RelayHandler } from '../../proto/relay.js';
import { servePort } from '../../server/api/port-server.js';
import type { NodeFacts } from '../link/link.js';
import type { SharedOptions } from './plan.js';

export interface ServedNode {
  readonly facts: NodeFacts;
  readonly service: NodeApi;
  /** To the other nodes of the cluster. */
  readonly others: Transport;
}

export class LocalServices {
  readonly node: NodeFacts;
  readonly options: SharedOptions;
  readonly keyStamps: Int32Array | undefined;
  readonly #hosted: ServedNode;
  readonly #logger: Logger;
  readonly #handlers: ReadonlyMap<string, RelayHandler>;
  /** Relayed writes in progress. */
  #writes = 0;
  #drained: (() => void) | undefined;

  constructor(
    hosted: ServedNode,
    options: SharedOptions,
    logger: Logger,
    handlers: ReadonlyMap<string, RelayHandler>,
    keyStamps?: Int32Array,
  ) {
    this.keyStamps = keyStamps;
    this.node = hosted.facts;
    this.options = options;
    this.#hosted = hosted;
    this.#logger = logger;
    this.#handlers = handlers;
  }

  get hasWrites(): boolean {
    return this.#writes > 0;
  }

  /** Serves the calls of one process or thread. */
  serve(link: Sender<FromNode>): CallServer {
    const { service, others } = this.#hosted;
    const connections = new Map<string, Connection>();
    const serviceAt = (address = this.node.address): NodeApi => {
      if (address === this.node.address) return service;
      const connection = connections.get(address) ?? others.open(address);
      connections.set(address, connection);
      return connection.service;
    };
    const transferredBytes = (address: string) => connections.get(address)?.transferredBytes?.();
    const calls = servePort(
      link,
      { serviceAt, transferredBytes, relay: this.#relay.bind(this) },
      this.#logger,
    );
    return {
      ...calls,
      close() {
        calls.close();
        for (const connection of connections.values()) connection.close();
      },
    };
  }

  /** Refuses further calls, and waits for the writes in progress. */
  async drain(clock: Clock, timeoutMs: number): Promise<void> {
    const drained = deferred<void>();
    this.#drained = () => drained.resolve();
    const timer = clock.after(timeoutMs, this.#drained);
    if (this.#writes > 0) await drained.promise;
    timer.cancel();
  }

  #relay(call: LocalCall, signal: AbortSignal): Promise<Buffer> {
    if (this.#drained !== undefined)
      throw new LogLogError('SHUTTING_DOWN', 'the owner of the data directory is closing');
    const handler = this.#handlers.get(call.service);
    if (handler === undefined)
      throw new LogLogError(
        'PROTOCOL_VERSION',
        'the owner of the data directory lacks this feature; upgrade it',
      );
    if (call.right === 'read') return handler(call, signal);
    this.#writes += 1;
    return handler(call, signal).finally(() => {
      if ((this.#writes -= 1) === 0) this.#drained?.();
    });
  }
}
