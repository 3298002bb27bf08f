/** Machines on a simulated cluster. Those with the same replica name share a disk across restarts. */
import { Readable } from 'node:stream';
import { quiet } from '../../common/logger.js';
import type { Command, Divergence, MachineOptions } from '../../index.js';
import { Machine, sqliteStore } from '../../index.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import type { VirtualClock } from '../../testing/virtual-clock.js';

export function add({ command, store }: Command): number {
  const sum = (store.get<number>('sum') ?? 0) + Number(command);
  if (Number.isNaN(sum)) throw new Error(`${command.toString()} is not a number`);
  store.set('sum', sum);
  return sum;
}

export async function counters() {
  const cluster = await SimulatedCluster.start();
  const { clock } = cluster;
  const disks = new Map<string, MemoryStateDisk>();
  const diverged = new Map<string, Divergence>();
  const logged: string[] = [];
  const log = (fields: object, message: string) =>
    logged.push(`${message} ${JSON.stringify(fields)}`);
  const logger = { ...quiet, warn: log, error: log };
  const open = async (name: string, options: Partial<MachineOptions<number>> = {}) => {
    const disk = new MemoryStateDisk(clock, disks.get(name));
    disks.set(name, disk);
    const store = () => KeyValueStore.open(disk);
    const all = { name: 'counter', apply: add, store, logger, ...options };
    const machine = await clock.run(Machine.open(cluster.client(name), all));
    return machine.on('diverged', (divergence) => diverged.set(name, divergence));
  };
  const run = <Value>(work: Promise<Value>) => clock.run(work);
  return { cluster, clock, run, open, disks, diverged, logged };
}

/** A real SQLite file whose I/O takes no virtual time. */
export function simulatedSqlite(clock: VirtualClock, path: string): ReturnType<typeof sqliteStore> {
  return async (owner) => {
    const store = await clock.hold(sqliteStore(path)(owner));
    const restore = store.restore.bind(store);
    store.restore = async (pieces, ...rest) => {
      const all: Buffer[] = [];
      for await (const piece of pieces) all.push(piece);
      await clock.hold(restore(Readable.from(all), ...rest));
    };
    return store;
  };
}
