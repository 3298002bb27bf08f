/** `npm run bench -- space`: disk use, memory and throughput of default `open` while streams are created and deleted. */
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { Command, Option } from 'commander';
import { parseBytes, parseBytesOrZero } from '../../common/parse/setting-values.js';
import { countRange, number, secondsRange } from '../../test/support/command-line.js';
import { canMount, runInNamespace } from '../../test/system/nemesis/namespace.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { runProgram, tell } from '../command.js';
import { findBaseline } from '../compare/baseline.js';
import { intervalOf } from '../compare/interval.js';
import { withRange } from '../compare/ratios.js';
import { checkDisk, idleMachine } from '../machine.js';
import { table } from '../report.js';
import { median } from '../ratio.js';
import { inDirectory, rotated, sync } from '../run.js';
import { curvesOf } from './curves.js';
import type { Plan } from './measure.js';
import { measureSpace, measureThroughput } from './measure.js';
import type { Verdict } from './verdicts.js';
import { mib, verdictsOf } from './verdicts.js';

interface Flags extends Omit<Plan, 'checkout' | 'total' | 'nodes'> {
  readonly total?: number;
  readonly nodes: string;
  readonly checkout?: string;
  readonly compare?: string;
  readonly rounds: number;
  readonly svg?: string;
  readonly json?: string;
  readonly inNamespace?: true;
}

const throughputRatioMin = 0.9;

function size(flags: string, description: string, value: string, parse = parseBytes): Option {
  return new Option(flags, description)
    .argParser((text) => parse(text))
    .default(parse(value), value);
}

const command = new Command('space')
  .description('creates and deletes streams through open(), and samples disk use and memory')
  .option('--total <size>', 'data to write (default: 20GB, or 2GB per turn)', (text) =>
    parseBytes(text),
  )
  .addOption(size('--live <size>', 'data that is kept', '100MiB'))
  .addOption(size('--stream <size>', 'data per stream', '1MiB'))
  .addOption(size('--append <size>', 'data per append', '64KiB'))
  .addOption(number('--concurrency <count>', 'writers, spread over the nodes', countRange, 8))
  .addOption(new Option('--nodes <count>', 'processes').choices(['1', '3']).default('1'))
  .addOption(number('--kills <count>', 'SIGKILLs, of each node in turn', { min: 0, max: 1000 }, 10))
  .addOption(
    size('--volume <size>', 'tmpfs per node; 0 uses --directory', '1GiB', parseBytesOrZero),
  )
  .addOption(number('--settle <seconds>', 'wait after deleting everything', secondsRange, 120))
  .addOption(number('--quiet <seconds>', 'then watch for writes', secondsRange, 30))
  .option('--checkout <commit>', 'a git revision or built checkout to run instead of this one')
  .option('--svg <file>', 'write the curves')
  .option('--json <file>', 'write the samples')
  .addOption(
    new Option(
      '--compare <commit>',
      'only compare throughput with a revision or built checkout',
    ).conflicts(['kills', 'volume', 'settle', 'quiet', 'svg', 'json']),
  )
  .addOption(number('--rounds <count>', 'turns per checkout with --compare', countRange, 6))
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir())
  .addOption(new Option('--in-namespace').hideHelp());

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  const checkout = (await findBaseline(flags.checkout ?? repositoryRoot)).path;
  const total = flags.total ?? (flags.compare === undefined ? 20e9 : 2e9);
  const plan: Plan = { ...flags, checkout, total, nodes: Number(flags.nodes) };
  if (flags.compare !== undefined)
    return compare({ ...plan, volume: 0 }, flags.compare, flags.rounds, signal);
  if (plan.volume > 0 && !flags.inNamespace) {
    if (!(await canMount())) throw new Error('mount namespaces are unavailable; use --volume 0');
    process.exitCode = await inDirectory(plan.directory, 'volumes', (directory) =>
      runInNamespace([...process.argv.slice(2), '--in-namespace', '--directory', directory]),
    );
    return;
  }
  if (flags.inNamespace) process.on('disconnect', () => process.exit(1));
  const machine = await idleMachine(plan.directory);
  const run = await measureSpace(plan, signal);
  const volumes = `each node on a tmpfs of ${mib(plan.volume)}`;
  print(
    plan.volume > 0 ? machine().replace(/data on [^,]+/, volumes) : machine(),
    verdictsOf(plan, run),
  );
  for (const [code, { count, message }] of run.churn.failures)
    tell(`${count} × ${code}: ${message}`);
  for (const problem of run.churn.problems.slice(0, 20)) tell(problem);
  if (flags.svg !== undefined) await writeFile(flags.svg, curvesOf(plan, run));
  if (flags.json !== undefined) await writeFile(flags.json, JSON.stringify(run.series));
  if (run.error !== undefined) throw new Error(`the run ended early: ${run.error}`);
}

/** Each turn has its own cluster. An idle one would reclaim space during the other's turn, and at its cost. */
async function compare(
  plan: Plan,
  target: string,
  rounds: number,
  signal: AbortSignal,
): Promise<void> {
  await checkDisk(plan.directory);
  const ours = { name: 'this checkout', path: plan.checkout, rates: [] as number[] };
  const theirs = { ...(await findBaseline(target)), rates: [] as number[] };
  const machine = await idleMachine(plan.directory);
  for (let round = 0; round < rounds; round++) {
    for (const { name, path, rates } of rotated([ours, theirs], round)) {
      await sync();
      const rate = (await measureThroughput({ ...plan, checkout: path }, signal)) / 1e6;
      rates.push(rate);
      tell(`round ${round + 1}, ${name}: ${rate.toFixed(1)} MB/s`);
    }
  }
  const ratios = ours.rates.map((rate, round) => rate / (theirs.rates[round] ?? Number.NaN));
  const interval = intervalOf(ratios);
  const [mean, min, max] = [interval?.mean, interval?.min, interval?.max].map(
    (v) => v?.toFixed(2) ?? '–',
  );
  print(machine(), [
    ...[ours, theirs].map(({ name, rates }) => ({
      name: `${name}, MB/s: median (range)`,
      result: withRange(rates, 'ratio'),
      target: '',
    })),
    {
      name: 'ratio: median (range)',
      result: withRange(ratios, 'ratio'),
      target: `at least ${throughputRatioMin}`,
      isMet: median(ratios) >= throughputRatioMin,
    },
    {
      name: 'ratio: geometric mean [95 % confidence interval]',
      result: `${mean} [${min}, ${max}]`,
      target: '',
    },
  ]);
}

/** A missed target sets the exit status. */
function print(machine: string, verdicts: readonly Verdict[]): void {
  const rows = verdicts.map(({ name, result, target, isMet }) => {
    if (isMet === false) process.exitCode = 1;
    return [name, result, target, isMet === undefined ? '' : isMet ? 'pass' : 'FAIL'];
  });
  const lines = table([['figure', 'result', 'target', 'verdict'], ...rows]);
  process.stdout.write(`${machine}.\n\n${lines.join('\n')}\n`);
}

await runProgram(command, main);
