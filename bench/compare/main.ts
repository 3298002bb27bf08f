/** `npm run bench -- compare COMMIT`: the working tree against a commit, in alternating turns. */
import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { countRange, number, secondsRange } from '../../test/support/command-line.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { rotated } from '../run.js';
import { versionOf } from '../servers.js';
import { workloads } from '../workloads.js';
import { findBaseline } from './baseline.js';
import { layers, wrkLayers } from './layers.js';
import { openedRows } from './opened.js';
import type { Figures } from './ratios.js';
import { ratioTable } from './ratios.js';
import { measureInTurns } from './turns.js';

interface Flags {
  readonly only: readonly string[];
  readonly rounds: number;
  readonly seconds: number;
  readonly directory: string;
}

const script = 'compare';

const layerRows = Object.keys(layers);
const allRows = [...workloads.map(({ name }) => name), ...layerRows, ...openedRows];
const defaultRows = ['100B-1', '100B-256', '1KiB-bulk', '16KiB-64', 'tail', ...layerRows];

const command = new Command(script)
  .description('compares the speed of the working tree with that of a commit')
  .argument('<commit>', 'a git revision, or the directory of a built checkout')
  .addOption(names('--only <name,...>', 'rows', allRows).default(defaultRows, defaultRows.join()))
  .addOption(number('--rounds <count>', 'rounds of all measurements', countRange, 5))
  .addOption(number('--seconds <count>', 'seconds per row, round and checkout', secondsRange, 6))
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  const rows = allRows.filter((row) => flags.only.includes(row));
  await checkDisk(flags.directory);
  if (rows.some((row) => wrkLayers.includes(row))) await checkWrk();
  const baseline = { ...(await findBaseline(command.args[0] ?? '')), figures: {} as Figures };
  const current = { name: 'this checkout', path: repositoryRoot, figures: {} as Figures };
  const machine = await idleMachine(flags.directory);
  for (let round = 0; round < flags.rounds; round++) {
    for (const row of rows) {
      const sides = rotated([current, baseline], round);
      const subjects = sides.map((side) =>
        side === baseline && row.startsWith('attached-')
          ? { path: current.path, row: row.replace('attached-', 'owner-') }
          : { path: side.path, row },
      );
      const figures = await measureInTurns(subjects, { ...flags, row, signal });
      for (const [i, side] of sides.entries()) {
        const figure = figures[i] ?? null;
        if (figure !== null) (side.figures[row] ??= []).push(figure);
        tell(`round ${round + 1}, ${row}, ${side.name}: ${figure?.toFixed(2) ?? 'not supported'}`);
      }
    }
  }
  const day = new Date().toISOString().slice(0, 10);
  const report = [
    `${day}; ${machine()}. ${flags.rounds} rounds of ${flags.seconds} s per checkout, taken in turns of at most 1 s.`,
    ['```sh', invocation(script), '```'].join('\n'),
    ratioTable(current.figures, baseline.figures, baseline.name).join('\n'),
    'Operations per second, or median latency. Medians of the rounds, with their range in parentheses. Ratios are formed within each round; the last column is their geometric mean, with its 95 % confidence interval. **Bold** means that this checkout is significantly behind.\n',
  ].join('\n\n');
  process.stdout.write(report);
}

async function checkWrk(): Promise<void> {
  // wrk prints its version with exit status 1.
  if ((await versionOf('wrk', ['--version']).catch(() => 'installed')) !== undefined) return;
  throw new Error(`${wrkLayers.join(' and ')} need wrk; install it, or select rows with --only`);
}

await runProgram(command, main);
