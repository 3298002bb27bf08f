/** `npm run bench -- tables`: measures the published tables in several runs, each with new processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { packageVersion } from '../../proto/generated.js';
import { number } from '../../test/support/command-line.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { chartOf } from '../chart.js';
import { names, runProgram, tell } from '../command.js';
import { checkClients } from '../keys/cluster-clients.js';
import { checkDisk, idleMachine } from '../machine.js';
import { writeReport } from '../report.js';
import { inDirectory } from '../run.js';
import { headlinesOf, headlineTables } from './headlines.js';
import type { TableName, Turns } from './layout.js';
import { layouts, ratioIn, tableOf } from './layout.js';

interface Flags {
  readonly only?: readonly TableName[];
  readonly runs: number;
  readonly json?: string;
  readonly report: boolean;
  readonly clients: string;
  readonly directory: string;
}

/** What `--json` keeps. */
interface Saved {
  /** The day, the release and the host of the latest measurement. */
  conditions: string;
  readonly tables: Partial<Record<TableName, Turns[]>>;
}

const script = 'tables';
const page = 'docs/BENCHMARKS.md';
const tableNames = Object.keys(layouts) as TableName[];
const publishedRunsMin = 4;

/** Each runs the rest of the command line, with a round trip of 1 ms and with `TMPDIR` on a disk whose flush takes as long. */
const emulators = ['slow-network.sh', 'slow-disk.sh'].map((name) =>
  join(repositoryRoot, 'bench', 'single', name),
);

const command = new Command(script)
  .description('measures the tables of docs/BENCHMARKS.md, with a second LogLog as the control')
  .addOption(names('--only <table,...>', 'tables', tableNames))
  .addOption(number('--runs <count>', 'runs of each table', { min: 2, max: 100 }, publishedRunsMin))
  .option('--json <file>', 'save each run in this file, and continue from the runs that it has')
  .option('--no-report', `do not publish the tables; those with ${publishedRunsMin} runs are`)
  .option('--clients <directory>', 'where the clients of etcd and NATS are installed', '.')
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

function runOnce(
  name: TableName,
  { directory: parent, clients }: Flags,
  signal: AbortSignal,
): Promise<Turns> {
  return inDirectory(parent, 'turns', async (directory) => {
    const output = join(directory, 'turns.json');
    const program = fileURLToPath(new URL('run-main.js', import.meta.url));
    const run = [process.execPath, program, name, parent, output, resolve(clients)];
    const [file = '', ...args] = name === 'emulated' ? [...emulators, ...run] : run;
    // In a process group of its own, so that an interruption reaches the run behind the emulators.
    const child = spawn(file, args, { stdio: 'inherit', detached: true });
    const interrupt = (): void => void process.kill(-(child.pid ?? NaN));
    signal.addEventListener('abort', interrupt);
    const [status] = (await once(child, 'exit')) as [number | null];
    signal.removeEventListener('abort', interrupt);
    if (status !== 0) throw new Error(`a run of the table ${name} has failed`);
    return JSON.parse(readFileSync(output, 'utf8')) as Turns;
  });
}

async function measure(saved: Saved, flags: Flags, signal: AbortSignal): Promise<void> {
  const { only = tableNames, directory, json } = flags;
  if (only.some((name) => ['cluster-keys', 'events', 'emulated'].includes(name)))
    checkClients(resolve(flags.clients));
  await checkDisk(directory);
  const machine = await idleMachine(directory);
  for (let count = 1; count <= flags.runs; count += 1) {
    for (const name of only) {
      const runs = (saved.tables[name] ??= []);
      if (runs.length >= count) continue;
      signal.throwIfAborted();
      runs.push(await runOnce(name, flags, signal));
      const day = new Date().toISOString().slice(0, 10);
      saved.conditions = `LogLog ${packageVersion} on ${day}; ${machine()}.`;
      if (json !== undefined) writeFileSync(json, `${JSON.stringify(saved)}\n`);
      tell(`measured run ${count} of the table ${name}`);
    }
  }
}

async function publish({ conditions, tables }: Saved): Promise<void> {
  const isComplete = (name: TableName): boolean => (tables[name]?.length ?? 0) >= publishedRunsMin;
  for (const name of tableNames.filter(isComplete)) {
    const lines = [...tableOf(name, tables[name] ?? []), '', conditions];
    await writeReport(`${script} --only ${name}`, `${lines.join('\n')}\n`, page);
  }
  if (headlineTables.every(isComplete)) {
    const lines = headlinesOf(tables);
    await writeReport(script, `${lines.join('\n')}\n`, 'README.md');
  }
  if (!isComplete('log') || !isComplete('http')) return;
  await writeReport(script, `${conditions}\n`, page);
  const workloads = [tables.log ?? [], tables.http ?? []].flatMap((runs) =>
    Object.keys(runs[0] ?? {}).map((name) => {
      const peers = ['etcd', 'jetstreamSynced', 'ursula'];
      const ratios = peers.map((peer) => [peer, ratioIn(runs, name, 'loglog', peer)] as const);
      return { name, ratios: Object.fromEntries(ratios) };
    }),
  );
  writeFileSync(join(repositoryRoot, 'docs', 'benchmarks.svg'), chartOf(workloads));
}

await runProgram(command, async (flags: Flags, signal) => {
  const { json, only = tableNames } = flags;
  const saved: Saved =
    json !== undefined && existsSync(json)
      ? (JSON.parse(readFileSync(json, 'utf8')) as Saved)
      : { conditions: '', tables: {} };
  await measure(saved, flags, signal);
  const tables = only.map((name) => tableOf(name, saved.tables[name] ?? []).join('\n'));
  process.stdout.write(`${[saved.conditions, ...tables].join('\n\n')}\n`);
  if (flags.report) await publish(saved);
});
