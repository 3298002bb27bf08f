/** A simulated cluster in which every node runs streams, as under `open`, and the stores share the node's small disk. */
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import type { Client, NodeOptions } from '../../../index.js';
import { Streams } from '../../../index.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import type { StateDisk } from '../../../machine/store/state-disk.js';
import { reservedBytes } from '../../../server/disk/reserved-space.js';
import type { Identity } from '../../../server/identity/identity.js';
import { loadIdentity, saveIdentity } from '../../../server/identity/identity.js';
import { StreamService } from '../../../streams/service/stream-service.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { machineLog } from '../../support/machine-log.js';

export const KiB = 2 ** 10;
export const MiB = 2 ** 20;

/** What each log keeps free with the segments of a simulated cluster. */
export const reserveBytes = reservedBytes(64 * KiB);

export interface SmallOptions {
  readonly seed?: number;
  readonly size?: number;
  readonly volumeBytes?: number;
  readonly node?: Partial<NodeOptions>;
  readonly hotBytes?: number;
  readonly largeWriteBytes?: number;
  /** As if an earlier release had bootstrapped it. */
  readonly isOld?: boolean;
}

interface Member {
  /** By log id; the reserved log has ''. */
  readonly disks: Map<string, MemoryStateDisk>;
  streams?: Streams | undefined;
}

export class SmallCluster {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;
  /** What nodes and gateways have logged as warnings and errors. */
  readonly logged: string[] = [];
  /** The most that any volume has held. */
  peakBytes = 0;
  /** Of each node; lower it for another program that takes space. */
  volumeBytes: number;
  readonly #options: SmallOptions;
  readonly #members = new Map<string, Member>();
  readonly #logger;

  static async start(options: SmallOptions = {}): Promise<SmallCluster> {
    const small = new SmallCluster(options);
    const { cluster } = small;
    await cluster.begin();
    if (options.isOld) await small.run(Promise.all(small.ids.map((id) => small.#makeOld(id))));
    await small.run(Promise.all(small.ids.map((id) => small.#open(id))));
    small.#account();
    return small;
  }

  private constructor(options: SmallOptions) {
    const { seed = 1, size = 1, volumeBytes = Infinity } = options;
    const log = (fields: object, message: string) =>
      void this.logged.push(`${message} ${JSON.stringify(fields)}`);
    this.#logger = { ...quiet, warn: log, error: log };
    this.#options = options;
    this.volumeBytes = volumeBytes;
    this.cluster = new SimulatedCluster({
      seed,
      size,
      diskRoomBytes: volumeBytes,
      diskDelayMs: () => 1,
      archiveDeleteDelayMs: 1000,
      largeWriteBytes: options.largeWriteBytes,
      node: { logger: this.#logger, ...options.node },
    });
    this.admin = this.cluster.client('admin');
    for (const id of this.ids) this.#members.set(id, { disks: new Map() });
  }

  get ids(): string[] {
    return this.cluster.nodes.map(({ id }) => id);
  }

  run<Value>(work: Promise<Value>): Promise<Value> {
    return this.cluster.clock.run(work);
  }

  on(id = 'n1'): Streams {
    const { streams } = this.#member(id);
    if (streams === undefined) throw new Error(`${id} is down`);
    return streams;
  }

  stores(id = 'n1'): MemoryStateDisk[] {
    return [...this.#member(id).disks.values()];
  }

  usedBytes(id = 'n1'): number {
    return this.cluster.node(id).disk.usedBytes + this.#storeBytes(id);
  }

  /** The leader's account of the reserved log. */
  async space() {
    const { nodes } = await machineLog(this.admin).status();
    return nodes.flatMap((node) => (node.reachable && node.space) || [])[0];
  }

  crash(id: string, seed = 1): void {
    this.cluster.node(id).crash(seed);
    this.cluster.clients.leaveClient(`gateway ${id}`);
    this.#member(id).streams = undefined;
  }

  loseStores(id: string): void {
    this.#member(id).disks.clear();
  }

  /** `skewMs` is how far the cluster's clocks have been set forward. */
  async restart(id: string, options: Partial<NodeOptions> = {}, skewMs = 0): Promise<void> {
    const node = this.cluster.node(id);
    const started = node.start(options);
    node.clock.jump(skewMs);
    await started;
    await this.#open(id);
  }

  #member(id: string): Member {
    const member = this.#members.get(id);
    if (member === undefined) throw new Error(`no node ${id}`);
    return member;
  }

  #storeBytes(id: string): number {
    return this.stores(id).reduce((sum, { index }) => sum + index.bytes, 0);
  }

  #account(): void {
    for (const id of this.ids) {
      this.cluster.node(id).disk.roomBytes = this.volumeBytes - this.#storeBytes(id);
      this.peakBytes = Math.max(this.peakBytes, this.usedBytes(id));
    }
    this.cluster.clock.after(20, () => this.#account());
  }

  async #makeOld(id: string): Promise<void> {
    const node = this.cluster.node(id);
    await node.stop();
    const identity = (await loadIdentity(node.disk, directory)) as Identity;
    await saveIdentity(node.disk, directory, { ...identity, bootstrapVersion: 9 });
    await node.start();
  }

  async #open(id: string): Promise<void> {
    const { clock, address, service: router } = this.cluster.node(id);
    const { clients, random } = this.cluster;
    const member = this.#member(id);
    const client = () =>
      createClient({
        transport: clients.transport(`gateway ${id}`, clock),
        clock,
        random,
        seeds: [address],
        localNode: id,
      });
    const openDisk = async (log: string): Promise<StateDisk> => {
      const disk = new MemoryStateDisk(clock, member.disks.get(log));
      member.disks.set(log, disk);
      return disk;
    };
    const node = { id, client, [internal]: router.relays };
    const service = await StreamService.open(node, {
      logger: this.#logger,
      hotBytes: this.#options.hotBytes ?? Infinity,
      root: {
        // A small cache, so that reads reach the disk.
        store: async () => KeyValueStore.open(await openDisk(''), 256 * KiB),
        opening: { timeoutMs: 600_000 },
      },
      disks: { open: openDisk, remove: async (log: string) => void member.disks.delete(log) },
    });
    member.streams = Reflect.construct(Streams, [{ service }]) as Streams;
  }
}

/** Bytes that follow from a path and a position, so that any read can be checked. */
export function contentOf(path: string, length: number, position = 0): Buffer {
  return Buffer.alloc(length, `${path}@${position};`);
}

export async function put(streams: Streams, path: string, length: number): Promise<void> {
  await streams.create(path);
  await streams.append(path, contentOf(path, length));
}

export async function bytesOf(streams: Streams, path: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const { data } of streams.read(path)) chunks.push(data);
  return Buffer.concat(chunks);
}

export async function isIntact(streams: Streams, path: string, length: number): Promise<boolean> {
  return (await bytesOf(streams, path)).equals(contentOf(path, length));
}

/** Creates, fills and deletes streams of 128 KiB. */
export async function churn(streams: Streams, totalBytes: number, prefix = 'tmp/'): Promise<void> {
  for (let i = 0; i < totalBytes / (128 * KiB); i += 1) {
    await put(streams, `${prefix}${i}`, 128 * KiB);
    await streams.delete(`${prefix}${i}`);
  }
}
