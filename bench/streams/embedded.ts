/** Peak memory and restart time of an application that calls `open` with default options, or its reads from the end. */
import { Command } from 'commander';
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseCount } from '../../cli/shared/command-options.js';
import type { Streams } from '../../index.js';
import { open } from '../../index.js';
import { table } from '../report.js';
import { measureLastAppends } from './last-appends.js';

const paths = Array.from({ length: 8 }, (_, i) => `stream-${i}`);
const appendBytes = 2 ** 20;

/** What one run of the application reports. */
interface Run {
  /** From the start of the process until a stream has answered. */
  readonly readyMs: number;
  /** CPU time of all threads until then. */
  readonly cpuMs: number;
  readonly peakMib: number;
  readonly digests: readonly string[];
}

async function write(streams: Streams, path: string, appends: number): Promise<string> {
  const hash = createHash('sha256');
  await streams.create(path);
  for (let i = 0; i < appends; i += 1) {
    // Random, because LevelDB compresses.
    const data = randomBytes(appendBytes);
    hash.update(data);
    await streams.append(path, data);
  }
  return hash.digest('hex');
}

async function read(streams: Streams, path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const { data } of streams.read(path)) hash.update(data);
  return hash.digest('hex');
}

/** Without appends, it reads everything. It then waits for a signal. */
async function application(directory: string, appends: number): Promise<void> {
  const { streams } = await open({ directory });
  await streams.inspect('stream-0');
  const readyMs = performance.now();
  const { user, system } = process.cpuUsage();
  const digests = await Promise.all(
    paths.map((path) => (appends > 0 ? write(streams, path, appends) : read(streams, path))),
  );
  process.send?.({
    readyMs,
    cpuMs: (user + system) / 1000,
    peakMib: process.resourceUsage().maxRSS / 1024,
    digests,
  } satisfies Run);
}

async function run(directory: string, appends: number, signal: NodeJS.Signals): Promise<Run> {
  const child = fork(fileURLToPath(import.meta.url), [directory, String(appends)], {
    execArgv: [],
    env: {},
  });
  const exited = once(child, 'exit');
  const [result] = await Promise.race([once(child, 'message'), exited]);
  assert.equal(typeof Object(result).readyMs, 'number', 'the application has failed');
  child.kill(signal);
  await exited;
  return result as Run;
}

interface Flags {
  readonly mebibytes: number;
  readonly lastOf?: number;
}

async function measure({ mebibytes, lastOf }: Flags): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'loglog-bench-'));
  try {
    if (lastOf !== undefined) return console.log(await measureLastAppends(directory, lastOf));
    const appends = Math.ceil(mebibytes / paths.length);
    const written = await run(directory, appends, 'SIGKILL');
    const runs = new Map([
      [`append ${appends * paths.length} MiB to ${paths.length} streams`, written],
      ['restart after SIGKILL, and read all', await run(directory, 0, 'SIGTERM')],
      ['restart after SIGTERM, and read all', await run(directory, 0, 'SIGTERM')],
    ]);
    const rows = [...runs].map(([name, { readyMs, cpuMs, peakMib, digests }]) => {
      assert.deepEqual(digests, written.digests, 'the streams have their data');
      return [
        name,
        ...[readyMs, cpuMs].map((ms) => `${(ms / 1000).toFixed(2)} s`),
        `${Math.round(peakMib)} MiB`,
      ];
    });
    console.log(
      table([
        ['process', 'start to first read', 'CPU time until then', 'peak resident memory'],
        ...rows,
      ]).join('\n'),
    );
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

if (process.send !== undefined) await application(String(process.argv[2]), Number(process.argv[3]));
else {
  await new Command('embedded')
    .option(
      '--mebibytes <count>',
      'stream data to write',
      (text) => parseCount('mebibytes', text, 2 ** 20),
      1000,
    )
    .option(
      '--last-of <appends>',
      'instead, compare reading the last 50 of this many appends with the last 50 of 100',
      (text) => parseCount('last-of', text, 10 ** 8),
    )
    .action(measure)
    .parseAsync();
}
