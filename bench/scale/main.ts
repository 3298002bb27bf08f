/** `npm run bench -- scale`: what grows with the log, with the cluster and with its readers, and what failures cost. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { tuneV8 } from '../../cli/shared/v8.js';
import { number, secondsRange } from '../../test/support/command-line.js';
import { invocation } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { table } from '../report.js';
import { measureFailover } from './failover.js';
import { measureMemory } from './memory.js';
import { measureReaders } from './scale-readers.js';
import type { Row, ScaleOptions } from './row.js';
import { measureSegments } from './segments.js';
import { measureSizes } from './sizes.js';
import { measureThread } from './thread.js';

const parts = {
  segments: measureSegments,
  sizes: measureSizes,
  readers: measureReaders,
  failover: measureFailover,
  memory: measureMemory,
  thread: measureThread,
} as const;
type Part = keyof typeof parts;
const partNames = Object.keys(parts) as Part[];

const whole = {
  seconds: 10,
  turnSeconds: 0.5,
  segments: 10_000,
  counts: [3, 5, 7],
  waiters: 10_000,
  kills: 10,
  totalBytes: 2 ** 30,
};
const quick = { ...whole, seconds: 2, segments: 500, kills: 3, totalBytes: 2 ** 27 };

interface Flags {
  readonly only?: readonly Part[];
  readonly quick?: true;
  readonly seconds?: number;
  readonly directory: string;
}

const command = new Command('scale')
  .description(
    'measures a long log, more nodes, many readers, failover, memory and the worker thread',
  )
  .addOption(
    new Option('--only <part,...>', `some of ${partNames.join(', ')}`).argParser(parseParts),
  )
  .option('--quick', `${quick.seconds} s each, and ${quick.segments} segments`)
  .addOption(
    number(
      '--seconds <count>',
      `seconds of all turns of one side, instead of ${whole.seconds}`,
      secondsRange,
    ),
  )
  .option('--directory <directory>', 'on the disk to be measured', tmpdir())
  .action(main);

async function main(flags: Flags): Promise<void> {
  const directory = resolve(flags.directory);
  await checkDisk(directory);
  const machine = await idleMachine(directory);
  const size = flags.quick ? quick : whole;
  const seconds = flags.seconds ?? size.seconds;
  const rows: Row[] = [];
  for (const part of flags.only ?? partNames) {
    const own = await mkdtemp(join(directory, `bench-scale-${part}-`));
    const options: ScaleOptions = { ...size, seconds, directory: own };
    try {
      for (const row of await parts[part](options)) {
        rows.push(row);
        process.stderr.write(`${row.join(': ')}\n`);
      }
    } finally {
      await rm(own, { recursive: true, force: true });
    }
  }
  const day = new Date().toISOString().slice(0, 10);
  const report = [
    `${day}; ${machine()}. Each side of a ratio ran for ${seconds} s, in turns of ${size.turnSeconds} s.`,
    '',
    '```sh',
    invocation('scale'),
    '```',
    '',
    ...table([['what', 'measured'], ...rows]),
    '',
  ];
  process.stdout.write(report.join('\n'));
}

function parseParts(text: string): Part[] {
  return text.split(',').map((name) => {
    const part = partNames.find((one) => one === name);
    if (part === undefined) throw new InvalidArgumentError(`${name} is none of them.`);
    return part;
  });
}

tuneV8();
try {
  await command.parseAsync();
} catch (error) {
  process.stderr.write(`error: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
