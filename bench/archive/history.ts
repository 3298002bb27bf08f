/** A log much larger than its retention: disk space, memory, and the speed of reading it back. */
import type { S3 } from '@aws-sdk/client-s3';
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../index.js';
import { withStore } from '../../server/index.js';
import {
  untilArchive,
  untilArchived,
  untilEvicted,
} from '../../test/server/archive/archive-processes.js';
import type { ProcessCluster } from '../../test/support/process-cluster.js';
import { archiveUrl, bucket, startSeaweed, useEndpoint } from '../../test/support/seaweed.js';
import { tell } from '../command.js';
import { withRange } from '../compare/ratios.js';
import { bytesBelow } from '../disk-usage.js';
import { rate, table } from '../report.js';
import type { ArchiveBenchOptions, Scope } from './setup.js';
import { startCluster } from './setup.js';

const entryBytes = 50_000;
const entriesPerAppend = 20;
const appendsPerDiskSample = 4;

/** Each timed read covers at most this much, from the start of the log. */
const timedBytesMax = 1e9;

/** Incompressible, because SeaweedFS compresses. */
const noise = randomBytes(2 ** 26);

function entryOf(index: number): Buffer {
  const at = (index * entryBytes) % (noise.length - entryBytes);
  return noise.subarray(at, at + entryBytes);
}

export async function measureHistory(
  scope: Scope,
  options: ArchiveBenchOptions,
): Promise<string[]> {
  const { gigabytes, signal } = options;
  const { admin, endpoint } = await startSeaweed(scope);
  const { cluster, client } = await startCluster(scope, ['--archive', archiveUrl]);
  await untilArchived(client);
  const count = (gigabytes * 1e9) / entryBytes;
  tell(`appending ${gigabytes} GB`);
  const startMs = performance.now();
  const peakDiskBytes = await fill(cluster, client, count, options);
  const appendRate = (gigabytes * 1e6) / (performance.now() - startMs);
  await untilEvicted(client, gigabytes * 1e9 - 2 ** 29);
  tell('reading and comparing every entry');
  let index = 0;
  for await (const { data } of client.read({ from: 0, signal })) {
    if (!data.equals(entryOf(index++))) throw new Error(`entry ${index} differs`);
  }
  assert.equal(index, count);
  // Only the administrator can list the root, which yields whole keys.
  useEndpoint(endpoint, 'admin');
  const objects = await withStore(`s3://${bucket}`, (store) => store.list(''));
  const segments = objects.map(({ name }) => name).filter((name) => name.endsWith('.segment'));
  const reads = await compareReads(client, admin, segments, options);
  const memory = await Promise.all(cluster.ids.map((id) => cluster.residentBytesPeak(id)));
  return table([
    [`${gigabytes} GB with 256 MiB of retention`, 'measured'],
    [`append, limited to ${options.rate} MB/s`, `${rate(appendRate)} MB/s`],
    ['peak disk space of any node', `${rate(peakDiskBytes / 2 ** 20)} MiB`],
    [
      'peak resident memory of each node',
      `${memory.map((bytes) => rate(bytes / 2 ** 20)).join(', ')} MiB`,
    ],
    ['bucket', `${rate(objects.reduce((sum, { size }) => sum + size, 0) / 1e6)} MB`],
    ...reads,
  ]);
}

/** Returns the size of the largest data directory seen. */
async function fill(
  { nodes }: ProcessCluster,
  client: Client,
  count: number,
  options: ArchiveBenchOptions,
): Promise<number> {
  const startMs = performance.now();
  let peakBytes = 0;
  for (let first = 0; first < count; first += entriesPerAppend) {
    const waitMs = startMs + (first * entryBytes) / (options.rate * 1000) - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    const entries = Array.from({ length: entriesPerAppend }, (_, index) => entryOf(first + index));
    await client.append(entries, { signal: options.signal });
    if ((first / entriesPerAppend) % appendsPerDiskSample !== 0) continue;
    for (const { directory } of nodes) peakBytes = Math.max(peakBytes, await bytesBelow(directory));
  }
  return peakBytes;
}

/** Reads evicted segments through a node, and downloads the same objects one by one. */
async function compareReads(
  client: Client,
  s3: S3,
  segments: readonly string[],
  { rounds, signal }: ArchiveBenchOptions,
): Promise<string[][]> {
  const { localOffset } = await untilArchive(client, () => true);
  const offsetOf = (key: string): number => Number(/(\d+)\.segment$/.exec(key)?.[1]);
  const to =
    segments.map(offsetOf).findLast((offset) => offset <= Math.min(localOffset, timedBytesMax)) ??
    0;
  const cold: number[] = [];
  const direct: number[] = [];
  for (let round = 0; round < rounds; round++) {
    cold.push(await speedOf(client.read({ from: 0, to, signal }), ({ data }) => data.length));
    const keys = segments.filter((key) => offsetOf(key) < to);
    direct.push(await speedOf(download(s3, keys), ({ length }) => length));
  }
  return [
    ['sequential cold read, MB/s', withRange(cold, 'rate')],
    ['SDK download, MB/s', withRange(direct, 'rate')],
    [
      'cold read ÷ SDK download',
      withRange(
        cold.map((speed, round) => speed / (direct[round] ?? NaN)),
        'ratio',
      ),
    ],
  ];
}

async function* download(s3: S3, keys: readonly string[]): AsyncGenerator<Buffer> {
  for (const Key of keys) yield* (await s3.getObject({ Bucket: bucket, Key })).Body as Readable;
}

/** In MB/s. */
async function speedOf<Item>(
  items: AsyncIterable<Item>,
  bytesOf: (item: Item) => number,
): Promise<number> {
  const startMs = performance.now();
  let bytes = 0;
  for await (const item of items) bytes += bytesOf(item);
  return bytes / 1000 / (performance.now() - startMs);
}
