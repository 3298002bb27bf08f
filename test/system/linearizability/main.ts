/** `npm run linearizability -- --histories 100`: are replicated state machines and keys linearizable? */
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { countRange, number, secondsRange, seedRange } from '../../support/command-line.js';
import { runKeyHistory } from './key-history.js';
import type { Deployment } from './key-deployments.js';
import { deployments } from './key-deployments.js';
import { buildChecker, checkHistory } from './porcupine.js';
import { runHistory } from './run-history.js';

interface Flags {
  readonly histories: number;
  readonly seconds: number;
  readonly seed: number;
  readonly staleReads?: boolean;
  readonly keys?: Deployment;
}

const command = new Command('linearizability')
  .description(
    'uses a replicated state machine under faults, and has Porcupine check the histories',
  )
  .addOption(number('--histories <count>', 'how many', countRange, 10))
  .addOption(number('--seconds <count>', 'how long each lasts', secondsRange, 8))
  .addOption(number('--seed <number>', 'of the first history', seedRange, Date.now() % 1_000_000))
  .option('--stale-reads', 'read without waiting for the barrier, which must be found')
  .addOption(
    new Option('--keys <deployment>', 'check the key-value store instead, with each fault once')
      .choices(Object.keys(deployments))
      .conflicts(['seconds', 'staleReads']),
  )
  .action(run);

async function run({ histories, seconds, seed, staleReads = false, keys }: Flags): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'loglog-linearizability-'));
  const checker = buildChecker(root);
  if ('missing' in checker) throw new Error(checker.missing);
  const verdicts = { ok: 0, illegal: 0, unknown: 0 };
  const counts = { operations: 0, open: 0, faults: 0, problems: 0 };
  for (let index = 0; index < histories; index += 1) {
    const directory = join(root, String(seed + index));
    await mkdir(directory);
    const history = await (keys === undefined
      ? runHistory({ directory, seconds, seed: seed + index, staleReads })
      : runKeyHistory(keys, directory, seed + index));
    const verdict = await checkHistory(checker.program, history.file);
    verdicts[verdict] += 1;
    counts.operations += history.operations;
    counts.open += history.open;
    counts.faults += history.faults.length;
    counts.problems += history.problems.length;
    tell(JSON.stringify({ seed: seed + index, verdict, ...history }));
    const isGood = verdict === 'ok' && history.problems.length === 0;
    if (isGood) await rm(directory, { recursive: true });
  }
  process.stdout.write(`${JSON.stringify({ ...verdicts, ...counts })}\n`);
  const isGood = verdicts.ok === histories && counts.problems === 0;
  process.exitCode = isGood ? 0 : 1;
  if (isGood) await rm(root, { recursive: true });
  else tell(`the histories that are not linearizable, and the data of their nodes, are in ${root}`);
}

function tell(line: string): void {
  process.stderr.write(`${new Date().toISOString()} ${line}\n`);
}

await command.parseAsync();
