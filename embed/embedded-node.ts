/** A node inside the application's process. */
import { EventEmitter } from 'node:events';
import { join, resolve } from 'node:path';
import { workerData } from 'node:worker_threads';
import type { CallOptions } from '../common/call-scope.js';
import { callOptionTypes } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import { internal, streamsDirectory } from '../client/internal.js';
import { PortChannel } from '../client/transport/port-channel.js';
import { remoteService } from '../client/transport/remote-service.js';
import { createTracedClient } from '../client/traced-client.js';
import type { Transport } from '../client/transport/transport.js';
import { grpcTransportAs, withLocalNode } from '../client/transport/transport.js';
import { checkOptions } from '../common/option-types.js';
import { systemClock, systemRandom } from '../common/system.js';
import { loadTracing } from '../common/tracing.js';
import { LogLogError } from '../proto/errors.js';
import type { NodeApi } from '../proto/methods.js';
import type { RelayHost } from '../proto/relay.js';
import type { LeaderChange, NodeStatus } from '../proto/service.js';
import { withProtocolVersion } from '../proto/service.js';
import type { DeprecatedNodeOptions, Monitoring, NodeEvent, NodeOptions } from '../server/index.js';
import {
  consoleHost,
  currentOptions,
  isolatedLogger,
  NodeThread,
  ServerNode,
} from '../server/index.js';
import { processWarnings } from './process-warnings.js';

/** A node that runs in this thread or in a worker thread. */
type RunningNode = Pick<
  ServerNode,
  'id' | 'clusterId' | 'address' | 'peerAddress' | 'httpAddress' | 'failed' | 'stop'
>;

/** What a node emits, with the arguments of the listeners. */
export interface NodeEvents {
  /** The leader has changed. `leader` is absent if there is none. */
  leader: [change: LeaderChange];
  /** The node cannot write at the moment: its disk is full. */
  degraded: [reason: string];
  recovered: [];
}

/**
 * A node of a cluster, or a cluster of one, inside this process. It emits `NodeEvents`.
 *
 * ```js
 * import { Node } from '@loglog/loglog';
 *
 * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
 * const client = node.client();
 * await client.append('hello');
 * await client.close();
 * await node.stop();
 * ```
 */
export class Node extends EventEmitter<NodeEvents> {
  /** The option `logger`, or one that emits process warnings. Machines and streams on this node use it by default. */
  readonly logger: NodeOptions['logger'];
  readonly [internal]: RelayHost;
  readonly [streamsDirectory]: string;
  readonly #peers: Readonly<Record<string, string>>;
  readonly #server: RunningNode;
  readonly #service: NodeApi;
  /** The transport to the other nodes, which presents this node's certificate. */
  readonly #others: Transport;
  /** Holds the connections of the clients that `log` returns. */
  #sharedClient: Client | undefined;

  private constructor(
    server: RunningNode,
    service: NodeApi,
    relays: RelayHost,
    { tls, logger, directory, peers = {} }: NodeOptions,
  ) {
    super();
    this.logger = logger && isolatedLogger(logger);
    this.#others = grpcTransportAs(tls === undefined ? {} : { tls });
    this[internal] = relays;
    this[streamsDirectory] = join(resolve(directory), 'streams');
    this.#peers = { ...peers };
    this.#server = server;
    this.#service = service;
  }

  /**
   * Opens the data directory, joins the cluster, and listens. Rejects with a LogLogError that says what
   * is wrong; nothing stays open then. The first start of several nodes resolves when all of them have
   * been started.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const node = await Node.start({
   *   id: 'n1',
   *   clusterName: 'example',
   *   directory: './data',
   *   listen: '127.0.0.1:0', // other processes can connect, too
   * });
   * console.log(`clients connect to ${node.address}`);
   * await node.stop();
   * ```
   */
  static async start(given: NodeOptions | DeprecatedNodeOptions): Promise<Node> {
    checkNotInNodeThread();
    const options = await currentOptions(given);
    // Starting reports options that are not an object.
    if (Object(options) !== options || options.logger !== undefined) return Node.#start(options);
    const logger = processWarnings();
    return Node.#start({ ...options, logger }).finally(() => logger.started());
  }

