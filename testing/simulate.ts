/**
 * Runs an application's state machine on three simulated nodes under faults: nodes lose power, processes are
 * killed, links break, and one disk fails repeatedly. At the end the cluster is lost, and restored from a
 * backup or recovered from a lagging node. Time is virtual, so an hour takes a minute, and a run follows from
 * its seed.
 */
import type { KeyValues } from '../machine/store/key-values.js';
import type { MachineOptions } from '../machine/machine-options.js';
import type { RandomSource } from '../common/clock.js';
import { BadDisk } from './bad-disk.js';
import { backUp, recover, restore, startAlone } from './disaster-recovery.js';
import { Replica } from './replica.js';
import type { Dice } from './seeded-random.js';
import { diceOf, seededRandom } from './seeded-random.js';
import type { SimulatedNode } from './simulated-cluster.js';
import { machineStatus, SimulatedCluster } from './simulated-cluster.js';
import { Witness } from './witness.js';

/** Options of `simulate`. */
export interface SimulateOptions<Result> {
  /**
   * Returns the options of the machine. It is called for each replica, and again after each simulated restart, which
   * discards any state outside the store.
   */
  readonly machine: () => MachineOptions<Result>;
  /** Generates the next command to submit. */
  readonly command: (dice: Dice) => string | Uint8Array;
  /** Throws if the state violates an invariant. Called after each command, on each replica. */
  readonly check?: (store: KeyValues) => void;
  /** The number of runs, each with a new cluster and its own seed; 100 by default. */
  readonly runs?: number;
  /** The seed of the first run. It is random by default, and reported when a run fails. */
  readonly seed?: number;
  /** The simulated duration of each run, in seconds; 60 by default. */
  readonly seconds?: number;
}

/** The result of `simulate`: totals over all runs. */
export interface Simulated {
  /** The number of commands in all runs. */
  readonly commands: number;
  /** The number of crashes that were injected. */
  readonly crashes: number;
  /** The number of injected disk faults: failed operations, corrupt bytes and replaced disks. */
  readonly diskFaults: number;
  /** The simulated time of all runs, in milliseconds. */
  readonly simulatedMs: number;
}

const pauseMsMean = 300;
const faultMsMean = 4000;
const outageMsMax = 8000;
const superviseMs = 1000;

/** The restarts in a row after which the disk is replaced. */
const restartsMax = 3;
const burstCommandsMax = 10;

/** Small, so that a run takes snapshots and trims the log. */
const segmentBytes = 64 * 1024;

/**
 * Tests a state machine on a simulated cluster of three nodes, with crashes, network faults and disk faults. Time is
 * virtual, and each run is reproducible from its seed. Rejects if a run fails, and reports that seed.
 */
export async function simulate<Result>(options: SimulateOptions<Result>): Promise<Simulated> {
  const { runs = 100, seed = Date.now() % 1_000_000 } = options;
  const total = { commands: 0, crashes: 0, diskFaults: 0, simulatedMs: 0 };
  for (let run = 0; run < runs; run += 1) {
    const simulation = new Simulation(options, seed + run);
    try {
      const { commands, crashes, diskFaults, simulatedMs } = await simulation.run();
      total.commands += commands;
      total.crashes += crashes;
      total.diskFaults += diskFaults;
      total.simulatedMs += simulatedMs;
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new Error(`${reason}\nRepeat this with { seed: ${seed + run}, runs: 1 }`, { cause });
    }
  }
  return total;
}

/** One cluster, from its beginning to its end. */
class Simulation<Result> {
  readonly #options: SimulateOptions<Result>;
  readonly #cluster: SimulatedCluster;
  readonly #witness: Witness;
  readonly #replicas: readonly Replica<Result>[];
  readonly #badDisk: BadDisk;
  readonly #dice: Dice;
  readonly #random: RandomSource;
  #commands = 0;
  #crashes = 0;
  #diskFaults = 0;
  #isOver = false;

  constructor(options: SimulateOptions<Result>, seed: number) {
    this.#options = options;
    const random = seededRandom(seed);
    this.#random = random;
    this.#dice = diceOf(random);
    const node = { segmentBytesMax: segmentBytes, retainBytes: 4 * segmentBytes };
    this.#cluster = new SimulatedCluster({ seed, node, diskDelayMs: () => random.fraction() * 5 });
    this.#witness = new Witness(options.check);
    const { nodes, clock } = this.#cluster;
    this.#badDisk = new BadDisk(this.#dice.pick(nodes), clock, this.#dice);
    this.#replicas = nodes.map(({ id }) => this.#createReplica(id));
  }

