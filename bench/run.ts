/**
 * Paired measurements. For each workload, all contenders start empty, stay up and take short turns, because the speed of
 * a shared host drifts within seconds.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { orDeadline } from '../cli/shared/command-options.js';
import type { Cluster, Contender, ContenderName, Load, Measured } from './contender.js';
import { HostLoad, untilIdle } from './host-load.js';
import type { Workload } from './workloads.js';

/** For any one step, such as filling a log to read. */
const stepMsMax = 300_000;

/** Servers that are compiled ahead of time take part only in the end of the warm-up. */
const nativeWarmUpSeconds = 1;

export interface Sample {
  readonly workload: string;
  readonly contender: ContenderName;
  /** Whether this is the first turn of a new cluster, which belongs to no round. */
  readonly isCold?: boolean;
  readonly measured: Measured;
  /** The CPU time of this process, in cores. It excludes a load generator that the peer supplies. */
  readonly driverCores: number;
  readonly idleCores: number;
}

export interface RunOptions {
  readonly contenders: readonly Contender[];
  readonly workloads: readonly Workload[];
  readonly rounds: number;
  readonly turnSeconds: number;
  readonly warmUpSeconds: number;
  /** The beginning of the warm-up, which is reported separately. */
  readonly coldSeconds: number;
  /** Temporary directories are made below, and removed. */
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly onWorkload: (workload: Workload, samples: readonly Sample[]) => void;
}

export async function run(options: RunOptions): Promise<Sample[]> {
  const samples: Sample[] = [];
  for (const workload of options.workloads) {
    const own = await inDirectory(options.directory, 'contest', (directory) =>
      runWorkload(workload, directory, options),
    );
    options.onWorkload(workload, own);
    samples.push(...own);
  }
  return samples;
}

async function runWorkload(
  workload: Workload,
  directory: string,
  { contenders, rounds, turnSeconds, warmUpSeconds, coldSeconds, signal }: RunOptions,
): Promise<Sample[]> {
  const clusters: Cluster[] = [];
  const loads: [ContenderName, Load][] = [];
  const samples: Sample[] = [];
  const step = <T>(name: ContenderName, work: Promise<T>): Promise<T> =>
    unlessAborted(orDeadline(stepMsMax, `${name}, ${workload.name}`, work), signal).catch(
      (cause) => {
        throw signal.aborted ? signal.reason : new Error(`${name}, ${workload.name}`, { cause });
      },
    );
  const turn = async (contender: ContenderName, load: Load, seconds: number): Promise<Sample> => {
    await settle();
    const [host, startMs, before] = [new HostLoad(), performance.now(), process.cpuUsage()];
    const measured = await step(contender, load.turn(seconds));
    const { user, system } = process.cpuUsage(before);
    const driverCores = (user + system) / 1000 / (performance.now() - startMs);
    return { workload: workload.name, contender, measured, driverCores, idleCores: host.idleCores };
  };
  try {
    for (const contender of contenders) {
      const { name } = contender;
      await mkdir(join(directory, name));
      const cluster = await contender.start(join(directory, name));
      clusters.push(cluster);
      const load = await step(name, cluster.prepare(workload));
      loads.push([name, load]);
      samples.push({ ...(await turn(name, load, coldSeconds)), isCold: true });
    }
    // In turns, because V8 discards the optimized code of a process that idles while the others warm up.
    for (let second = coldSeconds; second < warmUpSeconds; second++)
      for (const [name, load] of loads)
        if (runsOnNode(name) || second >= warmUpSeconds - nativeWarmUpSeconds)
          await step(name, load.turn(1));
    for (let round = 0; round < rounds; round++)
      for (const [name, load] of rotated(loads, round))
        samples.push(await turn(name, load, turnSeconds));
    for (const [name, load] of loads) if (load.finish) await step(name, load.finish());
    return samples;
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

function runsOnNode(name: ContenderName): boolean {
  return name === 'loglog' || name === 'control' || name === 'external';
}

export interface Schedule {
  readonly rounds: number;
  readonly warmUpRounds: number;
  /** Precedes each turn after the warm-up. */
  readonly pause?: () => Promise<void>;
}

/** Returns the results of each contender, by round. The order rotates, and the rounds of the warm-up are dropped. */
export async function inTurns<Side, Result>(
  sides: readonly Side[],
  { rounds, warmUpRounds, pause = settle }: Schedule,
  turn: (side: Side) => Promise<Result>,
): Promise<Result[][]> {
  const all = sides.map((side) => ({ side, results: [] as Result[] }));
  for (let round = 0; round < warmUpRounds + rounds; round++) {
    for (const { side, results } of rotated(all, round)) {
      const isCounted = round >= warmUpRounds;
      if (isCounted) await pause();
      const result = await turn(side);
      if (isCounted) results.push(result);
    }
  }
  return all.map(({ results }) => results);
}

/** Lets the previous turn's background work end, such as compaction or writing the page cache. */
async function settle(): Promise<void> {
  await sync();
  await untilIdle(100, 2000);
}

export function rotated<T>(items: readonly T[], by: number): T[] {
  const start = by % items.length;
  return [...items.slice(start), ...items.slice(0, start)];
}

/** Runs `work` in a new directory below `parent`, and removes that afterwards. */
export async function inDirectory<T>(
  parent: string,
  name: string,
  work: (directory: string) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(resolve(parent), `bench-${name}-`));
  try {
    return await work(directory);
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** What is left of the work ends when the cluster is stopped under it. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  work.catch(() => {});
  const done = new AbortController();
  try {
    const aborted = once(signal, 'abort', { signal: done.signal }).then(() => {
      throw signal.reason;
    });
    aborted.catch(() => {});
    signal.throwIfAborted();
    return await Promise.race([work, aborted]);
  } finally {
    done.abort();
  }
}

/** What earlier measurements have left to write is written before the next one. */
export async function sync(): Promise<void> {
  const [status] = (await once(spawn('sync', { stdio: 'ignore' }), 'exit')) as [number | null];
  if (status !== 0) throw new Error('sync has failed');
}
