/** `npm run bench -- tiering`: disk space and memory of one node whose streams are much larger than its store. */
import { Command } from 'commander';
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseCount } from '../../cli/shared/command-options.js';
import { connect, Streams } from '../../index.js';
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import { runProgram } from '../command.js';
import { bytesBelow } from '../disk-usage.js';
import { rate, table } from '../report.js';
import { inDirectory } from '../run.js';
import { StreamsCluster } from './loglog-streams.js';

const streamCount = 10_000;
const appendBytes = 50_000;
const concurrency = 16;
const verifiedStreams = 200;
const appendsPerDiskSample = 500;

/** Incompressible, because the store compresses. */
const noise = randomBytes(2 ** 26);

function bodyOf(stream: number, round: number): Buffer {
  const at = ((round * streamCount + stream) * appendBytes) % (noise.length - appendBytes);
  return noise.subarray(at, at + appendBytes);
}

/** Returns the elapsed seconds. */
async function forEach(count: number, work: (index: number) => Promise<void>): Promise<number> {
  const beganMs = performance.now();
  const indexes = Array.from({ length: count }).keys();
  const worker = async (): Promise<void> => {
    for (const index of indexes) await work(index);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  return (performance.now() - beganMs) / 1000;
}

async function measure(directory: string, gigabytes: number, signal: AbortSignal): Promise<void> {
  const [data, archive] = [join(directory, 'data'), join(directory, 'archive')];
  const flags = ['--archive', pathToFileURL(archive).href, '--retain-bytes', '256MiB'];
  const cluster = await StreamsCluster.start(data, 1, flags);
  try {
    await using client = await connect(cluster.addresses);
    await Streams.enableTiering(client);
    const rounds = (gigabytes * 1e9) / appendBytes / streamCount;
    let peakDiskBytes = 0;
    const writeSeconds = await forEach(rounds * streamCount, async (index) => {
      signal.throwIfAborted();
      const [stream, round] = [index % streamCount, Math.floor(index / streamCount)];
      const response = await fetch(`${cluster.roots[0]}/${stream}`, {
        method: round === 0 ? 'PUT' : 'POST',
        headers: { 'content-type': 'application/octet-stream' },
        body: bodyOf(stream, round),
      });
      assert.ok(response.ok, await response.text());
      if (index % appendsPerDiskSample === 0)
        peakDiskBytes = Math.max(peakDiskBytes, await bytesBelow(data));
    });
    const readSeconds = await forEach(verifiedStreams, async (index) => {
      const stream = (index * streamCount) / verifiedStreams;
      const expected = Buffer.concat(
        Array.from({ length: rounds }, (_, round) => bodyOf(stream, round)),
      );
      const response = await fetch(`${cluster.roots[0]}/${stream}`);
      assert.ok(
        expected.equals(Buffer.from(await response.arrayBuffer())),
        `stream ${stream} differs`,
      );
    });
    const peakMib = (await peakResidentBytes(cluster.processes.get('n1')?.processId)) / 2 ** 20;
    const rows = [
      [`${gigabytes} GB in ${rate(streamCount)} streams`, 'measured'],
      ['append', `${rate((gigabytes * 1000) / writeSeconds)} MB/s`],
      [
        `read and verify ${verifiedStreams} streams`,
        `${rate((verifiedStreams * rounds * appendBytes) / 1e6 / readSeconds)} MB/s`,
      ],
      ['peak disk space', `${rate(peakDiskBytes / 1e6)} MB`],
      ['peak resident memory', `${rate(peakMib)} MiB`],
      ['archive', `${rate((await bytesBelow(archive)) / 1e6)} MB`],
    ];
    console.log(table(rows).join('\n'));
  } finally {
    await cluster.stop();
  }
}

const command = new Command('tiering')
  .description('measures the disk space and memory of a node with tiered streams')
  .option(
    '--gigabytes <count>',
    'stream data to append; needs three times as much disk space',
    (text) => parseCount('gigabytes', text, 1000),
    10,
  );

await runProgram(command, ({ gigabytes }: { gigabytes: number }, signal) =>
  inDirectory(tmpdir(), 'tiering', (directory) => measure(directory, gigabytes, signal)),
);