  async run(): Promise<Simulated> {
    const { clock } = this.#cluster;
    try {
      await this.#cluster.begin();
      await clock.run(Promise.all(this.#replicas.map((replica) => replica.open())));
      for (const replica of this.#replicas) this.#submitAfterPause(replica);
      this.#disturbAfterPause();
      this.#superviseAfterPause();
      const { seconds = 60 } = this.#options;
      clock.after(seconds * 500, () => this.#replicas[0]?.upgrade());
      for (let left = seconds; left > 0; left -= 1) await this.#pass(1000);
      await this.#end();
      await this.#loseCluster();
    } finally {
      await this.#cluster.close();
    }
    return {
      commands: this.#commands,
      crashes: this.#crashes,
      diskFaults: this.#diskFaults,
      simulatedMs: clock.monotonicMs(),
    };
  }

  async #pass(durationMs: number): Promise<void> {
    await this.#cluster.clock.pass(durationMs);
    this.#witness.check();
  }

  /** Heals all faults. All replicas must then converge to the same state. */
  async #end(): Promise<void> {
    this.#isOver = true;
    const { peers, clients, nodes } = this.#cluster;
    peers.heal();
    clients.heal();
    await this.#pass(outageMsMax);
    for (const node of nodes) this.#start(node);
    await this.#compareAndClose();
  }

  /** Commands are lost, while some replicas keep running and the others keep their stores. */
  async #loseCluster(): Promise<void> {
    const cluster = this.#cluster;
    const { clock, nodes, peers } = cluster;
    await clock.run(Promise.all(this.#replicas.map((replica) => replica.openDetached())));
    await this.#pass(outageMsMax);
    const survivor = this.#dice.pick(nodes.filter((node) => node !== this.#badDisk.node));
    const { commitOffset } = await machineStatus(survivor);
    const backup = this.#dice.below(2) === 0 ? await backUp(cluster, survivor) : undefined;
    if (backup === undefined)
      peers.isolate(
        survivor.id,
        nodes.map(({ id }) => id),
      );
    await this.#submitSome(this.#replicas);
    const closed = this.#replicas.slice(this.#dice.below(this.#replicas.length));
    await clock.run(Promise.all(closed.map((replica) => replica.close())));
    await (backup === undefined ? recover(cluster, survivor) : restore(cluster, survivor, backup));
    this.#witness.rewind(commitOffset);
    await startAlone(cluster, survivor);
    // The log may grow past the offsets of the closed stores before they are opened.
    await this.#submitSome(this.#replicas.filter((replica) => !closed.includes(replica)));
    await clock.run(Promise.all(closed.map((replica) => replica.open())));
    await this.#compareAndClose();
  }

  async #submitSome(replicas: readonly Replica<Result>[]): Promise<void> {
    for (const replica of replicas) {
      for (let left = this.#dice.below(burstCommandsMax); left >= 0; left -= 1)
        this.#submit(replica);
    }
    await this.#pass(2 * outageMsMax);
  }

  /** A replica without a store shows what follows from the log alone. */
  async #compareAndClose(): Promise<void> {
    const { clock } = this.#cluster;
    const fresh = this.#createReplica(`no node at ${clock.monotonicMs()} ms`);
    await clock.run(fresh.openDetached());
    const replicas = [...this.#replicas, fresh];
    const states = await clock.run(Promise.all(replicas.map((replica) => replica.state())));
    this.#witness.check();
    this.#witness.compare(states);
    await clock.run(Promise.all(replicas.map((replica) => replica.close())));
  }

  #createReplica(id: string): Replica<Result> {
    return new Replica(this.#cluster, id, this.#options.machine, this.#witness, 2 * segmentBytes);
  }

  #submit(replica: Replica<Result>): void {
    replica.submit(this.#options.command(this.#dice));
    replica.read();
    this.#commands += 1;
  }

  #submitAfterPause(replica: Replica<Result>): void {
    this.#after(pauseMsMean, () => {
      this.#submit(replica);
      this.#submitAfterPause(replica);
    });
  }

  #disturbAfterPause(): void {
    this.#after(faultMsMean, () => {
      this.#disturb();
      this.#disturbAfterPause();
    });
  }

  /** Injects a fault, which heals automatically. */
  #disturb(): void {
    const { nodes, peers, clock } = this.#cluster;
    const node = this.#dice.pick(nodes);
    const replica = this.#dice.pick(this.#replicas);
    const durationMs = this.#dice.below(outageMsMax);
    const faults = {
      power: () => {
        if (!node.isRunning) return;
        this.#crashes += 1;
        node.crash(this.#dice.below(2 ** 30));
        clock.after(durationMs, () => this.#start(node));
      },
      disk: () => {
        this.#diskFaults += 1;
        this.#badDisk.fail();
        clock.after(durationMs, () => this.#start(this.#badDisk.node));
      },
      partition: () => {
        peers.isolate(
          node.id,
          nodes.map(({ id }) => id),
        );
        clock.after(durationMs, () => peers.heal());
      },
      pause: () => {
        if (node.isRunning) node.pause(durationMs);
      },
      kill: () => {
        this.#crashes += 1;
        this.#expect(replica.kill());
      },
      restart: () => this.#expect(replica.restart()),
    };
    const names = ['power', 'disk', 'disk', 'partition', 'pause', 'kill', 'restart'] as const;
    faults[this.#dice.pick(names)]();
  }

  #start(node: SimulatedNode): void {
    if (node.isRunning) return;
    node.start().catch((error: unknown) => {
      if (node !== this.#badDisk.node) return this.#witness.fail(error);
      // As its operator would.
      this.#badDisk.replace();
      this.#start(node);
    });
  }

  /**
   * Restarts a node that has stopped because of its disk, and replaces a disk on which it keeps stopping. A damaged named
   * log stops the node only after it has started.
   */
  #superviseAfterPause(failures = 0): void {
    const { node } = this.#badDisk;
    this.#cluster.clock.after(superviseMs, () => {
      if (node.failure === null) return this.#superviseAfterPause();
      node.crash(this.#dice.below(2 ** 30));
      if (failures >= restartsMax) this.#badDisk.replace();
      this.#start(node);
      this.#superviseAfterPause(failures + 1);
    });
  }

  #expect(done: Promise<void>): void {
    done.catch((error: unknown) => this.#witness.fail(error));
  }

  /** Schedules `run`, unless the simulation has ended by then. */
  #after(meanMs: number, run: () => void): void {
    const delayMs = -Math.log(1 - this.#random.fraction()) * meanMs;
    this.#cluster.clock.after(delayMs, () => {
      if (!this.#isOver) run();
    });
  }
}
