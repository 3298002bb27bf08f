/** How long a cut delays writes on three busy nodes, by the number of logs. Turns with and without a cut alternate. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { internal } from '../client/internal.js';
import type { LogLog } from '../index.js';
import { open } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { runProgram } from './command.js';
import type { Defer } from './jobs/backends.js';
import { startClusterFor } from './keys/clusters.js';
import { table } from './report.js';
import { inDirectory } from './run.js';

const writerCount = 32;
const turnMs = 200;
const warmUpMs = 3000;

const command = new Command('cut')
  .description('times the longest write with and without a cut')
  .addOption(number('--turns <count>', 'turns of each kind', countRange, 50));

type Write = () => Promise<unknown>;

function summary(durationsMs: readonly number[]): string {
  const sorted = durationsMs.toSorted((a, b) => a - b);
  return `${sorted[sorted.length >> 1]?.toFixed(0)} ms, ${sorted.at(-1)?.toFixed(0)} ms`;
}

async function measure(loglog: LogLog, writes: readonly Write[], turns: number): Promise<string[]> {
  // The first write to a log opens it.
  for (const write of writes) await write();
  const load = { isOver: false, longestMs: 0 };
  const writer = async (_: unknown, first: number): Promise<void> => {
    for (let at = first; !load.isOver; at += 1) {
      const startMs = performance.now();
      await writes[at % writes.length]?.();
      load.longestMs = Math.max(load.longestMs, performance.now() - startMs);
    }
  };
  const writing = Promise.all(Array.from({ length: writerCount }, writer));
  await sleep(warmUpMs);
  const [plainMs, cuttingMs, cutMs]: [number[], number[], number[]] = [[], [], []];
  for (let turn = 0; turn < turns; turn += 1) {
    load.longestMs = 0;
    await sleep(turnMs);
    plainMs.push(load.longestMs);
    load.longestMs = 0;
    const startMs = performance.now();
    await loglog.client[internal].takeCut({});
    cutMs.push(performance.now() - startMs);
    await sleep(Math.max(turnMs / 2, startMs + turnMs - performance.now()));
    cuttingMs.push(load.longestMs);
  }
  load.isOver = true;
  await writing;
  return [String(writes.length), ...[plainMs, cuttingMs, cutMs].map(summary)];
}

async function measureAll(directory: string, defer: Defer, turns: number): Promise<string[][]> {
  const options = { directory, defer, clients: '', isRemote: false };
  const loglog = await startClusterFor('loglog', options, ({ members }) =>
    open({ cluster: members.map(({ address }) => address), handleSignals: false }),
  );
  if (loglog === undefined) throw new Error('LogLog is not built');
  defer(loglog.close);
  const { client, keys } = loglog;
  const writes: Write[] = [() => client.append('entry'), () => keys.set('key', 1)];
  const rows: string[][] = [];
  for (const count of [2, 32]) {
    while (writes.length < count) {
      const { name } = await client.logs.create(`log-${writes.length}`);
      writes.push(() => client.log(name).append('entry'));
    }
    rows.push(await measure(loglog, writes, turns));
  }
  return rows;
}

await runProgram(command, async ({ turns }: { readonly turns: number }) => {
  const rows = await inDirectory(tmpdir(), 'cut', async (directory) => {
    const cleanups: (() => unknown)[] = [];
    try {
      return await measureAll(directory, (cleanup) => void cleanups.push(cleanup), turns);
    } finally {
      for (const cleanup of cleanups.reverse()) await cleanup();
    }
  });
  const head = ['logs', 'longest write without a cut', 'with a cut', 'duration of the cut'];
  console.log(table([head, ...rows]).join('\n'));
});
