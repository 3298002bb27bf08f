/** `npm run soak -- --hours 2`: does a cluster keep its promises, and to its disk, for as long as you like? */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { countRange, number, secondsRange, seedRange } from '../../support/command-line.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { runArchivedSoak } from './archived-soak.js';
import { runSoak } from './run-soak.js';

interface Flags {
  readonly hours?: number;
  readonly seconds: number;
  readonly retain: number;
  readonly rate: number;
  readonly seed: number;
  readonly calm?: boolean;
  readonly archive?: boolean;
}

const command = new Command('soak')
  .description('writes to a cluster all the time, while its nodes are killed, paused and replaced')
  .addOption(number('--seconds <count>', 'how long', secondsRange, 60))
  .addOption(number('--hours <count>', 'the same in hours', { min: 1, max: 1000 }))
  .addOption(number('--retain <MiB>', 'how much of the log is kept', countRange, 256))
  .addOption(
    number('--rate <count>', 'entries of 2 kB that are written a second', countRange, 2000),
  )
  .addOption(
    number('--seed <number>', 'decides on who is killed', seedRange, Date.now() % 1_000_000),
  )
  .option('--calm', 'only write: no node is killed, paused or replaced')
  .addOption(
    new Option(
      '--archive',
      'a light load on named logs and tiered shards, with eviction to SeaweedFS; needs Linux and weed',
    ).conflicts(['retain', 'rate']),
  )
  .action(run);

async function run(flags: Flags): Promise<void> {
  const { hours, seconds, retain, rate, seed, calm = false, archive = false } = flags;
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => interruption.abort());
  }
  const directory = await mkdtemp(join(tmpdir(), 'loglog-soak-'));
  tell(`seed ${seed}`);
  const options = {
    directory,
    seconds: hours === undefined ? seconds : hours * 3600,
    isCalm: calm,
    random: seededRandom(seed),
    signal: interruption.signal,
    onProgress: tell,
  };
  const result = archive
    ? await runArchivedSoak(options)
    : await runSoak({ ...options, retainBytes: retain * 2 ** 20, writtenPerSecond: rate / 2 });
  process.stdout.write(`${JSON.stringify(result)}\n`);
  process.exitCode = result.ok ? 0 : 1;
  if (result.ok) await rm(directory, { recursive: true, force: true });
  else tell(`what the nodes logged, and their data, is in ${directory}`);
}

function tell(line: string): void {
  process.stderr.write(`${new Date().toISOString()} ${line}\n`);
}

await command.parseAsync();
