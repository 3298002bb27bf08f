/** One process with a node, streams, jobs and a machine of its own, as under `open`, which starts and ends repeatedly. */
import type { Client } from '../../../client/client.js';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import type { NodeOptions } from '../../../index.js';
import { Machine, Streams } from '../../../index.js';
import { HostedRecords } from '../../records/hosted-records.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { StreamService } from '../../../streams/service/stream-service.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { JobProcess } from '../../records/job-cluster.js';

const id = 'n1';

interface Running {
  readonly client: Client;
  readonly streams: Streams;
  readonly jobs: JobProcess;
  /** By log and name. */
  readonly machines: Map<string, Machine>;
}

export class Application {
  readonly cluster: SimulatedCluster;
  /** What the process has logged as warnings and errors. */
  readonly logged: string[] = [];
  hotBytes = Infinity;
  /** How long a store takes to open. */
  storeOpenMs = 0;
  /** How far the wall clock has been set forward. */
  #jumpedMs = 0;
  #running: Running | undefined;
  readonly #disks = new Map<string, MemoryStateDisk>();
  readonly #logger;

  constructor(options: ClusterOptions = {}) {
    const log = (fields: object, message: string) =>
      void this.logged.push(`${message} ${JSON.stringify(fields)}`);
    this.#logger = { ...quiet, warn: log, error: log };
    const node = { logger: this.#logger, ...options.node };
    this.cluster = new SimulatedCluster({ size: 1, ...options, node });
  }

  get client(): Client {
    return this.#process.client;
  }

  get streams(): Streams {
    return this.#process.streams;
  }

  get jobs(): JobProcess {
    return this.#process.jobs;
  }

  get nowMs(): number {
    return this.cluster.node(id).clock.wallMs();
  }

  run<Value>(work: Promise<Value>): Promise<Value> {
    return this.cluster.clock.run(work);
  }

  /** Sets the wall clock forward. */
  jump(byMs: number): void {
    this.#jumpedMs += byMs;
    if (this.#running !== undefined) this.cluster.node(id).clock.jump(byMs);
  }

  async open(options: Partial<NodeOptions> = {}): Promise<void> {
    const node = this.cluster.node(id);
    const started = node.start(options);
    node.clock.jump(this.#jumpedMs);
    await started;
    const logger = this.#logger;
    const { relays } = node.service;
    const log = { id, logger, client: () => this.#client(), [internal]: relays };
    const service = await StreamService.open(log, {
      logger,
      hotBytes: this.hotBytes,
      root: { store: () => this.#store('streams'), opening: { timeoutMs: 600_000 } },
      disks: { open: async (shard: string) => this.#disk(shard), remove: async () => {} },
    });
    const streams = Reflect.construct(Streams, [{ service }]) as Streams;
    const client = this.#client();
    const store = () => this.#store('jobs');
    const host = new HostedRecords(service.host, { store });
    const jobs = new JobProcess('process', node.clock, client, host);
    this.#running = { client, streams, jobs, machines: new Map() };
  }

  /** A command `key=value` sets a key, and `key=` deletes it. The machine is closed with the process. */
  async openMachine(name: string, log?: string): Promise<Machine> {
    const { machines } = this.#process;
    const key = `${log}/${name}`;
    const open = machines.get(key);
    if (open !== undefined) return open;
    const client = log === undefined ? this.client : this.client.log(log);
    const machine = await Machine.open<unknown>(client, {
      name,
      logger: this.#logger,
      store: () => this.#store(key),
      apply({ command, store }) {
        const [field = '', value] = command.toString().split('=');
        if (value) store.set(field, value);
        else store.delete(field);
      },
    });
    machines.set(key, machine);
    return machine;
  }

  async close(): Promise<void> {
    const { client, streams, jobs, machines } = this.#process;
    for (const machine of machines.values()) await machine.close();
    await jobs.jobs.close(1000);
    await streams.close();
    await client.close();
    await this.cluster.node(id).stop();
    this.#end();
  }

  /** Also while it opens or closes. */
  kill(): void {
    this.cluster.node(id).kill();
    this.#end();
  }

  /** While the process is not running. */
  loseStores(): void {
    this.#disks.clear();
  }

  /** The size of the reserved log on the disk. */
  get logBytes(): number {
    const files = this.cluster.node(id).disk.files();
    const segments = files.filter(({ path }) => /^\/data\/logs\/.*\.segment$/.test(path));
    return segments.reduce((sum, { length }) => sum + length, 0);
  }

  get #process(): Running {
    if (this.#running === undefined) throw new Error('the application is not open');
    return this.#running;
  }

  #end(): void {
    this.cluster.clients.leaveClient('process');
    this.#running = undefined;
  }

  #client(): Client {
    const { clock, address } = this.cluster.node(id);
    const transport = this.cluster.clients.transport('process', clock);
    const { random } = this.cluster;
    return createClient({ transport, clock, random, seeds: [address], localNode: id });
  }

  #disk(name: string): MemoryStateDisk {
    const disk = new MemoryStateDisk(this.cluster.node(id).clock, this.#disks.get(name));
    this.#disks.set(name, disk);
    return disk;
  }

  async #store(name: string): Promise<KeyValueStore> {
    if (this.storeOpenMs > 0) await this.cluster.sleep(this.storeOpenMs);
    return KeyValueStore.open(this.#disk(name));
  }
}
