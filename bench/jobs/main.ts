/** `npm run bench -- jobs`: BullMQ on LogLog, Redis and PostgreSQL, in alternating turns. */
import { mkdir, chmod } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { countRange, number } from '../../test/support/command-line.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { rate, table } from '../report.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { inDirectory, rotated, settle } from '../run.js';
import type { Backend, Defer, SystemName } from './backends.js';
import { systems } from './backends.js';
import { measureIdle } from './idle.js';
import type { Rates } from './turn.js';
import { takeTurn } from './turn.js';

interface Flags {
  readonly systems?: readonly SystemName[];
  readonly concurrency?: readonly string[];
  readonly rounds: number;
  readonly idle?: number;
  readonly checkout?: string;
  readonly directory: string;
}

const script = 'jobs';
const concurrencies = ['1', '16', '256'];
const turnMs = 400;
/** Three nodes compile their code only after some thousand batches. */
const warmUpMs = 4000;

const comparisons: readonly (readonly [SystemName, SystemName])[] = [
  ['embedded', 'checkout'],
  ['embedded', 'redis'],
  ['embedded', 'postgres'],
  ['embedded', 'redis-defaults'],
  ['three-nodes', 'redis'],
];

const command = new Command(script)
  .description('measures adds and completions of BullMQ jobs of 100 bytes')
  .addOption(names('--systems <name,...>', 'backends', Object.keys(systems)))
  .addOption(names('--concurrency <count,...>', 'concurrencies', concurrencies))
  .addOption(number('--rounds <count>', 'turns of each backend', countRange, 9))
  .addOption(
    number('--idle <count>', 'instead, measure this many idle queues', { min: 1, max: 100_000 }),
  )
  .option('--checkout <directory>', "a built checkout of another commit, for the system 'checkout'")
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

type Samples = Map<SystemName, Rates[]>;

async function measure(
  backends: ReadonlyMap<SystemName, Backend>,
  concurrency: number,
  rounds: number,
  signal: AbortSignal,
): Promise<Samples> {
  const samples: Samples = new Map([...backends.keys()].map((name) => [name, []]));
  for (let round = 0; round <= rounds; round += 1) {
    for (const [name, backend] of rotated([...backends], round)) {
      signal.throwIfAborted();
      await settle();
      const rates = await takeTurn(backend, concurrency, round === 0 ? warmUpMs : turnMs);
      if (round > 0) samples.get(name)?.push(rates);
    }
  }
  tell(`measured concurrency ${concurrency}`);
  return samples;
}

function ratioOf(
  samples: Samples,
  [one, other]: readonly [SystemName, SystemName],
  kind: keyof Rates,
): string {
  const figuresOf = (name: SystemName): number[] =>
    (samples.get(name) ?? []).map((rates) => rates[kind]);
  return ratioText(pairedRatio(figuresOf(one), figuresOf(other)));
}

function tablesOf(
  columns: ReadonlyMap<string, Samples>,
  started: readonly SystemName[],
): string[][] {
  const all = [...columns.values()];
  const kinds = ['adds', 'completions'] as const;
  const head = [...columns.keys()].map((concurrency) => `concurrency ${concurrency}`);
  const medians = (samples: Samples, name: SystemName): string =>
    kinds
      .map((kind) => rate(median((samples.get(name) ?? []).map((rates) => rates[kind]))))
      .join(' / ');
  const rates = started.map((name) => [
    systems[name].title,
    ...all.map((each) => medians(each, name)),
  ]);
  const ratios = comparisons
    .filter((pair) => pair.every((name) => started.includes(name)))
    .flatMap((pair) =>
      kinds.map((kind) => [
        `${pair.map((name) => systems[name].title.replace('LogLog, ', '')).join(' ÷ ')}: ${kind}`,
        ...all.map((samples) => ratioOf(samples, pair, kind)),
      ]),
    );
  return [
    table([['adds / completions per second', ...head], ...rates]),
    table([['ratio', ...head], ...ratios]),
  ];
}

async function run(
  directory: string,
  defer: Defer,
  flags: Flags,
  signal: AbortSignal,
): Promise<string[][]> {
  const { systems: wanted = Object.keys(systems) as SystemName[] } = flags;
  const backends = new Map<SystemName, Backend>();
  await chmod(directory, 0o755);
  for (const name of wanted) {
    await mkdir(join(directory, name));
    const backend = await systems[name].start(join(directory, name), defer, flags.checkout);
    if (backend === undefined) tell(`skipping ${name}, which is not installed`);
    else backends.set(name, backend);
  }
  if (flags.idle !== undefined) {
    const titled = [...backends].map(([name, backend]) => [systems[name].title, backend] as const);
    return [await measureIdle(titled, flags.idle)];
  }
  const columns = new Map<string, Samples>();
  // The highest first, because nodes at concurrency 1 would still be compiling after the warm-up.
  for (const concurrency of (flags.concurrency ?? concurrencies).toReversed())
    columns.set(concurrency, await measure(backends, Number(concurrency), flags.rounds, signal));
  return tablesOf(new Map([...columns].reverse()), [...backends.keys()]);
}

await runProgram(
  command,
  async (flags: Flags, signal) => {
    await checkDisk(flags.directory);
    const machine = await idleMachine(flags.directory);
    const tables = await inDirectory(flags.directory, 'jobs', async (directory) => {
      const stops: Parameters<Defer>[0][] = [];
      try {
        return await run(directory, (stop) => stops.unshift(stop), flags, signal);
      } finally {
        for (const stop of stops) await stop();
      }
    });
    const sections = [[`${machine()}.`], ['```sh', invocation(script), '```'], ...tables];
    process.stdout.write(`${sections.map((lines) => lines.join('\n')).join('\n\n')}\n`);
  },
  { tunesV8: false },
);
