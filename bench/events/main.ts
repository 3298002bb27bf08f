/** Reading the log as an event log: the bytes that a search transfers, and the rate of a replay with and without a cursor. */
import { Command } from 'commander';
import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { formatSize } from '../../common/wording.js';
import type { Client, Entry, ReadOptions } from '../../index.js';
import { connect, Node } from '../../index.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { countRange, number } from '../../test/support/command-line.js';
import { runProgram } from '../command.js';
import { findBaseline } from '../compare/baseline.js';
import { median } from '../ratio.js';
import { table } from '../report.js';
import { inDirectory } from '../run.js';

const entriesPerBatch = 40;

/** Pages that were requested ahead arrive within this time. */
const settleMs = 300;

interface Flags {
  readonly mb: number;
  readonly entryBytes: number;
  readonly rounds: number;
  readonly baseline?: string;
}

const command = new Command('events')
  .description('measures reads with last, since and cursor, on batches of about 40 entries')
  .addOption(number('--mb <count>', 'size of the log in MB', countRange, 500))
  .addOption(number('--entry-bytes <count>', 'size of an entry', countRange, 100))
  .addOption(number('--rounds <count>', 'replays of each kind', countRange, 7))
  .option(
    '--baseline <commit or directory>',
    'also measure replays, beside the client of this checkout',
  );

/** The outgoing connections of this process, all of which belong to the client. */
const sockets: Socket[] = [];
subscribe('net.client.socket', (message) => sockets.push((message as { socket: Socket }).socket));

function receivedBytes(): number {
  return sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0);
}

async function fill(
  client: Client,
  bytes: number,
  entryBytes: number,
  signal: AbortSignal,
): Promise<void> {
  const writer = client.writer({ batchBytes: entriesPerBatch * entryBytes });
  const entry = Buffer.alloc(entryBytes, 'x');
  for (let written = 0; written < bytes && !signal.aborted; written += entryBytes)
    await writer.write(entry);
  await writer.close();
}

async function take(client: Client, options: ReadOptions, count: number): Promise<Entry> {
  let taken = 0;
  for await (const entry of client.read(options)) {
    taken += 1;
    if (taken < count) continue;
    await sleep(settleMs);
    return entry;
  }
  throw new Error(`${JSON.stringify(options)} has only ${taken} entries`);
}

async function transfers(client: Client): Promise<string[][]> {
  const { end } = await client.end();
  const middle = await take(client, { from: Math.floor(end / 3), limit: 1 }, 1);
  const cases: [string, ReadOptions, count: number, target: string][] = [
    ['last: 20', { last: 20 }, 20, '1 MiB'],
    ['last: 20, to', { last: 20, to: middle.offset }, 20, '1 MiB'],
    ['since, first entry', { since: middle.time }, 1, '4 MiB'],
    ['from, limit: 1', { from: middle.offset, limit: 1 }, 1, 'a batch + 64 KiB'],
    ['from, to', { from: middle.offset, to: middle.end }, 1, 'a batch + 64 KiB'],
  ];
  const rows = [['read', 'received', 'target: under']];
  for (const [name, options, count, target] of cases) {
    const before = receivedBytes();
    await take(client, options, count);
    rows.push([name, formatSize(receivedBytes() - before), target]);
  }
  return rows;
}

async function replays(address: string, baseline: string, rounds: number): Promise<string[][]> {
  const program = fileURLToPath(new URL('replay-process.js', import.meta.url));
  const kinds = [[baseline], [repositoryRoot], [repositoryRoot, 'cursor']].map((args) => ({
    args,
    rates: new Array<number>(),
  }));
  for (let round = 0; round < rounds; round += 1) {
    for (const { args, rates } of round % 2 === 0 ? kinds : kinds.toReversed()) {
      const { stdout } = await promisify(execFile)(process.execPath, [program, address, ...args]);
      rates.push(Number(stdout));
    }
  }
  const [old = [], plain = [], cursor = []] = kinds.map(({ rates }) => rates);
  const cells = (rates: number[], base: number[]): string[] => [
    Math.round(median(rates)).toLocaleString('en'),
    median(rates.map((rate, round) => rate / (base[round] ?? Number.NaN))).toFixed(2),
  ];
  return [
    ['replay', 'entries/s', 'median ratio', 'target: at least'],
    ['plain ÷ baseline', ...cells(plain, old), '0.97'],
    ['cursor ÷ plain', ...cells(cursor, plain), '0.90'],
  ];
}

await runProgram<Flags>(command, async ({ mb, entryBytes, rounds, baseline }, signal) => {
  const checkout = baseline === undefined ? undefined : await findBaseline(baseline);
  await inDirectory(tmpdir(), 'events', async (directory) => {
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'bench',
      directory,
      listen: '127.0.0.1:0',
    });
    await using client = await connect(node.address);
    await fill(client, mb * 1e6, entryBytes, signal);
    signal.throwIfAborted();
    console.log(table(await transfers(client)).join('\n'));
    if (checkout === undefined) return;
    console.log(`\n${table(await replays(node.address, checkout.path, rounds)).join('\n')}`);
  });
});
