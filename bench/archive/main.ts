/** `npm run bench -- archive`: the cost of an S3 archive, with three nodes and SeaweedFS on this machine. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { countRange, number, secondsRange } from '../../test/support/command-line.js';
import { withoutSeaweed } from '../../test/support/seaweed.js';
import { names, runProgram } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { measureHistory } from './history.js';
import { measureLatency } from './latency.js';
import type { ArchiveBenchOptions } from './setup.js';
import { scoped } from './setup.js';

const parts = ['latency', 'history'] as const;

/** A shorter measurement would not include the upload of a segment. */
const secondsMin = 15;

interface Flags extends Omit<ArchiveBenchOptions, 'signal'> {
  readonly only?: readonly (typeof parts)[number][];
  readonly directory: string;
}

const command = new Command('archive')
  .description('measures append latency, cold reads, disk space and memory with an S3 archive')
  .addOption(names('--only <part,...>', 'parts to run', parts))
  .addOption(number('--rounds <count>', 'rounds of each comparison', countRange, 3))
  .addOption(
    number(
      '--seconds <count>',
      'duration of a latency measurement',
      { ...secondsRange, min: secondsMin },
      30,
    ),
  )
  .addOption(number('--gigabytes <count>', 'size of the history', countRange, 1))
  .addOption(
    number(
      '--rate <MB/s>',
      'append rate of the history; disks fill if uploads are slower',
      countRange,
      30,
    ),
  )
  .option('--directory <directory>', 'on the disk to be measured', tmpdir());

await runProgram(command, async ({ only = parts, directory, ...flags }: Flags, signal) => {
  if (withoutSeaweed) throw new Error(`this benchmark ${withoutSeaweed}`);
  await checkDisk(directory);
  process.env['TMPDIR'] = resolve(directory);
  const machine = await idleMachine(directory);
  const options = { ...flags, signal };
  for (const part of only) {
    const lines = await (part === 'latency'
      ? measureLatency(options)
      : scoped((scope) => measureHistory(scope, options)));
    console.log(['', ...lines].join('\n'));
  }
  console.log(`\n${machine()}.`);
});
