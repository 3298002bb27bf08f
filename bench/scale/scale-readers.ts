/** What many readers at one follower cost, compared with a cluster without them. */
import { join } from 'node:path';
import { tailFor } from '../../cli/commands/bench/client-load.js';
import type { Client } from '../../index.js';
import { connect } from '../../index.js';
import type { Row, ScaleOptions } from './row.js';
import { mebibytes } from './row.js';
import { ScaleCluster } from './scale-cluster.js';
import type { Figure } from './turns.js';
import { appendRate, ratiosToFirst } from './turns.js';

const tailsCount = 100;
const waitMs = 60_000;

/** Far beyond what will be written, so these readers never receive an entry. */
const farOffset = 2 ** 40;

/** One connection cannot carry the calls of all readers. */
const readersPerClient = 5000;

const tailLatency: Figure = async (client, span) =>
  (await tailFor(client, { ...span, entryBytes: 100 })).fromCallMs?.p50 ?? Number.NaN;

export async function measureReaders(options: ScaleOptions): Promise<Row[]> {
  const { directory, waiters } = options;
  await using quiet = await ScaleCluster.start(join(directory, 'quiet'), 3);
  await using busy = await ScaleCluster.start(join(directory, 'busy'), 3);
  const clients = [quiet.client, busy.client];
  const node = await busy.follower();
  const waiting = await withReaders(busy, { node, count: waiters, read: wait }, async () => [
    await ratiosToFirst(clients, options, appendRate(100, 256)),
    `${await memoryOf(quiet, await quiet.follower())} / ${await memoryOf(busy, node)}`,
  ]);
  const tailing = await withReaders(busy, { node, count: tailsCount, read: follow }, () =>
    ratiosToFirst(clients, options, tailLatency),
  );
  const readers = `${waiters.toLocaleString('en')} readers waiting at one follower`;
  return [
    [`100 B, concurrency 256: ${readers} ÷ none`, waiting[0] ?? ''],
    ['resident memory of a follower: without / with them', waiting[1] ?? ''],
    [`append-to-reader latency, p50: ${tailsCount} further tail readers ÷ none`, tailing],
  ];
}

interface Readers {
  readonly node: string;
  readonly count: number;
  /** Runs until its client is closed. */
  readonly read: (client: Client, node: string) => Promise<void>;
}

/** Rejects if a reader fails meanwhile, which would flatter the result. */
async function withReaders<Result>(
  cluster: ScaleCluster,
  { node, count, read }: Readers,
  work: () => Promise<Result>,
): Promise<Result> {
  const clients: Client[] = [];
  const readers: Promise<void>[] = [];
  try {
    while (clients.length * readersPerClient < count)
      clients.push(await connect(cluster.addresses));
    for (const client of clients) {
      const length = Math.min(readersPerClient, count - readers.length);
      readers.push(...Array.from({ length }, () => read(client, node)));
    }
    const failed = Promise.race(readers).then(() =>
      Promise.reject(new Error('a reader has ended')),
    );
    return await Promise.race([work(), failed]);
  } finally {
    for (const client of clients) await client.close({ timeoutMs: 1 });
    await Promise.allSettled(readers);
  }
}

async function wait(client: Client, node: string): Promise<void> {
  for (;;) await client.readPage({ offset: farOffset, limit: 1, waitMs, node });
}

async function follow(client: Client, node: string): Promise<void> {
  for await (const _ of client.read({ from: 'end', follow: true, node }));
}

async function memoryOf(cluster: ScaleCluster, id: string): Promise<string> {
  const node = (await cluster.status()).find((one) => one.id === id);
  return mebibytes(node?.residentBytes ?? Number.NaN);
}
