/** `npm run bench -- groups`: consumer groups against other work queues. */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { countRange, number } from '../../test/support/command-line.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { rate, table } from '../report.js';
import { inDirectory, rotated, settle } from '../run.js';
import { bullmqQueue } from './bullmq-queue.js';
import { measureIdleSchedules } from './idle-schedules.js';
import { jetstreamQueue } from './jetstream-queue.js';
import { loglogQueue } from './loglog-queue.js';
import { measureOverheads } from './overheads.js';
import type { Queue, QueueSystem } from './queue.js';

interface Flags {
  readonly only?: readonly string[];
  readonly rounds: number;
  readonly jobs: number;
  readonly directory: string;
}

const script = 'groups';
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
  .addOption(number('--rounds <count>', 'rounds of each measurement', countRange, 7))
  .addOption(number('--jobs <count>', 'size of the backlog', countRange, 100_000))
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

function backlogOf({ isSlow }: QueueSystem, { jobs }: Flags): number {
  return isSlow === true ? Math.ceil(jobs / 10) : jobs;
}

/** Jobs per second in each round, after one that warms up. All systems stay up and take turns. */
async function drainRates(
  directory: string,
  flags: Flags,
  signal: AbortSignal,
): Promise<Map<QueueSystem, number[]>> {
  const stops: (() => Promise<unknown> | void)[] = [];
  const queues: [QueueSystem, Queue][] = [];
  const rates = new Map<QueueSystem, number[]>();
  try {
    for (const system of systems) {
      if (!(await system.isInstalled())) continue;
      const own = await mkdtemp(join(directory, 'queue-'));
      queues.push([system, await system.start(own, { defer: (stop) => stops.unshift(stop) })]);
      rates.set(system, []);
    }
    for (let round = 0; round <= flags.rounds; round += 1) {
      for (const [system, queue] of rotated(queues, round)) {
        signal.throwIfAborted();
        const jobs = backlogOf(system, flags);
        await queue.fill(jobs);
        await settle();
        const startMs = performance.now();
        await queue.drain(jobs);
        if (round > 0) rates.get(system)?.push((1000 * jobs) / (performance.now() - startMs));
      }
      tell(`drained ${round} of ${flags.rounds} rounds`);
    }
    return rates;
  } finally {
    for (const stop of stops) await stop();
  }
}

async function measureDrains(flags: Flags, signal: AbortSignal): Promise<string[]> {
  const rates = await inDirectory(flags.directory, 'groups', (own) =>
    drainRates(own, flags, signal),
  );
  const rows = [...rates].map(([system, own]) => [
    system.title,
    rate(backlogOf(system, flags)),
    rate(median(own)),
    ratioText(pairedRatio(own, system === jetstreamQueue ? [] : (rates.get(jetstreamQueue) ?? []))),
  ]);
  return table([['system', 'backlog', 'jobs per second', '÷ JetStream'], ...rows]);
}

await runProgram(command, async (flags: Flags, signal) => {
  const { only = parts, directory, rounds } = flags;
  await checkDisk(directory);
  const day = new Date().toISOString().slice(0, 10);
  const machine = await idleMachine(directory);
  const sections = [['```sh', invocation(script), '```']];
  if (only.includes('drain')) sections.push(await measureDrains(flags, signal));
  if (only.includes('overheads'))
    sections.push(await inDirectory(directory, 'groups', (own) => measureOverheads(own, rounds)));
  if (only.includes('idle'))
    sections.push(await inDirectory(directory, 'groups', measureIdleSchedules));
  sections.unshift([`${day}; ${machine()}. Medians of ${rounds} rounds.`]);
  process.stdout.write(`${sections.map((lines) => lines.join('\n')).join('\n\n')}\n`);
});
