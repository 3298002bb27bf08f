/** A simulated cluster with an archive, and the entries that it has acknowledged. */
import type { Client } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { logIdOf, machineLogName } from '../../../proto/machine-log.js';
import type { ArchiveStatus } from '../../../proto/node-status.js';
import type { NodeOptions } from '../../../server/settings/options.js';
import type { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';

export const url = 's3://bucket/logs';
export const retainBytes = 128 * 1024;
export const deleteDelayMs = 100_000;
export const archiving = { archive: url, archiveIntervalMs: 1000 };
export const evicting = { ...archiving, retainBytes };

export class ArchivedCluster {
  readonly cluster: SimulatedCluster;
  store: MemoryObjectStore;
  client: Client;
  #isInMachineLog = false;
  /** The offsets of the acknowledged entries. Clients verify the bytes by their checksums. */
  readonly offsets: number[] = [];

  /** Nodes do not keep `node` when they are restarted. */
  static async start(
    node: Partial<NodeOptions>,
    options: ClusterOptions = { size: 1 },
  ): Promise<ArchivedCluster> {
    const site = new ArchivedCluster(options);
    await site.restart(node);
    return site;
  }

  constructor(options: ClusterOptions) {
    this.cluster = new SimulatedCluster({ archiveDeleteDelayMs: deleteDelayMs, ...options });
    this.store = this.cluster.objectStore(url);
    this.client = this.cluster.client();
  }

  /** From now on, everything concerns the reserved log, where the cursors of machines are. */
  async useMachineLog(): Promise<void> {
    this.client = await this.run(this.client[internal].machineClient());
    this.store = this.cluster.objectStore(`${url}/logs/${machineLogName}`);
    this.#isInMachineLog = true;
    await this.pass();
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.cluster.clock.run(work);
  }

  async pass(durationMs = 5000): Promise<void> {
    await this.cluster.clock.pass(durationMs);
  }

  /** Crashes all nodes and starts them with these options, except where `others` has different ones. */
  async restart(
    options: Partial<NodeOptions>,
    others: Record<string, Partial<NodeOptions>> = {},
  ): Promise<void> {
    const { cluster } = this;
    await cluster.close();
    await this.run(
      Promise.all(cluster.nodes.map((node) => node.start(others[node.id] ?? options))),
    );
    await cluster.leader();
    await this.pass();
  }

  /** Three entries of the default size fill a segment. Then the archive gets time to catch up. */
  async append(count: number, bytes = 20_000, pauseMs = 5000): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      const { offsets } = await this.run(this.client.append(Buffer.alloc(bytes, i)));
      this.offsets.push(...offsets);
    }
    await this.pass(pauseMs);
  }

  /** The offsets of the entries that a new client reads from the start. */
  async read(node?: string): Promise<number[]> {
    const client = this.cluster.client('reader');
    try {
      const log = this.#isInMachineLog ? client.log(machineLogName) : client;
      const entries = await this.run(collect(log.read({ verify: true, ...(node && { node }) })));
      return entries.map(({ offset }) => offset);
    } finally {
      await this.run(client.close());
    }
  }

  offsetsFrom(first = 0): number[] {
    return this.offsets.filter((offset) => offset >= first);
  }

  /** The status of the leader. */
  async status(): Promise<Partial<ArchiveStatus> & { firstOffset: number; commitOffset: number }> {
    const leader = await this.cluster.leader();
    const own = await leader.status();
    const request = { clusterId: logIdOf(machineLogName, own.clusterId) };
    const { archive, firstOffset, commitOffset } = this.#isInMachineLog
      ? await leader.service.status(request, new AbortController().signal)
      : own;
    return { ...archive, firstOffset, commitOffset };
  }

  /** Sorted. */
  names(part: string): string[] {
    return [...this.store.objects.keys()].filter((name) => name.includes(part)).sort();
  }
}
