/** `npm run bench -- disk`: the bytes that a node writes to its disk per byte of large entries. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { untilStatus } from '../cli/serve/local-cluster.js';
import type { Client } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { runProgram } from './command.js';
import { startLogLog } from './loglog.js';
import { checkDisk } from './machine.js';
import { inDirectory } from './run.js';

interface Flags {
  readonly entries: number;
  readonly concurrency: number;
  readonly directory: string;
}

const entryBytes = 2 ** 20;
const catchUpMsMax = 60_000;

const command = new Command('disk')
  .description('measures the bytes that each of three nodes writes per byte of 1 MiB entries')
  .addOption(number('--entries <count>', 'entries to append', countRange, 512))
  .addOption(number('--concurrency <count>', 'appends in flight', countRange, 8))
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  await checkDisk(flags.directory);
  await inDirectory(flags.directory, 'disk', async (directory) => {
    const cluster = await startLogLog(directory);
    try {
      const before = await writtenBytes(cluster.client);
      await append(cluster.client, flags, signal);
      for (const [id, bytes] of await writtenBytes(cluster.client)) {
        const ratio = (bytes - (before.get(id) ?? 0)) / (flags.entries * entryBytes);
        process.stdout.write(`${id}: ${ratio.toFixed(2)} bytes written per entry byte\n`);
      }
    } finally {
      await cluster.stop();
    }
  });
}

async function append(client: Client, flags: Flags, signal: AbortSignal): Promise<void> {
  const entry = randomBytes(entryBytes);
  let left = flags.entries;
  const appendAll = async (): Promise<void> => {
    while (left > 0) {
      left -= 1;
      await client.append(entry, { signal });
    }
  };
  await Promise.all(Array.from({ length: flags.concurrency }, appendAll));
}

/** By node, once each has stored the whole log. */
async function writtenBytes(client: Client): Promise<Map<string, number>> {
  const { end } = await client.end();
  await untilStatus(
    client,
    ({ nodes }) => nodes.every((node) => node.reachable && node.durableOffset >= end),
    { timeoutMs: catchUpMsMax, what: 'all nodes to store the log' },
  );
  const written = new Map<string, number>();
  for (const node of (await client.status()).nodes) {
    if (!node.reachable) throw new Error(`${node.id} is unreachable`);
    const path = `/proc/${node.processId}/io`;
    const bytes = /^write_bytes: (\d+)$/m.exec(await readFile(path, 'utf8'))?.[1];
    if (bytes === undefined) throw new Error(`${path} has no write_bytes`);
    written.set(node.id, Number(bytes));
  }
  return written;
}

await runProgram(command, main);
