/** A simulated cluster in which every node runs `Streams`. */
import { createClient } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Client, NodeOptions, StreamsOptions } from '../../index.js';
import { LogLogError, Streams } from '../../index.js';
import type { RelayedCall, RelayHost } from '../../proto/relay.js';
import { encodeFrame, streamsService } from '../../streams/routing/relay-frames.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

export class ShardedCluster {
  readonly cluster: SimulatedCluster;
  readonly admin;
  /** Decides whether the reply to a relayed call is lost after the call has taken effect. */
  losesReply: (call: RelayedCall) => boolean = () => false;
  /** Holds a relayed call back before it takes effect. */
  delayOf: (call: RelayedCall) => Promise<void> | undefined = () => undefined;
  /** Decides whether a call that was held back is lost. */
  drops: (call: RelayedCall) => boolean = () => false;
  readonly #options: StreamsOptions;
  readonly #streams = new Map<string, Streams>();

  static async start(
    seed: number,
    options: StreamsOptions = {},
    node: Partial<NodeOptions> = {},
    prepare?: (client: Client) => Promise<void>,
  ): Promise<ShardedCluster> {
    const cluster = await SimulatedCluster.start({ seed, size: 5, node });
    const sharded = new ShardedCluster(cluster, options);
    if (prepare !== undefined) await cluster.clock.run(prepare(sharded.admin));
    await cluster.clock.run(Promise.all(cluster.nodes.map(({ id }) => sharded.#open(id))));
    return sharded;
  }

  private constructor(cluster: SimulatedCluster, options: StreamsOptions) {
    this.cluster = cluster;
    this.admin = cluster.client('admin');
    this.#options = options;
  }

  on(id: string): Streams {
    const streams = this.#streams.get(id);
    if (streams === undefined) throw new Error(`${id} has no streams`);
    return streams;
  }

  /** A gateway in a process without a node. */
  outside(name: string, replica = false): Promise<Streams> {
    return Streams.open(this.cluster.client(name), {
      authorize: () => true,
      ...this.#options,
      replica,
    });
  }

  kill(id: string): void {
    this.cluster.node(id).kill();
    this.cluster.clients.leaveClient(`gateway ${id}`);
  }

  async restart(id: string): Promise<void> {
    await this.cluster.node(id).start();
    await this.#open(id);
  }

  /** The nodes that have the streams of a log. */
  async hostsOf(log: string): Promise<string[]> {
    const payload = encodeFrame({ tag: 'find', value: { path: 'x' } });
    const call = { service: streamsService, right: 'read', payload } as const;
    const answers = this.cluster.nodes.map(({ id }) =>
      this.admin
        .log(log)
        [internal].relay({ ...call, node: id })
        .then(
          () => [id],
          () => [],
        ),
    );
    return (await Promise.all(answers)).flat();
  }

  async #open(id: string): Promise<void> {
    const { clock, address, service } = this.cluster.node(id);
    const { clients, random } = this.cluster;
    const client = () =>
      createClient({
        transport: clients.transport(`gateway ${id}`, clock),
        clock,
        random,
        seeds: [address],
        localNode: id,
      });
    const register: RelayHost['register'] = (name, handler) =>
      service.relays.register(name, async (call, signal) => {
        const delay = this.delayOf(call);
        if (delay !== undefined) await delay;
        if (delay !== undefined && this.drops(call)) return Buffer.alloc(0);
        const reply = await handler(call, signal);
        if (!this.losesReply(call)) return reply;
        throw new LogLogError('UNAVAILABLE', 'the connection was lost', { outcome: 'unknown' });
      });
    const node = { id, client, [internal]: { register } };
    this.#streams.set(id, await Streams.open(node, { authorize: () => true, ...this.#options }));
  }
}
