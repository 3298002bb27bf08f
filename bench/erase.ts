/** The duration and memory of `loglog reclaim --erase` on three nodes, and the longest write meanwhile, by the size of the state. */
import { Command } from 'commander';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { LogLog } from '../index.js';
import { open } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { loglogProgram } from '../test/support/program.js';
import { runProgram } from './command.js';
import type { Defer } from './jobs/backends.js';
import { startClusterFor } from './keys/clusters.js';
import type { LimitFlags } from './memory-limit.js';
import { limitOptions, MemoryLimits } from './memory-limit.js';
import { table } from './report.js';
import { inDirectory } from './run.js';
import { anonymousBytes } from './width/usage.js';

interface Flags extends LimitFlags {
  readonly items: number;
}

const sampleMs = 100;
const inFlight = 512;
const valueBytes = 500;

const command = new Command('erase')
  .description('times the erasure of deleted data from a small and a large state')
  .addOption(
    number('--items <count>', 'keys, and streams, of the large state', countRange, 200_000),
  );
for (const option of limitOptions) command.addOption(option);

async function fill({ keys, streams }: LogLog, from: number, to: number): Promise<void> {
  let next = from;
  const run = async (): Promise<void> => {
    for (let at; (at = next++) < to;) {
      const text = randomBytes(valueBytes / 2).toString('hex');
      await keys.set(`user/${at}`, text);
      await streams.append(`orders/${at}`, { text }, { expect: null });
    }
  };
  await Promise.all(Array.from({ length: inFlight }, run));
}

/** The longest of the awaited writes until `work` has ended, in milliseconds. */
async function longestWriteMs({ keys }: LogLog, work: Promise<unknown>): Promise<number> {
  const state = { isOver: false, longestMs: 0 };
  const over = work.finally(() => (state.isOver = true));
  over.catch(() => undefined);
  while (!state.isOver) {
    const startMs = performance.now();
    await keys.set('probe', 1);
    state.longestMs = Math.max(state.longestMs, performance.now() - startMs);
  }
  await over;
  return state.longestMs;
}

/** The most anonymous memory that one of the processes has until `work` has ended. */
async function peakBytes(processIds: readonly number[], work: Promise<unknown>): Promise<number> {
  const ended = work.then(() => true);
  let peak = 0;
  do peak = Math.max(peak, ...processIds.map(anonymousBytes));
  while (!(await Promise.race([ended, sleep(sampleMs, false)])));
  return peak;
}

async function measure(directory: string, defer: Defer, flags: Flags): Promise<string[][]> {
  const limits = new MemoryLimits(flags);
  defer(() => limits.remove());
  const options = { directory, defer, clients: '', isRemote: false, limits };
  let cluster: string[] = [];
  const loglog = await startClusterFor('loglog', options, ({ members }) => {
    cluster = members.map(({ address }) => address);
    return open({ cluster, handleSignals: false });
  });
  if (loglog === undefined) throw new Error('LogLog is not built');
  defer(loglog.close);
  await loglog.streams.feed('orders/');
  const args = [loglogProgram, 'reclaim', '--erase', '--cluster', cluster.join(',')];
  const { nodes } = await loglog.client.status();
  const processIds = nodes.flatMap((node) => (node.reachable ? (node.processId ?? []) : []));
  const rows: string[][] = [];
  for (const [from, to] of [
    [0, 100],
    [100, flags.items],
  ] as const) {
    await fill(loglog, from, to);
    await loglog.keys.delete(`user/${from}`);
    await loglog.streams.delete(`orders/${from}`);
    const startMs = performance.now();
    const erasure = promisify(execFile)(process.execPath, args);
    const [longestMs, bytes] = await Promise.all([
      longestWriteMs(loglog, erasure),
      peakBytes(processIds, erasure),
    ]);
    const seconds = (performance.now() - startMs) / 1000;
    rows.push([
      String(to),
      `${seconds.toFixed(1)} s`,
      `${longestMs.toFixed(0)} ms`,
      `${Math.round(bytes / 2 ** 20)} MiB`,
    ]);
  }
  return rows;
}

await runProgram(command, async (flags: Flags) => {
  const rows = await inDirectory(tmpdir(), 'erase', async (directory) => {
    const cleanups: (() => unknown)[] = [];
    try {
      return await measure(directory, (cleanup) => void cleanups.push(cleanup), flags);
    } finally {
      for (const cleanup of cleanups.reverse()) await cleanup();
    }
  });
  console.log(
    table([['keys, and streams', 'erasure', 'longest write', 'peak memory'], ...rows]).join('\n'),
  );
});
