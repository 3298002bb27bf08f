/** Measures several systems at the same workloads, and publishes the results. */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { Command } from 'commander';
import { countRange, number } from '../test/harness/command-line.js';
import { invocation, tell } from './command.js';
import type { Contender, ContenderName } from './contender.js';
import { checkDisk, describeMachine } from './machine.js';
import type { SavedResults } from './report.js';
import { doubtsAbout, markdownOf, writeReport } from './report.js';
import { summarize } from './results.js';
import type { Sample } from './run.js';
import { run } from './run.js';
import type { Workload } from './workloads.js';

const seconds = 5;
const quickSeconds = 2;

export interface ContestFlags {
  readonly quick?: true;
  readonly rounds: number;
  readonly seconds?: number;
  readonly only?: readonly string[];
  readonly peers?: readonly ContenderName[];
  readonly json?: string;
  readonly report: boolean;
  readonly directory: string;
}

export function addContestOptions(command: Command): Command {
  return command
    .option('--quick', `${quickSeconds} s per measurement instead of ${seconds}`)
    .addOption(number('--rounds <count>', 'rounds of all measurements', countRange, 3))
    .addOption(
      number('--seconds <count>', 'seconds per measurement', countRange).conflicts('quick'),
    )
    .option('--json <file>', 'write the results to this file')
    .option(
      '--no-report',
      'do not update docs/BENCHMARKS.md; only complete runs with three rounds do',
    )
    .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());
}

export async function runContest(
  script: string,
  contenders: readonly Contender[],
  workloads: readonly Workload[],
  flags: ContestFlags,
  signal: AbortSignal,
): Promise<SavedResults> {
  const { directory, rounds, peers } = flags;
  await checkDisk(directory);
  const { present, missing } = await findInstalled(
    contenders.filter(({ name }) => peers?.includes(name) ?? true),
  );
  const context = {
    contenders: present,
    missing,
    machine: await describeMachine(directory),
    command: invocation(script),
    date: new Date(),
    rounds,
    seconds: flags.seconds ?? (flags.quick ? quickSeconds : seconds),
  };
  const samples = await run({
    contenders: present.map(({ contender }) => contender),
    workloads,
    rounds,
    seconds: context.seconds,
    directory,
    signal,
    onSample: (sample, done, total) => tell(`${done}/${total} ${lineOf(sample)}`),
  });
  return { script, context, ...summarize(workloads, samples) };
}

export async function publish(results: SavedResults, flags: ContestFlags): Promise<void> {
  const report = markdownOf(results);
  process.stdout.write(report);
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(results)}\n`);
  if (isWhole(flags)) await writeReport(results.script, report);
  for (const doubt of doubtsAbout(results)) tell(`in doubt: ${doubt}`);
}

/** Splits the chosen contenders into those that are installed and those that are not. */
async function findInstalled(contenders: readonly Contender[]): Promise<{
  present: { contender: Contender; version: string }[];
  missing: ContenderName[];
}> {
  const present: { contender: Contender; version: string }[] = [];
  const missing: ContenderName[] = [];
  for (const contender of contenders) {
    const version = await contender.version();
    if (version === undefined) {
      missing.push(contender.name);
      tell(`${contender.name} is not installed and is left out: see bench/README.md`);
    } else {
      present.push({ contender, version });
      tell(`${contender.name}: ${version}`);
    }
  }
  if (present.length === 0) throw new Error('none of the chosen systems is installed');
  return { present, missing };
}

/** Only a complete run may update docs/BENCHMARKS.md. */
function isWhole(flags: ContestFlags): boolean {
  const isLong = flags.quick !== true && (flags.seconds ?? seconds) >= seconds && flags.rounds >= 3;
  return flags.report && isLong && flags.only === undefined && flags.peers === undefined;
}

function lineOf({ workload, contender, measured, driverCores, idleCores }: Sample): string {
  const { entries, seconds: elapsed, latencyMs } = measured;
  const rate = `${Math.round(entries / elapsed)}/s`;
  const p50 = latencyMs === null ? '' : `, p50 ${latencyMs.p50.toFixed(2)} ms`;
  const cores = `driver ${driverCores.toFixed(2)} cores, ${idleCores.toFixed(2)} idle`;
  return `${workload} ${contender}: ${rate}${p50}, ${cores}`;
}
