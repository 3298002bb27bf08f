/** Streams with default options on a simulated cluster that reclaims space. */
import type { Client } from '../../../client/client.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { machineLogName } from '../../../proto/machine-log.js';
import type { Gateway } from '../../../streams/service/gateway.js';
import { openGateway } from '../../../streams/service/open-gateway.js';
import { readBytes } from '../../../streams/state/stream-page.js';
import type { StreamRecord } from '../../../streams/state/stream-record.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { settings } from '../../streams/tiered-cluster.js';

export class Site {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;
  /** The log that has the records of the streams. */
  readonly log: Client;
  readonly gateway: Gateway;
  readonly #clock: ProcessClock;

  static async start(options: ClusterOptions = {}, hotBytes = 1): Promise<Site> {
    return Site.on(await SimulatedCluster.start({ size: 1, ...options }), hotBytes);
  }

  /** A separate cluster with the restored or recovered disk of node n1. */
  static async from(
    disk: MemoryDisk,
    { cluster: original }: Site,
    options: ClusterOptions = {},
  ): Promise<Site> {
    const cluster = new SimulatedCluster({ size: 1, seed: 2, ...options });
    for (const [url, { objects }] of original.objectStores)
      for (const [name, bytes] of objects) cluster.objectStore(url).objects.set(name, bytes);
    cluster.node('n1').disk = disk;
    await cluster.begin();
    return Site.on(cluster, Infinity);
  }

  static async on(cluster: SimulatedCluster, hotBytes = 1, log?: string): Promise<Site> {
    const clock = new ProcessClock(cluster.clock, 0);
    const within = (client: Client): Client => (log === undefined ? client : client.log(log));
    const machine = { store: () => KeyValueStore.open(null) };
    const client = within(cluster.client('gateway', clock));
    const opening = openGateway(client, { ...settings, hotBytes }, machine);
    const gateway = await cluster.clock.run(opening);
    await cluster.clock.run(gateway.parts.machine.upgrade());
    const admin = cluster.client('admin');
    return new Site(cluster, within(admin), admin.log(log ?? machineLogName), gateway, clock);
  }

  private constructor(
    cluster: SimulatedCluster,
    admin: Client,
    log: Client,
    gateway: Gateway,
    clock: ProcessClock,
  ) {
    this.cluster = cluster;
    this.admin = admin;
    this.log = log;
    this.gateway = gateway;
    this.#clock = clock;
  }

  run<Value>(work: Promise<Value>): Promise<Value> {
    return this.cluster.clock.run(work);
  }

  pass(durationMs: number): Promise<void> {
    return this.cluster.clock.pass(durationMs);
  }

  killGateway(): void {
    this.#clock.end();
    this.cluster.clients.leaveClient('gateway');
  }

  async create(path: string, text: string): Promise<void> {
    const command = { op: 'create', path, contentType: 'text/plain', isClosed: false } as const;
    await this.gateway.submit(command, Buffer.from(text));
  }

  async delete(path: string): Promise<void> {
    await this.gateway.submit({ op: 'delete', path });
  }

  /** Creates and deletes streams of 100 kB. About eleven of them cause a snapshot. */
  async churn(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      await this.create('scratch', 'x'.repeat(100_000));
      await this.delete('scratch');
      await this.cluster.sleep(100);
    }
  }

  /** The content of every stream. */
  async contents(): Promise<Record<string, string>> {
    await this.run(this.gateway.barrier());
    const contents: Record<string, string> = {};
    for (const [key] of [...this.gateway.store.entries<StreamRecord>({ prefix: 'stream/' })]) {
      const path = key.slice('stream/'.length);
      contents[path] = await this.run(
        this.gateway.read(path, (data, stream) =>
          readBytes(data, stream, stream.start, stream.tail).toString(),
        ),
      );
    }
    return contents;
  }

  async end(): Promise<number> {
    return (await this.run(this.log.end())).end;
  }

  /** The length of the log on the disk of n1. */
  async localBytes(): Promise<number> {
    const [node] = (await this.run(this.log.status())).nodes;
    if (node?.reachable !== true) throw new Error('n1 is down');
    return (await this.end()) - (node.archive?.localOffset ?? node.firstOffset);
  }
}
