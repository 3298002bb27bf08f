/** Machines on a simulated cluster. Those with the same replica name share a disk across restarts. */
import { quiet } from '../../common/logger.js';
import type { Command, Divergence, MachineOptions } from '../../index.js';
import { Machine } from '../../index.js';
import { KeyValueStore } from '../../machine/key-value-store.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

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
