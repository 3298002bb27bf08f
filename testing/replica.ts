/** A machine in a simulated process, which can end and begin again with an empty memory. */
import { internal } from '../client/internal.js';
import { quiet } from '../common/logger.js';
import type { Value } from '../machine/store/store-values.js';
import { KeyValueStore } from '../machine/store/key-value-store.js';
import { Machine } from '../machine/machine.js';
import type { MachineOptions } from '../machine/machine-options.js';
import { checkMachineOptions } from '../machine/machine-options.js';
import { LogLogError } from '../proto/errors.js';
import { MemoryStateDisk } from './memory-state-disk.js';
import { ProcessClock } from './process-clock.js';
import type { SimulatedCluster } from './simulated-cluster.js';
import type { Witness } from './witness.js';

/** Longer than any outage. */
const timeoutMs = 120_000;

interface Process<Result> {
  /** The name of its client. */
  readonly name: string;
  readonly clock: ProcessClock;
  readonly machine: Promise<Machine<Result>>;
}

export class Replica<Result> {
  readonly #cluster: SimulatedCluster;
  /** The node that it reads from; without one, it is a client of the whole cluster. */
  #id: string | undefined;
  readonly #name: string;
  readonly #machineOptions: () => MachineOptions<Result>;
  readonly #witness: Witness;
  readonly #snapshotBytes: number;
  #process: Process<Result> | null = null;
  #processes = 0;
  /** Set if the machine has a directory. */
  #disk: MemoryStateDisk | undefined;

  constructor(
    cluster: SimulatedCluster,
    id: string,
    machineOptions: () => MachineOptions<Result>,
    witness: Witness,
    snapshotBytes: number,
  ) {
    this.#cluster = cluster;
    this.#id = id;
    this.#name = id;
    this.#machineOptions = machineOptions;
    this.#witness = witness;
    this.#snapshotBytes = snapshotBytes;
  }

  async open(): Promise<void> {
    this.#processes += 1;
    const name = `process ${this.#processes} beside ${this.#name}`;
    const clock = new ProcessClock(this.#cluster.clock, 0);
    const client = this.#cluster.client(name, clock);
    const log = this.#id === undefined ? client : { id: this.#id, client: () => client };
    const options = this.#optionsIn(clock);
    checkMachineOptions(options);
    // Outages in a row can exceed the default timeout of `Machine.open`.
    const machine = Machine[internal](log, options, { opening: { timeoutMs } });
    this.#process = { name, clock, machine };
    (await machine)
      .on('stopped', (reason) => this.#witness.fail(reason))
      .on('diverged', ({ offset }) => this.#witness.fail(`replicas differ at offset ${offset}`));
  }

  /** Opens as a client of any node, which can outlive the node that it was beside. */
  openDetached(): Promise<void> {
    this.#id = undefined;
    return this.open();
  }

  /** An error says that the outcome is unknown, or that the process has ended: both happen. */
  submit(command: string | Uint8Array): void {
    const submission = this.#witness.submit(command);
    this.#use(async (machine) => {
      const result = await machine.submit(submission.bytes, { timeoutMs });
      this.#witness.answer(submission, result);
    });
  }

  /** Does nothing for a machine without versions. */
  upgrade(): void {
    this.#use((machine) => machine.upgrade({ timeoutMs }));
  }

  /** Must show everything that anybody was told before. */
  read(): void {
    const { answeredEnd } = this.#witness;
    this.#use(async (machine) => {
      await machine.barrier({ timeoutMs });
      this.#witness.read(answeredEnd, machine.applied);
    });
  }

  /** The process ends without a word, and another begins. */
  async kill(): Promise<void> {
    const { name, clock } = this.#running;
    clock.end();
    this.#cluster.clients.leaveClient(name);
    await this.open();
  }

  async restart(): Promise<void> {
    const process = this.#running;
    await this.close();
    // Another fault may have replaced the process meanwhile; a second one would never be closed.
    if (this.#process === process) await this.open();
  }

  async state(): Promise<[string, Value][]> {
    const machine = await this.#running.machine;
    await machine.barrier({ timeoutMs });
    return [...machine.store.entries()];
  }

  async close(): Promise<void> {
    const machine = await this.#running.machine;
    await machine.close();
  }

  get #running(): Process<Result> {
    if (this.#process === null) throw new Error('the machine was opened');
    return this.#process;
  }

  #optionsIn(clock: ProcessClock): MachineOptions<Result> {
    const { directory, ...options } = this.#machineOptions();
    const watched = this.#witness.watch({
      logger: quiet,
      ...options,
      snapshotBytes: this.#snapshotBytes,
    });
    if (directory === undefined) return watched;
    this.#disk = new MemoryStateDisk(clock, this.#disk);
    const disk = this.#disk;
    return { ...watched, store: () => KeyValueStore.open(disk) };
  }

  #use(work: (machine: Machine<Result>) => Promise<void>): void {
    this.#running.machine.then(work).catch((error: unknown) => {
      if (!(error instanceof LogLogError)) this.#witness.fail(error);
    });
  }
}
