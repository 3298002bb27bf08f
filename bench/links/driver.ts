/** The load generator. It runs on the client's host, and prints one `Sample` per workload and system as JSON. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tuneV8 } from '../../cli/shared/v8.js';
import { median } from '../ratio.js';
import { rotated } from '../run.js';
import type { ServerPlan } from '../servers.js';
import { eventually } from '../servers.js';
import type { AppendWorkload } from '../workloads.js';
import { device } from './network.js';
import type { Sample, Turn } from './results.js';
import { rounds } from './results.js';
import type { Appending, SystemName } from './systems.js';
import { systems } from './systems.js';

export interface Job {
  readonly clusters: readonly {
    readonly system: SystemName;
    readonly plans: readonly ServerPlan[];
  }[];
  /** The checkout whose client drives LogLog. */
  readonly checkout: string;
  readonly workloads: readonly AppendWorkload[];
  readonly clients: number;
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

const idle = { ms: 50, bytesMax: 4096 };

function sentBytes(): number {
  return Number(readFileSync(`/sys/class/net/${device}/statistics/tx_bytes`, 'utf8'));
}

/** A turn begins and ends with nothing in flight, so it includes filling and draining the pipeline. */
async function takeTurn(
  logs: readonly Appending[],
  { entryBytes, inFlight }: AppendWorkload,
  seconds: number,
): Promise<Turn> {
  // Random bytes, so that no system gains from compression.
  const entry = randomBytes(entryBytes);
  const [startMs, sent, cpu] = [performance.now(), sentBytes(), process.cpuUsage()];
  let bytes = 0;
  const appendInTurn = async (log: Appending): Promise<void> => {
    do {
      await log.append(entry);
      bytes += entryBytes;
    } while (performance.now() < startMs + 1000 * seconds);
  };
  await Promise.all(
    logs.flatMap((log) => Array.from({ length: inFlight }, () => appendInTurn(log))),
  );
  const elapsedMs = performance.now() - startMs;
  const { user, system } = process.cpuUsage(cpu);
  await untilLinkIdle();
  return {
    bytesPerSecond: (1000 * bytes) / elapsedMs,
    copies: (sentBytes() - sent) / bytes,
    driverCores: (user + system) / 1000 / elapsedMs,
  };
}

/** Uploads to a slow follower outlast their acknowledgements, and must not slow the next system. */
async function untilLinkIdle(): Promise<void> {
  for (let sent = -Infinity; sentBytes() - sent > idle.bytesMax; await sleep(idle.ms))
    sent = sentBytes();
}

async function measure(workload: AppendWorkload, job: Job): Promise<void> {
  const contenders: { system: SystemName; logs: Appending[]; turns: Turn[] }[] = [];
  for (const { system, plans } of job.clusters) {
    const open = async (): Promise<Appending> => {
      const log = await systems[system].open(plans, job.checkout);
      await log.append(Buffer.from('ready'));
      return log;
    };
    // New clients, which have learned nothing about the links from the previous workload.
    const logs = await Promise.all(Array.from({ length: job.clients }, () => eventually([], open)));
    await takeTurn(logs, workload, job.warmUpSeconds);
    contenders.push({ system, logs, turns: [] });
  }
  for (let round = 0; round < rounds; round += 1)
    for (const { logs, turns } of rotated(contenders, round))
      turns.push(await takeTurn(logs, workload, job.seconds / rounds));
  for (const { system, logs, turns } of contenders) {
    const medianOf = (name: keyof Turn): number => median(turns.map((turn) => turn[name]));
    const sample: Sample = {
      system,
      workload: workload.name,
      bytesPerSecond: medianOf('bytesPerSecond'),
      copies: medianOf('copies'),
      driverCores: medianOf('driverCores'),
      rates: turns.map(({ bytesPerSecond }) => bytesPerSecond),
    };
    console.log(JSON.stringify(sample));
    for (const log of logs) await log.close();
  }
}

tuneV8();
const job = JSON.parse(process.argv[2] ?? '') as Job;
for (const workload of job.workloads) await measure(workload, job);
process.exit();
