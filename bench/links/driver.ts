/** The load generator. It runs on the client's host, and prints one `Sample` per workload as JSON. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tuneV8 } from '../../cli/shared/v8.js';
import type { ServerPlan } from '../servers.js';
import { eventually } from '../servers.js';
import type { AppendWorkload } from '../workloads.js';
import { device } from './network.js';
import type { Sample } from './results.js';
import type { Appending, SystemName } from './systems.js';
import { systems } from './systems.js';

export interface Job {
  readonly system: SystemName;
  readonly plans: readonly ServerPlan[];
  /** The checkout whose client drives LogLog. */
  readonly checkout: string;
  readonly workloads: readonly AppendWorkload[];
  readonly clients: number;
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

function sentBytes(): number {
  return Number(readFileSync(`/sys/class/net/${device}/statistics/tx_bytes`, 'utf8'));
}

async function measure(
  logs: readonly Appending[],
  { name, entryBytes, inFlight }: AppendWorkload,
  { warmUpSeconds, seconds }: Job,
): Promise<Sample> {
  // Random bytes, so that no system gains from compression.
  const entry = randomBytes(entryBytes);
  let entries = 0;
  let acknowledgedMs = performance.now();
  let isRunning = true;
  const appendInTurn = async (log: Appending): Promise<void> => {
    while (isRunning) {
      await log.append(entry);
      entries += 1;
      acknowledgedMs = performance.now();
    }
  };
  const loops = Promise.all(
    logs.flatMap((log) => Array.from({ length: inFlight }, () => appendInTurn(log))),
  );
  // Acknowledgements come in bursts, so the measured time runs from the end of one to the end of another.
  const countAfter = async (delaySeconds: number) => {
    await Promise.race([sleep(1000 * delaySeconds), loops]);
    return { entries, atMs: acknowledgedMs, sent: sentBytes(), cpu: process.cpuUsage() };
  };
  const before = await countAfter(warmUpSeconds);
  const after = await countAfter(seconds);
  const { user, system } = process.cpuUsage(before.cpu);
  isRunning = false;
  await loops;
  const bytes = (after.entries - before.entries) * entryBytes;
  if (bytes === 0) throw new Error(`${name}: nothing was acknowledged; raise --seconds or --mbit`);
  return {
    workload: name,
    bytesPerSecond: (1000 * bytes) / (after.atMs - before.atMs),
    copies: (after.sent - before.sent) / bytes,
    driverCores: (user + system) / 1e6 / seconds,
  };
}

tuneV8();
const job = JSON.parse(process.argv[2] ?? '') as Job;
const open = (): Promise<Appending> =>
  eventually([], async () => {
    const log = await systems[job.system].open(job.plans, job.checkout);
    await log.append(Buffer.from('ready'));
    return log;
  });
for (const workload of job.workloads) {
  // New clients, which have learned nothing about the links from the previous workload.
  const logs = await Promise.all(Array.from({ length: job.clients }, open));
  console.log(JSON.stringify(await measure(logs, workload, job)));
  for (const log of logs) await log.close();
}
process.exit();
