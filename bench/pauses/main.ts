/** `npm run bench -- pauses`: how long callers wait while one node is impaired, or a link is slow. */
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { Command } from 'commander';
import { repositoryRoot } from '../../test/project/repository.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { findBaseline } from '../compare/baseline.js';
import { untilIdle } from '../host-load.js';
import type { SystemName } from '../links/systems.js';
import { systemNames } from '../links/systems.js';
import { table } from '../report.js';
import { versionOf } from '../servers.js';
import { faultNames, runFault } from './faults.js';
import type { Measurement } from './meter.js';
import { features } from './meter.js';
import type { SiteOptions } from './site.js';
import type { Transfer } from './transfers.js';
import { runTransfer, transfers } from './transfers.js';

interface Flags {
  readonly only?: readonly string[];
  readonly peers: readonly SystemName[];
  readonly checkout?: string;
  readonly clients: string;
  readonly seconds: number;
  readonly spinners: number;
  readonly mbit?: number;
  readonly mebibytes?: number;
  readonly directory: string;
}

const titles = { loglog: 'LogLog', etcd: 'etcd', jetstreamSynced: 'JetStream' };
const programs = { loglog: process.execPath, etcd: 'etcd', jetstreamSynced: 'nats-server' };

/** Transfers wait for their links, so several clusters share the host. */
const concurrentTransfers = 3;

/** A row fails if it takes this much longer than planned. */
const overtimeMs = 60_000;

const command = new Command('pauses')
  .description(
    'measures the longest pause of each feature under faults, and transfers on slow links',
  )
  .addOption(
    names('--only <name,...>', 'rows', ['faults', 'transfers', ...faultNames, ...transfers.keys()]),
  )
  .addOption(names('--peers <name,...>', 'systems', systemNames).default(['loglog']))
  .option('--checkout <revision>', 'a git revision or built checkout of LogLog to run')
  .option('--clients <directory>', 'where the clients of etcd and JetStream are installed', '.')
  .option('--seconds <number>', 'duration of a fault', Number, 15)
  .option('--spinners <number>', 'busy processes per core during the overload', Number, 12)
  .option('--mbit <number>', 'link rate of every transfer', Number)
  .option('--mebibytes <number>', 'size of every transfer', Number)
  .option('--directory <path>', 'where the data is stored', tmpdir());

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  const checkout =
    flags.checkout === undefined ? repositoryRoot : (await findBaseline(flags.checkout)).path;
  const options = {
    ...flags,
    system: 'loglog' as const,
    checkout,
    clients: resolve(flags.clients),
    signal,
  };
  const versions: string[] = [];
  for (const system of flags.peers) {
    const version = await versionOf(programs[system], ['--version']);
    if (version === undefined) throw new Error(`${programs[system]} is not on PATH`);
    versions.push(system === 'loglog' ? `Node.js ${version}` : version);
  }
  const host = (await untilIdle(1000, 3000)) ? 'idle' : 'busy';
  process.stdout.write(`\`${invocation('pauses')}\`; ${versions.join(', ')}; ${host} host.\n`);
  print(
    ['Fault', 'Callers', ...features, 'Locks lost', 'Failed calls', 'Elections'],
    await faultRows(options),
  );
  if (flags.peers.includes('loglog'))
    print(
      ['Transfer', 'MiB', 'Mbit/s', 'Seconds', '÷ plain TCP', 'Elections'],
      await transferRows(options),
    );
}

async function faultRows(options: Flags & SiteOptions): Promise<string[][]> {
  const rows: string[][] = [];
  for (const name of faultNames.filter((each) => isSelected(options, 'faults', each))) {
    for (const system of options.peers) {
      const signal = limited(options.signal, 1000 * options.seconds);
      const { elections = '', ...groups } = await runFault(name, { ...options, system, signal });
      for (const [kind, callers] of Object.entries(groups)) {
        if (callers.length === 0) continue;
        const row = [name, `${titles[system]}, ${kind}`, ...cellsOf(callers), String(elections)];
        rows.push(row);
        tell(row.join(' | '));
        for (const failure of new Set(callers.flatMap(({ failures }) => failures)))
          tell(`  ${failure}`);
      }
    }
  }
  return rows;
}

/** The worst pause of any caller in seconds, and the totals of lost locks and failed calls. */
function cellsOf(callers: readonly Measurement[]): string[] {
  const pauses = features.map((feature) => {
    const [worst] = callers
      .flatMap(({ pauses }) => pauses[feature] ?? [])
      .sort((a, b) => b.ms - a.ms);
    return worst === undefined ? '' : `${worst.isOpen ? '> ' : ''}${(worst.ms / 1000).toFixed(1)}`;
  });
  const lost = callers.flatMap(({ lostLocks }) => lostLocks ?? []);
  return [
    ...pauses,
    lost.length === 0 ? '' : String(lost.reduce((a, b) => a + b)),
    String(callers.flatMap(({ failures }) => failures).length),
  ];
}

async function transferRows(options: Flags & SiteOptions): Promise<string[][]> {
  const left = [...transfers].filter(([name]) => isSelected(options, 'transfers', name));
  const rows: string[][] = [];
  while (left.length > 0) {
    const running = left
      .splice(0, concurrentTransfers)
      .map(([name, transfer]) => transferRow(name, transfer, options));
    rows.push(...(await Promise.all(running)));
    options.signal.throwIfAborted();
  }
  return rows;
}

async function transferRow(
  name: string,
  transfer: Transfer,
  options: Flags & SiteOptions,
): Promise<string[]> {
  const { mbit = transfer.mbit, mebibytes = transfer.bytes / 2 ** 20 } = options;
  const bytes = 1024 * Math.round(1024 * mebibytes);
  const signal = limited(options.signal, (2 * 8 * bytes) / (1000 * mbit));
  const row = [name, mebibytes.toFixed(1), String(mbit)];
  try {
    const { ms, tcpMs, elections } = await runTransfer(
      { ...transfer, bytes, mbit },
      { ...options, signal },
    );
    row.push((ms / 1000).toFixed(1), (ms / tcpMs).toFixed(2), String(elections));
  } catch (error) {
    tell(`${name}: ${String(error)}`);
    row.push(signal.aborted ? 'did not end' : 'failed', '', '');
    process.exitCode = 1;
  }
  tell(row.join(' | '));
  return row;
}

function isSelected({ only }: Flags, ...labels: string[]): boolean {
  return only?.some((each) => labels.includes(each)) ?? true;
}

/** `AbortSignal.any` does not keep the signal of `AbortSignal.timeout` from being collected. */
function limited(signal: AbortSignal, plannedMs: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(
    () => controller.abort(new Error('the row timed out')),
    plannedMs + overtimeMs,
  ).unref();
  return AbortSignal.any([signal, controller.signal]);
}

function print(head: readonly string[], rows: readonly string[][]): void {
  if (rows.length > 0) process.stdout.write(`\n${table([head, ...rows]).join('\n')}\n`);
}

await runProgram(command, main);
