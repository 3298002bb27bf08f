/** Measures several systems at the same workloads, and prints the results. */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { Command } from 'commander';
import { countRange, number } from '../test/support/command-line.js';
import { invocation, tell } from './command.js';
import type { Contender, ContenderName } from './contender.js';
import { checkDisk, idleMachine } from './machine.js';
import { ratioText } from './ratio.js';
import type { SavedResults } from './report.js';
import { doubtsAbout, markdownOf } from './report.js';
import { summarize } from './results.js';
import type { Sample } from './run.js';
import { run } from './run.js';
import type { Workload } from './workloads.js';

const roundsDefault = 9;
const seconds = 5;
const quickSeconds = 2;
/** With one append at a time, LogLog's nodes need about this long to compile their code. */
const warmUpSeconds = 10;

export interface ContestFlags {
  readonly rounds: number;
  readonly seconds?: number;
  readonly quick?: true;
  readonly only?: readonly string[];
  readonly peers?: readonly ContenderName[];
  readonly json?: string;
  readonly directory: string;
}

export function addContestOptions(command: Command): Command {
  return command
    .option(
      '--quick',
      `${quickSeconds} s of warm-up and of measurement, instead of ${warmUpSeconds} and ${seconds}`,
    )
    .addOption(number('--rounds <count>', 'turns of each system', countRange, roundsDefault))
    .addOption(
      number('--seconds <count>', 'seconds of all turns of a system', countRange).conflicts(
        'quick',
      ),
    )
    .option('--json <file>', 'write the results to this file')
    .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());
}

export async function runContest(
  script: string,
  contenders: readonly Contender[],
  workloads: readonly Workload[],
  flags: ContestFlags,
  signal: AbortSignal,
  coldSeconds = quickSeconds,
): Promise<SavedResults> {
  const { directory, rounds, peers } = flags;
  await checkDisk(directory);
  const { present, missing } = await findInstalled(
    contenders.filter(({ name }) => peers?.includes(name) ?? true),
  );
  const machine = await idleMachine(directory);
  const measuredSeconds = flags.seconds ?? (flags.quick ? quickSeconds : seconds);
  const timing = {
    rounds,
    turnSeconds: Math.ceil((10 * measuredSeconds) / rounds) / 10,
    warmUpSeconds: flags.quick ? quickSeconds : warmUpSeconds,
    coldSeconds: flags.quick ? quickSeconds : coldSeconds,
  };
  const samples = await run({
    contenders: present.map(({ contender }) => contender),
    workloads,
    ...timing,
    directory,
    signal,
    onWorkload: (workload, own) => tell(lineOf(workload, own)),
  });
  const about = { machine: machine(), command: invocation(script), date: new Date() };
  const context = { contenders: present, missing, ...about, ...timing };
  return { script, context, ...summarize(workloads, samples) };
}

export function printResults(results: SavedResults, flags: ContestFlags): void {
  process.stdout.write(markdownOf(results));
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(results)}\n`);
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

function lineOf(workload: Workload, samples: readonly Sample[]): string {
  const ratios = Object.entries(summarize([workload], samples).workloads[0]?.ratios ?? {});
  const texts = ratios.map(([name, ratio]) => `÷ ${name} ${ratioText(ratio)}`);
  return [`measured ${workload.name}`, ...texts].join('; ');
}
