/** A simulated cluster that reclaims, in which every node runs streams, jobs and an application's machine. */
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import type { Client, Command, NodeOptions } from '../../../index.js';
import { Machine, Streams } from '../../../index.js';
import { HostedRecords } from '../../records/hosted-records.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import type { LogLogError } from '../../../proto/errors.js';
import { StreamService } from '../../../streams/service/stream-service.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { JobProcess } from '../../records/job-cluster.js';

/** The stores of the first two lie in the data directory. `orders` is in the named log of that name. */
export const machineNames = ['streams', 'jobs', 'ledger', 'orders'] as const;
export type MachineName = (typeof machineNames)[number];

const patient = { opening: { timeoutMs: 600_000 } };

/** Padding only makes garbage. The sequence of facts makes any difference between replicas visible. */
function applyFact({ command, store }: Command): void {
  const fact = command.toString('latin1', 0, 32).trim();
  if (fact !== '') store.set(fact, store.size);
}

export interface OpenReplica {
  readonly store: () => KeyValueStore;
  readonly machine: () => Promise<Machine<unknown>>;
  /** Resolves when a command that leaves the fact in the store is acknowledged. */
  readonly write: (fact: string) => Promise<unknown>;
}

/** One process. It runs a node, or is a client that keeps its only replica in memory. */
export class App {
  readonly name: string;
  readonly node: SimulatedNode | undefined;
  readonly disks = new Map<MachineName, MemoryStateDisk>();
  readonly replicas = new Map<MachineName, OpenReplica>();
  /** Why a replica has stopped or failed to open. */
  readonly refusals = new Map<MachineName, LogLogError>();
  readonly #site: Site;
  #clock: ProcessClock | undefined;
  readonly #begun = new Set<MachineName>();

  constructor(site: Site, node?: SimulatedNode) {
    this.#site = site;
    this.node = node;
    this.name = node?.id ?? 'remote';
  }

  get isRunning(): boolean {
    return this.#clock !== undefined;
  }

  /** Starts the node, if there is one, and no replica. */
  async start(options: Partial<NodeOptions> = {}): Promise<void> {
    await this.node?.start({ ...this.#site.options, ...options });
    this.#clock = this.node?.clock ?? new ProcessClock(this.#site.cluster.clock, 0);
  }

  end(how: 'crash' | 'kill' = 'crash'): void {
    const { cluster, dice } = this.#site;
    if (this.node?.isRunning && how === 'crash') this.node.crash(dice.below(1000));
    else if (this.node?.isRunning) this.node.kill();
    this.#clock?.end();
    this.#clock = undefined;
    cluster.clients.leaveClient(`app ${this.name}`);
    this.#begun.clear();
    this.replicas.clear();
    this.refusals.clear();
  }

  /** Opens the replicas that this process has not begun to open. */
  open(names: readonly MachineName[] = this.#site.machinesOf(this)): void {
    const clock = this.#clock;
    if (clock === undefined) return;
    for (const name of names.filter((each) => !this.#begun.has(each))) {
      this.#begun.add(name);
      void this.#open(name, clock).then(
        (replica) => clock === this.#clock && this.replicas.set(name, replica),
        (error: LogLogError) => this.#refused(name, error, clock),
      );
    }
  }

  /** An application opens its machine again after the disk was full, or the log was not available. */
  #refused(name: MachineName, error: LogLogError, clock: ProcessClock): void {
    if (clock !== this.#clock) return;
    this.replicas.delete(name);
    if (!/ENOSPC|UNKNOWN_LOG|UNAVAILABLE/.test(`${error.code} ${error.message}`))
      return void this.refusals.set(name, error);
    clock.after(500, () => {
      this.#begun.delete(name);
      this.open([name]);
    });
  }

  async #open(name: MachineName, clock: ProcessClock): Promise<OpenReplica> {
    const { logger, cluster } = this.#site;
    let opened: KeyValueStore;
    const store = async () => {
      const disk = this.node && new MemoryStateDisk(clock, this.disks.get(name));
      if (disk !== undefined) this.disks.set(name, disk);
      return (opened = await KeyValueStore.open(disk ?? null, 64 * 1024));
    };
    const client = (): Client =>
      createClient({
        transport: cluster.clients.transport(`app ${this.name}`, clock),
        clock,
        random: cluster.random,
        seeds: (this.node ? [this.node] : cluster.nodes).map(({ address }) => address),
        ...(this.node && { localNode: this.node.id }),
      });
    const relays = this.node?.service.relays;
    const log = relays ? { id: this.name, client, [internal]: relays } : client();
    const common = { store: () => opened };
    if (name === 'streams') {
      const settings = { logger, hotBytes: Infinity, root: { store, ...patient } };
      const service = await StreamService.open(log, settings);
      const streams = Reflect.construct(Streams, [{ service }]) as Streams;
      const machine = async () => service.gateway?.parts.machine as Machine<unknown>;
      return { ...common, machine, write: (fact) => streams.create(fact) };
    }
    if (name === 'jobs') {
      const own = client();
      const host = new HostedRecords(relays ? { id: this.name, client } : log, { logger, store });
      await host.open().catch(async (error: unknown) => {
        await host.close();
        throw error;
      });
      const process = new JobProcess(this.name, clock, own, host);
      const machine = async () => (await host.open()).machine as Machine<unknown>;
      return { ...common, machine, write: (id) => process.add({ id }) };
    }
    const options = { name, apply: applyFact, store, logger };
    const machine = await Machine[internal]<unknown>(
      name === 'orders' ? client().log(name) : log,
      options,
      patient,
    );
    machine.once('stopped', (reason) => {
      this.#refused(name, reason, clock);
      machine.close().catch(() => undefined);
    });
    return { ...common, machine: async () => machine, write: (fact) => machine.submit(fact) };
  }
}

export interface SiteOptions {
  readonly size: number;
  readonly hasNamedLog: boolean;
  readonly node: Partial<NodeOptions>;
}

export class Site {
  readonly cluster: SimulatedCluster;
  readonly dice: Dice;
  readonly apps: readonly App[];
  readonly remote: App;
  readonly hasNamedLog: boolean;
  readonly logged: string[] = [];
  readonly logger;
  /** What every node is started with from now on. */
  options: Partial<NodeOptions>;
  admin: Client;