  static async #start(options: NodeOptions): Promise<Node> {
    await loadTracing();
    let node: Node | undefined;
    // No listener can be attached before the node has been returned.
    const onEvent = (event: NodeEvent) => {
      if (node !== undefined) node.#tell(event);
    };
    if (options?.thread === false) {
      const server = await ServerNode.start(options, onEvent);
      node = new Node(server, server.service, server.service.relays, options);
    } else {
      const thread = await NodeThread.start(options, onEvent);
      const channel = new PortChannel(thread.port);
      const gone = new LogLogError('SHUTTING_DOWN', 'the node has stopped');
      void thread.ended.then(() => channel.abandon(gone));
      node = new Node(thread, remoteService(channel), thread.relays, options);
    }
    return node;
  }

  /** Internal. Undefined if the node has its own thread. */
  get [consoleHost](): Monitoring | undefined {
    return this.#server instanceof ServerNode ? this.#server.monitoring : undefined;
  }

  get id(): string {
    return this.#server.id;
  }

  get clusterId(): string {
    return this.#server.clusterId;
  }

  /**
   * Where clients reach this node; `local:ID` if only clients in this process can.
   */
  get address(): string {
    return this.#server.address;
  }

  /** Where the other nodes reach it; undefined in a cluster of one. */
  get peerAddress(): string | undefined {
    return this.#server.peerAddress;
  }

  /** Where it answers `/metrics`, `/livez` and `/readyz`; undefined without the option `http`. */
  get httpAddress(): string | undefined {
    return this.#server.httpAddress;
  }

  /** Resolves with the reason if the node stops because of a failure, such as a disk error. */
  get failed(): Promise<LogLogError> {
    return this.#server.failed;
  }

  /**
   * A client that calls this node directly and reaches the others over gRPC.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
   * const client = node.client();
   * await client.append('hello');
   * await client.close();
   * await node.stop();
   * ```
   */
  client(): Client {
    const { address } = this.#server;
    return createTracedClient({
      transport: withLocalNode(address, this.#service, this.#others),
      seeds: [address],
      clock: systemClock,
      random: systemRandom,
      clusterId: this.clusterId,
      localNode: this.id,
      localLogger: this.logger,
    });
  }

  /**
   * The client of a named log, as from `client.log`. It reads from this node while the node has a replica,
   * and is closed when the node stops.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
   * const client = node.client();
   * await client.logs.create('orders');
   * await client.close();
   * await node.log('orders').append('order 17');
   * await node.stop();
   * ```
   */
  log(name: string): Client {
    this.#sharedClient ??= this.client();
    return this.#sharedClient.log(name);
  }

  /**
   * The state of this node, without asking any other.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
   * const { role, commitOffset } = await node.status();
   * console.log(`${role}, committed up to offset ${commitOffset}`);
   * await node.stop();
   * ```
   */
  status(): Promise<NodeStatus> {
    return this.#service.status({}, new AbortController().signal).then(withProtocolVersion);
  }

  /**
   * Makes all nodes in the option `peers` voters, and resolves when they have the log. Call it on a node that already
   * votes, after starting the others. It never removes a voter, and calling it again is harmless.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const peers = { n1: '127.0.0.1:0' }; // list the new nodes here, too
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data', peers });
   * await node.grow();
   * await node.stop();
   * ```
   */
  async grow(options: CallOptions = {}): Promise<void> {
    checkOptions('grow', options, callOptionTypes);
    const { nodes } = await this.status();
    const voters = nodes.filter(({ votes }) => votes).map(({ id }) => id);
    const wanted = Object.keys(this.#peers);
    if (!voters.includes(this.id) || voters.some((id) => !wanted.includes(id))) {
      const message = `the voters are ${voters.join(', ')}; call grow on one of them, with peers that lists them and the new nodes`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    const client = this.client();
    try {
      for (const [id, address] of Object.entries(this.#peers)) {
        if (!voters.includes(id)) await client.changeMembers({ type: 'add', id, address }, options);
      }
      await client.changeMembers({ type: 'voters', voters: wanted }, options);
    } finally {
      await client.close();
    }
  }

  /**
   * Hands leadership over, syncs the log and closes everything. A second call does nothing more.
   *
   * ```js
   * import { Node } from '@loglog/loglog';
   *
   * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
   * process.once('SIGTERM', () => void node.stop());
   * await node.stop();
   * ```
   */
  async stop(): Promise<void> {
    try {
      if (this.#sharedClient !== undefined) await this.#sharedClient.close();
    } finally {
      await this.#server.stop();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #tell(event: NodeEvent): void {
    if (event.type === 'leader') this.emit('leader', event.change);
    else if (event.type === 'degraded') this.emit('degraded', event.reason);
    else this.emit('recovered');
  }
}

/** Node.js runs the preloads of NODE_OPTIONS in every thread, so each node would start another. */
function checkNotInNodeThread(): void {
  if (!('relayPort' in Object(workerData))) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    "a module that NODE_OPTIONS preloads also runs in the node's worker thread; start the node only if isMainThread",
  );
}
