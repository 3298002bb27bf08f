/** A simulated cluster whose nodes and callers are assembled as `open` assembles them, with default options. */
import assert from 'node:assert/strict';
import type { Client } from '../../../client/client.js';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { PortChannel } from '../../../client/transport/port-channel.js';
import { timeoutMsMax } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { quiet } from '../../../common/logger.js';
import type { NodeAccess } from '../../../embed/directory/connect.js';
import { clientOf } from '../../../embed/directory/connect.js';
import { LocalServices } from '../../../embed/directory/local-services.js';
import { localClientOptions } from '../../../embed/local-client.js';
import { Host } from '../../../host/host.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { RecordHost } from '../../../records/service/record-host.js';
import { StreamService } from '../../../streams/service/stream-service.js';
import { Streams } from '../../../streams/streams.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { JobProcess } from '../../records/job-cluster.js';

const hotBytes = 128 * 2 ** 20;

export interface RunOptions {
  readonly seed: number;
  /** The number of voters; 3 by default. */
  readonly size?: number;
  /** Receives the log messages of nodes and remote clients, and every long pause. */
  readonly print?: ((line: string) => void) | undefined;
}

/** An application with a client of its own. */
export class Caller extends JobProcess {
  readonly streams: Streams;

  constructor(name: string, clock: ProcessClock, client: Client, streams: Streams) {
    super(name, clock, client);
    this.streams = streams;
  }
}

export class Deployment {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;
  readonly options: RunOptions;
  readonly #services = new Map<SimulatedNode, LocalServices>();
  readonly #streams = new Map<SimulatedNode, StreamService>();
  #remoteCallers = 0;

  /** The spare nodes are not started. */
  static async start(options: RunOptions, spares = 0): Promise<Deployment> {
    const { seed, size = 3 } = options;
    const node = { segmentBytesMax: 2 ** 20 };
    const cluster = new SimulatedCluster({ seed, size, spares, node, probesAddresses: true });
    cluster.peers.reorders = false;
    const deployment = new Deployment(cluster, options);
    await cluster.clock.run(
      Promise.all(cluster.founders.map((each) => deployment.startNode(each))),
    );
    return deployment;
  }

  private constructor(cluster: SimulatedCluster, options: RunOptions) {
    this.cluster = cluster;
    this.options = options;
    this.admin = cluster.client('admin');
  }

  get nowMs(): number {
    return this.cluster.clock.monotonicMs();
  }

  /** The number of nodes that have started the streams. */
  get streamReplicas(): number {
    return [...this.#streams.values()].filter(({ gateway }) => gateway !== undefined).length;
  }

  print(line: string): void {
    this.options.print?.(`${(this.nowMs / 1000).toFixed(3)} ${line}`);
  }

  /** Mirrors `Machines`, whose stores cannot be replaced with simulated ones. */
  async startNode(node: SimulatedNode): Promise<void> {
    const logger = this.#logger(node.id);
    await node.start({ logger });
    const { id, address, peerAddress, clock, service } = node;
    const { clients, founding, random } = this.cluster;
    const facts = {
      id,
      address,
      peerAddress,
      httpAddress: undefined,
      clusterId: founding.clusterId,
    };
    const others = clients.transport(id, clock);
    const client = () =>
      createClient({
        ...localClientOptions(facts, service, others),
        clock,
        backgroundTimers: clock,
        random,
      });
    const store = () => KeyValueStore.open(stateDiskOf(node));
    const log = { id, logger, client, [internal]: service.relays };
    const host = new Host(log);
    const streams = await StreamService.open(log, {
      host,
      hotBytes,
      logger,
      root: {
        store,
        atFirstUse: true,
        opening: { timeoutMs: timeoutMsMax },
        startPolicy: { isFatal: ({ retry }) => retry === 'no' },
      },
      disks: { open: async () => stateDiskOf(node), remove: async () => undefined },
    });
    this.#streams.set(node, streams);
    new RecordHost(host, { store });
    this.#services.set(
      node,
      new LocalServices({ facts, service, others }, {}, logger, host.localHandlers),
    );
  }

  kill(node: SimulatedNode): void {
    node.kill();
    this.cluster.clients.leaveClient(node.id);
  }

  /** The application of an embedded member, or without `node` that of `open({ cluster })`. */
  async caller(name: string, node?: SimulatedNode, { replica = false } = {}): Promise<Caller> {
    const clock = node?.clock ?? new ProcessClock(this.cluster.clock, 0);
    const client = node === undefined ? this.#connect(name, clock) : this.#attach(name, node);
    await client.ready();
    return new Caller(name, clock, client, await Streams.open(client, { replica }));
  }

  #connect(name: string, clock: ProcessClock): Client {
    const { clients, founders, random } = this.cluster;
    const seeds = founders.map(({ address }) => address);
    seeds.push(...seeds.splice(0, (this.#remoteCallers += 1) % seeds.length));
    const transport = clients.transport(name, clock);
    return createClient({
      transport,
      clock,
      backgroundTimers: clock,
      random,
      seeds,
      logger: this.#logger(name),
    });
  }

  #attach(name: string, node: SimulatedNode): Client {
    const { id, clock } = node;
    const { clients, random } = this.cluster;
    const services = this.#services.get(node);
    assert.ok(services, `${id} is not running`);
    const calls = services.serve({ send: (message) => clock.soon(() => channel.receive(message)) });
    const channel: PortChannel = new PortChannel({
      send: (message) => clock.soon(() => calls.receive(message)),
    });
    const access: NodeAccess = {
      id,
      owner: services,
      isUsable: true,
      isOwner: true,
      route: channel,
      call: (call, signal) => channel.relay(call, signal),
      channel: () => channel,
      onTakeover: () => undefined,
    };
    return clientOf(
      access,
      { clock, random, localLogger: this.#logger(name) },
      clients.transport(id, clock),
    );
  }

  #logger(name: string): Logger {
    if (this.options.print === undefined) return quiet;
    const log = (fields: object, message: string) =>
      this.print(`${name}: ${message} ${JSON.stringify(fields)}`);
    return { ...quiet, info: log, warn: log, error: log };
  }
}

/** The writes of the store are delayed like those of the node's log. */
function stateDiskOf(node: SimulatedNode): MemoryStateDisk {
  const { clock } = node;
  const delayed: Clock = {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    soon: (run) => clock.soon(run),
    after: (delayMs, run) => clock.after(delayMs + (node.diskDelayMs?.('write') ?? 0), run),
  };
  return new MemoryStateDisk(delayed);
}