  static async start(seed: number, options: SiteOptions): Promise<Site> {
    const site = new Site(seed, options);
    await site.run(Promise.all(site.everyApp.map((app) => app.start())));
    await site.cluster.leader();
    if (site.hasNamedLog) await site.run(site.admin.logs.create('orders'));
    for (const app of site.everyApp) app.open();
    await site.untilOpen();
    return site;
  }

  private constructor(seed: number, { size, hasNamedLog, node }: SiteOptions) {
    const diskDelayMs = () => 1;
    this.cluster = new SimulatedCluster({ seed, size, diskDelayMs, archiveDeleteDelayMs: 1000 });
    const log = (fields: object, message: string) =>
      void this.logged.push(`${Math.round(this.nowMs)} ${message} ${JSON.stringify(fields)}`);
    this.logger = { ...quiet, warn: log, error: log };
    this.options = { ...node, logger: this.logger };
    this.dice = diceOf(this.cluster.random);
    this.hasNamedLog = hasNamedLog;
    this.apps = this.cluster.nodes.map((each) => new App(this, each));
    this.remote = new App(this);
    this.admin = this.cluster.client('admin');
  }

  get everyApp(): App[] {
    return [...this.apps, this.remote];
  }

  get nowMs(): number {
    return this.cluster.clock.monotonicMs();
  }

  machinesOf({ node }: App): readonly MachineName[] {
    if (node === undefined) return ['ledger'];
    return machineNames.filter((name) => name !== 'orders' || this.hasNamedLog);
  }

  replicasOf(name: MachineName): OpenReplica[] {
    return this.everyApp.flatMap(({ replicas }) => replicas.get(name) ?? []);
  }

  run<Value>(work: Promise<Value>): Promise<Value> {
    return this.cluster.clock.run(work);
  }

  pass(durationMs: number): Promise<void> {
    return this.cluster.clock.pass(durationMs);
  }

  /** Until every replica of the running processes is open or has refused. */
  async untilOpen(): Promise<void> {
    const waiting = () =>
      this.everyApp.flatMap((app) =>
        this.machinesOf(app)
          .filter((name) => app.isRunning && !app.replicas.has(name) && !app.refusals.has(name))
          .map((name) => `${name} on ${app.name}`),
      );
    await this.cluster
      .until('the replicas', () => waiting().length === 0)
      .catch((cause: unknown) => {
        throw new Error(`not open: ${waiting().join(', ')}`, { cause });
      });
  }
}
