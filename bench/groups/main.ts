/** `npm run bench:groups`: consumer groups against other work queues. */
import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { countRange, number } from '../../test/harness/command-line.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { withRange } from '../compare/ratios.js';
import { checkDisk, describeMachine } from '../machine.js';
import { rate, table, writeReport } from '../report.js';
import { inDirectory, sync } from '../run.js';
import { bullmqQueue } from './bullmq-queue.js';
import { measureIdleSchedules } from './idle-schedules.js';
import { jetstreamQueue } from './jetstream-queue.js';
import { loglogQueue } from './loglog-queue.js';
import { measureOverheads } from './overheads.js';
import type { QueueSystem } from './queue.js';

interface Flags {
  readonly only?: readonly string[];
  readonly rounds: number;
  readonly jobs: number;
  readonly directory: string;
  readonly report: boolean;
}

const script = 'bench:groups';
const parts = ['drain', 'overheads', 'idle'];

const systems = [
  loglogQueue('LogLog, 100 jobs per stream', 100),
  loglogQueue('LogLog, one job per stream', 1),
  jetstreamQueue,
  bullmqQueue,
];

const command = new Command(script)
  .description(
    'measures how fast a consumer group drains a backlog, its latency, and idle schedules',
  )
  .addOption(names('--only <part,...>', 'parts to run', parts))
  .addOption(number('--rounds <count>', 'rounds of each measurement', countRange, 3))
  .addOption(number('--jobs <count>', 'size of the backlog', countRange, 100_000))
  .option('--no-report', 'do not write docs/BENCHMARKS.md')
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

function backlogOf({ isSlow }: QueueSystem, { jobs }: Flags): number {
  return isSlow === true ? Math.ceil(jobs / 10) : jobs;
}

/** Jobs per second in each round, after one that warms up. */
async function drainRates(
  system: QueueSystem,
  directory: string,
  flags: Flags,
  signal: AbortSignal,
): Promise<number[]> {
  const { rounds } = flags;
  const jobs = backlogOf(system, flags);
  const stops: (() => Promise<unknown> | void)[] = [];
  try {
    const queue = await system.start(directory, { defer: (stop) => stops.unshift(stop) });
    const rates: number[] = [];
    for (let round = 0; round <= rounds; round += 1) {
      signal.throwIfAborted();
      await queue.fill(jobs);
      await sync();
      const startMs = performance.now();
      await queue.drain(jobs);
      rates.push((1000 * jobs) / (performance.now() - startMs));
      tell(`${system.title}: ${rates.at(-1)?.toFixed(0)} jobs/s`);
    }
    return rates.slice(1);
  } finally {
    for (const stop of stops) await stop();
  }
}

async function measureDrains(flags: Flags, signal: AbortSignal): Promise<string[]> {
  const rates = new Map<QueueSystem, number[]>();
  for (const system of systems) {
    if (!(await system.isInstalled())) continue;
    rates.set(
      system,
      await inDirectory(flags.directory, 'groups', (own) => drainRates(system, own, flags, signal)),
    );
  }
  const reference = rates.get(jetstreamQueue) ?? [];
  const rows = systems.map((system) => {
    const own = rates.get(system) ?? [];
    const ratios = reference.flatMap((other, round) =>
      own[round] === undefined ? [] : own[round] / other,
    );
    return [
      system.title,
      rate(backlogOf(system, flags)),
      withRange(own, 'rate'),
      withRange(ratios, 'ratio'),
    ];
  });
  return table([['system', 'backlog', 'jobs per second', '÷ JetStream'], ...rows]);
}

await runProgram(command, async (flags: Flags, signal) => {
  const { only = parts, directory, rounds } = flags;
  await checkDisk(directory);
  const day = new Date().toISOString().slice(0, 10);
  const sections = [
    [`${day}; ${await describeMachine(directory)}. Medians of ${rounds} rounds, with their range.`],
    ['```sh', invocation(script), '```'],
  ];
  if (only.includes('drain')) sections.push(await measureDrains(flags, signal));
  if (only.includes('overheads'))
    sections.push(await inDirectory(directory, 'groups', (own) => measureOverheads(own, rounds)));
  if (only.includes('idle'))
    sections.push(await inDirectory(directory, 'groups', measureIdleSchedules));
  const report = `${sections.map((lines) => lines.join('\n')).join('\n\n')}\n`;
  process.stdout.write(report);
  if (flags.report && flags.only === undefined) await writeReport(script, report);
});
