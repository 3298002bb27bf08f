/** etcd's own load generator, `tools/benchmark` of its sources: a client in Go. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { localHost } from '../../cli/serve/local-cluster.js';
import type { Load, Measured } from '../contender.js';
import { versionOf } from '../servers.js';

/** One that is called `benchmark` on PATH, or where ETCD_BENCHMARK says. */
const program = process.env['ETCD_BENCHMARK'] ?? 'benchmark';

const clientsPerConnection = 32;
const keyBytes = 16;
/** With fewer, the start and the end of a run would weigh too much. */
const putsPerClientMin = 4;

export interface Puts {
  readonly ports: readonly number[];
  readonly entryBytes: number;
  readonly inFlight: number;
  /** Puts in one transaction; 1 for plain puts. */
  readonly putsPerTransaction: number;
  /** Ends the tool. */
  readonly signal: AbortSignal;
}

/** Whether it is installed: other programs may be called the same. */
export async function isToolInstalled(): Promise<boolean> {
  return (await versionOf(program, ['--help']))?.includes('etcd') ?? false;
}

/** Puts to the leader. The tool takes a number of requests and no duration, so each turn is sized by the one before it. */
export async function putLoad(puts: Puts): Promise<Load> {
  const totalMin = puts.inFlight * putsPerClientMin;
  let last = await put(puts, totalMin);
  return {
    async turn(seconds) {
      last = await put(puts, Math.max(totalMin, totalFor(puts, last, seconds)));
      return puts.putsPerTransaction === 1 ? last : { ...last, latencyMs: null };
    },
  };
}

/** Requests that last for `seconds` at the measured rate. */
function totalFor(
  { putsPerTransaction }: Puts,
  { entries, seconds: elapsed }: Measured,
  seconds: number,
): number {
  return Math.ceil((entries / putsPerTransaction / elapsed) * seconds);
}

async function put(puts: Puts, total: number): Promise<Measured> {
  const { ports, entryBytes, inFlight, putsPerTransaction, signal } = puts;
  const connections = Math.ceil(inFlight / clientsPerConnection);
  const options = [
    ...(putsPerTransaction === 1
      ? ['put', '--sequential-keys']
      : ['txn-put', '--txn-ops', String(putsPerTransaction)]),
    ...['--precise', '--target-leader'],
    ...['--endpoints', ports.map((port) => `${localHost}:${port}`).join(',')],
    ...['--clients', String(inFlight), '--conns', String(connections)],
    ...['--total', String(total), '--key-space-size', String(total * putsPerTransaction)],
    ...['--key-size', String(keyBytes), '--val-size', String(entryBytes)],
  ];
  const { stdout } = await promisify(execFile)(program, options, { signal });
  return { entries: total * putsPerTransaction, ...parseSummary(stdout) };
}

/** Parses the total duration and the latency percentiles from the tool's output. */
export function parseSummary(text: string): Omit<Measured, 'entries'> {
  if (/^Error distribution:/m.test(text)) throw new Error(`puts have failed: ${text}`);
  const max = secondsIn(text, /^\s*Slowest:\s+([\d.e+-]+) secs/m);
  const seconds = secondsIn(text, /^\s*Total:\s+([\d.e+-]+) secs/m);
  if (seconds === undefined || max === undefined) throw new Error(`this is no summary: ${text}`);
  // It leaves out a percentile for which there are not enough puts: the slowest stands for it.
  const percentileMs = (name: string) =>
    1000 * (secondsIn(text, new RegExp(`^\\s*${name}% in ([\\d.e+-]+) secs`, 'm')) ?? max);
  return {
    seconds,
    latencyMs: {
      p50: percentileMs('50'),
      p90: percentileMs('90'),
      p99: percentileMs('99'),
      p999: percentileMs('99\\.9'),
      max: 1000 * max,
    },
  };
}

function secondsIn(text: string, pattern: RegExp): number | undefined {
  const found = pattern.exec(text)?.[1];
  return found === undefined ? undefined : Number(found);
}
