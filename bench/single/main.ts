/** `npm run bench -- single`: events that arrive one at a time, so that each becomes a batch. */
import { Command, Option } from 'commander';
import { tmpdir } from 'node:os';
import { repositoryRoot } from '../../test/project/repository.js';
import { countRange, number } from '../../test/support/command-line.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { findBaseline } from '../compare/baseline.js';
import { checkDisk, idleMachine } from '../machine.js';
import { inDirectory } from '../run.js';
import { embedded, paced, replay, restart, scrub } from './parts.js';
import { pipe } from './pipe.js';
import { current, Rounds } from './rounds.js';

const parts = { replay, restart, scrub, embedded, paced, pipe };
type Part = keyof typeof parts;
const allParts = Object.keys(parts) as Part[];

interface Flags {
  readonly only: readonly Part[];
  readonly baseline?: string;
  readonly rounds: number;
  readonly entries: number;
  readonly lines: number;
  readonly directory: string;
}

const rates = [50, 500, 5000];

const command = new Command('single')
  .description('measures logs of single events of 100 bytes; needs Node.js 22.13')
  .addOption(names('--only <name,...>', 'parts', allParts).default(allParts, 'all'))
  .addOption(new Option('--baseline <commit or directory>', 'also measure this checkout'))
  .addOption(number('--rounds <count>', 'turns of each system', countRange, 7))
  .addOption(
    number(
      '--entries <count>',
      'entries in a filled log; the default nearly fills a segment',
      countRange,
      240_000,
    ),
  )
  .addOption(number('--lines <count>', 'lines in the pipe', countRange, 1_000_000))
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

await runProgram<Flags>(command, async (flags, signal) => {
  await checkDisk(flags.directory);
  const checkouts = new Map([[current, repositoryRoot]]);
  if (flags.baseline !== undefined) {
    const { name, path } = await findBaseline(flags.baseline);
    checkouts.set(name, path);
  }
  const machine = await idleMachine(flags.directory);
  const rounds = new Rounds(flags.rounds, signal);
  const { entries, lines } = flags;
  for (const part of flags.only) {
    tell(`measuring ${part}`);
    await inDirectory(flags.directory, part, (directory) =>
      parts[part]({ directory, checkouts, rounds, entries, lines, rates }),
    );
  }
  const legend =
    'Medians; lower is better. The ratio after a figure divides it by that of this checkout.';
  console.log(
    [`${machine()}.`, '', invocation('single'), '', ...rounds.markdown, '', legend].join('\n'),
  );
});
