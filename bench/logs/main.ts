/** `npm run bench:logs`: how named logs spread the work over the nodes, and what many replicas cost. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { countRange, number, secondsRange } from '../../test/harness/command-line.js';
import { scoped } from '../archive/setup.js';
import { names, runProgram } from '../command.js';
import { checkDisk, describeMachine } from '../machine.js';
import { measureDensity } from './density.js';
import type { SpreadOptions } from './spread.js';
import { measureSpread } from './spread.js';

const parts = ['grpc', 'skewed', 'http', 'density'] as const;

interface Flags extends Omit<SpreadOptions, 'signal'> {
  readonly only?: readonly (typeof parts)[number][];
  readonly directory: string;
}

const command = new Command('bench:logs')
  .description('measures the cost per node of 18 logs on 3, 6 and 9 nodes, and of 32 replicas')
  .addOption(names('--only <part,...>', 'parts to run', parts))
  .addOption(number('--rounds <count>', 'rounds of each comparison', countRange, 5))
  .addOption(
    number('--seconds <count>', 'duration of a warm-up and of a measurement', secondsRange, 10),
  )
  .addOption(number('--rate <count>', 'appends per second over all logs', countRange, 200))
  .addOption(number('--entry-bytes <count>', 'size of an entry', countRange, 1024))
  .option('--directory <directory>', 'on the disk to be measured', tmpdir());

await runProgram(command, async ({ only = parts, directory, ...flags }: Flags, signal) => {
  await checkDisk(directory);
  process.env['TMPDIR'] = resolve(directory);
  console.log(`${await describeMachine(directory)}.`);
  for (const part of only) {
    const lines = await (part === 'density'
      ? scoped((scope) => measureDensity(scope, flags.seconds, signal))
      : measureSpread(part, { ...flags, signal }));
    console.log(['', ...lines].join('\n'));
  }
});
