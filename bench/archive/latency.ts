/** Append latency at a fixed rate, without an archive, with a healthy store and with one that hangs. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../index.js';
import { untilArchive, untilArchived } from '../../test/server/archive/archive-processes.js';
import { S3Proxy } from '../../test/support/s3-proxy.js';
import { archiveUrl, startSeaweed, useEndpoint } from '../../test/support/seaweed.js';
import { tell } from '../command.js';
import { withRange } from '../compare/ratios.js';
import { milliseconds, table } from '../report.js';
import type { ArchiveBenchOptions, Scope } from './setup.js';
import { scoped, startCluster } from './setup.js';

const variants = ['no archive', 'healthy store', 'hanging store'] as const;
type Variant = (typeof variants)[number];

/** 5 MB/s. */
const entryBytes = 20_000;
const intervalMs = 4;

const warmUpSeconds = 5;

interface Latency {
  readonly p50: number;
  readonly p99: number;
}

/** The order rotates, and ratios are formed within a round. */
export async function measureLatency(options: ArchiveBenchOptions): Promise<string[]> {
  const results: Record<Variant, Latency[]> = {
    'no archive': [],
    'healthy store': [],
    'hanging store': [],
  };
  for (let round = 0; round < options.rounds; round++) {
    const first = round % variants.length;
    for (const variant of [...variants.slice(first), ...variants.slice(0, first)]) {
      const latency = await scoped((scope) => measureVariant(scope, variant, options));
      tell(`round ${round + 1}, ${variant}: p50 ${milliseconds(latency.p50)} ms`);
      results[variant].push(latency);
    }
  }
  return table([
    ['appends of 20 KB at 5 MB/s', 'p50', 'p99'],
    ...Object.entries(results).map(([variant, rounds]) => [
      variant,
      withRange(
        rounds.map(({ p50 }) => p50),
        'latency',
      ),
      withRange(
        rounds.map(({ p99 }) => p99),
        'latency',
      ),
    ]),
  ]);
}

async function measureVariant(
  scope: Scope,
  variant: Variant,
  { seconds, signal }: ArchiveBenchOptions,
): Promise<Latency> {
  const proxy = await S3Proxy.start(scope, (await startSeaweed(scope)).endpoint);
  if (variant === 'hanging store') useEndpoint(proxy.endpoint);
  const archives = variant !== 'no archive';
  const { client } = await startCluster(scope, archives ? ['--archive', archiveUrl] : []);
  if (archives) await untilArchived(client);
  proxy.fault = () => 'hang';
  await appendAtRate(client, warmUpSeconds, signal);
  const sorted = (await appendAtRate(client, seconds, signal)).sort((a, b) => a - b);
  if (archives) {
    const { archivedOffset = 0 } = await untilArchive(
      client,
      ({ lagBytes }) => lagBytes !== undefined,
    );
    assert.equal(
      archivedOffset > entryBytes,
      variant === 'healthy store',
      `${variant}: archived up to offset ${archivedOffset}`,
    );
  }
  const quantile = (share: number): number => sorted[Math.floor(share * sorted.length)] ?? NaN;
  return { p50: quantile(0.5), p99: quantile(0.99) };
}

/** An open loop: a slow append does not delay the next. Returns the milliseconds of each. */
async function appendAtRate(
  client: Client,
  seconds: number,
  signal: AbortSignal,
): Promise<number[]> {
  const entry = randomBytes(entryBytes);
  const appends: Promise<number>[] = [];
  const startMs = performance.now();
  for (let dueMs = startMs; dueMs < startMs + seconds * 1000; dueMs += intervalMs) {
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs, undefined, { signal });
    const calledMs = performance.now();
    const append = client.append(entry).then(() => performance.now() - calledMs);
    // A failure is reported after the loop.
    append.catch(() => undefined);
    appends.push(append);
  }
  return Promise.all(appends);
}
