/** `npm run bench -- keys`: the keys of LogLog and of a Redis that syncs every write, in alternating turns. */
import { mkdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { countRange, number } from '../../test/support/command-line.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { findBaseline } from '../compare/baseline.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { repeat } from '../driving.js';
import type { Defer } from '../jobs/backends.js';
import { checkDisk, idleMachine } from '../machine.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { rate, table } from '../report.js';
import { inDirectory, inTurns } from '../run.js';
import { measureLists } from './lists.js';
import { measureMany } from './many.js';
import type { Task } from './many-process.js';
import { measureReloads } from './reloads.js';
import type { Store, SystemName } from './stores.js';
import { operationNames, rateOf, systems } from './stores.js';
import { measureWatches } from './watches.js';

interface Flags {
  readonly systems?: readonly SystemName[];
  readonly concurrency?: readonly string[];
  readonly rounds: number;
  readonly fill?: number;
  readonly with: Task['kind'] | 'sessions' | 'lists';
  readonly watch?: true;
  readonly baseline?: string;
  readonly directory: string;
}

const script = 'keys';
const concurrencies = ['256', '64', '16', '1'];
const keyCount = 10_000;
const turnMs = 400;
const warmUpRounds = 4;

const command = new Command(script)
  .description('measures get, set and increment with values of 100 bytes')
  .addOption(names('--systems <name,...>', 'stores', Object.keys(systems)))
  .addOption(names('--concurrency <count,...>', 'concurrencies', concurrencies))
  .addOption(number('--rounds <count>', 'turns of each store', countRange, 9))
  .addOption(
    number('--fill <count>', 'instead, measure an embedded node with this many records', {
      min: 10_000,
      max: 4_990_000,
    }),
  )
  .addOption(
    new Option(
      '--with <kind>',
      'the records; sessions are served under PM2, and lists are printed by the command line',
    )
      .choices(['keys', 'jobs', 'streams', 'sessions', 'lists'])
      .default('keys'),
  )
  .option('--watch', 'instead, measure watches')
  .option('--baseline <commit>', 'with --fill, also measure this git revision or built checkout')
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

async function compare(
  directory: string,
  defer: Defer,
  flags: Flags,
  signal: AbortSignal,
): Promise<string[]> {
  const stores = new Map<SystemName, Store>();
  for (const name of flags.systems ?? (Object.keys(systems) as SystemName[])) {
    await mkdir(join(directory, name));
    const store = await systems[name](join(directory, name), defer);
    if (store === undefined) tell(`skipping ${name}, which is not installed`);
    else stores.set(name, store);
    let next = 0;
    await repeat(keyCount, 64, async () => void (await store?.set(next++)));
  }
  const started = [...stores.keys()];
  const rows: string[][] = [];
  for (const concurrency of flags.concurrency ?? concurrencies) {
    for (const operation of operationNames) {
      const schedule = { rounds: flags.rounds, warmUpRounds };
      const rates = await inTurns([...stores.values()], schedule, (store) => {
        signal.throwIfAborted();
        return rateOf(store[operation], keyCount, Number(concurrency), turnMs);
      });
      const redis = rates[started.indexOf('redis')];
      const cells = rates.map((own) =>
        redis === undefined || own === redis
          ? rate(median(own))
          : `${rate(median(own))}; ${ratioText(pairedRatio(own, redis))}`,
      );
      rows.push([`\`${operation}\`, concurrency ${concurrency}`, ...cells]);
    }
  }
  return table([['calls per second; ÷ Redis', ...started], ...rows]);
}

async function measureFilled(
  directory: string,
  defer: Defer,
  flags: Flags,
  count: number,
): Promise<string[]> {
  if (flags.with === 'sessions') return measureReloads(defer, count, flags.rounds);
  if (flags.with === 'lists') return measureLists(directory, defer, count, flags.rounds);
  const baselines = flags.baseline === undefined ? [] : [await findBaseline(flags.baseline)];
  return measureMany(
    directory,
    [{ name: 'this checkout', path: repositoryRoot }, ...baselines],
    flags.with,
    count,
  );
}

await runProgram(
  command,
  async (flags: Flags, signal) => {
    await checkDisk(flags.directory);
    const machine = await idleMachine(flags.directory);
    const lines = await inDirectory(flags.directory, 'keys', async (directory) => {
      const stops: Parameters<Defer>[0][] = [];
      const defer: Defer = (stop) => stops.unshift(stop);
      try {
        if (flags.watch) return await measureWatches(directory, defer, flags.rounds);
        return await (flags.fill === undefined
          ? compare(directory, defer, flags, signal)
          : measureFilled(directory, defer, flags, flags.fill));
      } finally {
        for (const stop of stops) await stop();
      }
    });
    console.log([`${machine()}.`, '', '```sh', invocation(script), '```', '', ...lines].join('\n'));
  },
  { tunesV8: false },
);
