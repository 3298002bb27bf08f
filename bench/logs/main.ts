/** `npm run bench -- logs`: how named logs spread the work over the nodes, and what many replicas cost. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { countRange, number, secondsRange } from '../../test/support/command-line.js';
import { scoped } from '../archive/setup.js';
import { invocation, names, runProgram } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { writeReport } from '../report.js';
import { measureCores } from './cores.js';
import { measureDensity } from './density.js';
import type { SpreadOptions } from './spread.js';
import { measureSpread } from './spread.js';

const parts = ['grpc', 'skewed', 'http', 'density', 'cores'] as const;

interface Flags extends Omit<SpreadOptions, 'signal'> {
  readonly only?: readonly (typeof parts)[number][];
  readonly directory: string;
  readonly report: boolean;
}

const command = new Command('logs')
  .description(
    'measures the cost per node of 18 logs on 3, 6 and 9 nodes, of 32 replicas, and the gain of a node per core',
  )
  .addOption(names('--only <part,...>', 'parts to run', parts))
  .addOption(number('--rounds <count>', 'rounds of each comparison', countRange, 5))
  .addOption(
    number('--seconds <count>', 'duration of a warm-up and of a measurement', secondsRange, 10),
  )
  .addOption(number('--rate <count>', 'appends per second over all logs', countRange, 200))
  .addOption(number('--entry-bytes <count>', 'size of an entry', countRange, 1024))
  .option('--directory <directory>', 'on the disk to be measured', tmpdir())
  .option('--no-report', 'do not write the part cores to bench/RESULTS.md');

await runProgram(command, async ({ only = parts, directory, report, ...flags }: Flags, signal) => {
  await checkDisk(directory);
  process.env['TMPDIR'] = resolve(directory);
  const machine = await idleMachine(directory);
  console.log(`${machine()}.`);
  for (const part of only) {
    const lines = await measure(part, { ...flags, signal });
    console.log(['', ...lines].join('\n'));
    if (part !== 'cores' || !report) continue;
    const day = new Date().toISOString().slice(0, 10);
    const run = ['```sh', invocation('logs'), '```'];
    await writeReport('logs', [`${day}; ${machine()}.`, '', ...run, '', ...lines, ''].join('\n'));
  }
});

function measure(part: (typeof parts)[number], options: SpreadOptions): Promise<string[]> {
  if (part === 'cores') return measureCores(options);
  if (part !== 'density') return measureSpread(part, options);
  return scoped((scope) => measureDensity(scope, options.seconds, options.signal));
}
