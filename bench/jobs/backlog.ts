/** How the memory of an embedded node and the time per job depend on the number of waiting jobs. */
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { collectThoroughly } from '../../cli/shared/garbage.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { tell } from '../command.js';
import { rate, table } from '../report.js';
import type { Defer } from './backends.js';
import { addUntil, complete, data, queueOn } from './turn.js';

const bulkJobs = 1000;
const sampleJobs = 50_000;
const concurrency = 256;

/** After the store has been written, and garbage collected. */
async function settledMemory(): Promise<NodeJS.MemoryUsage> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options?: object) => void;
  await sleep(3000);
  collectThoroughly(collect);
  await sleep(1000);
  return process.memoryUsage();
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}

export async function measureBacklogs(
  directory: string,
  defer: Defer,
  sizes: readonly number[],
): Promise<string[]> {
  // The heap of a worker thread can be neither collected nor measured from here.
  const loglog = await open({ directory, handleSignals: false, thread: false });
  defer(loglog.close);
  const backend = { connection: {}, factory: await createBackend(loglog) };
  const queue = queueOn(backend);
  const empty = await settledMemory();
  const bulk = Array.from({ length: bulkJobs }, () => ({ name: 'job', data }));
  const rows = [
    [
      'waiting jobs',
      'added resident memory',
      'added heap',
      'adds per second',
      'completions per second',
    ],
  ];
  for (const size of sizes) {
    for (let count = await queue.count(); count < size; count += bulkJobs)
      await queue.addBulk(bulk);
    const { rss, heapUsed } = await settledMemory();
    const startMs = performance.now();
    await addUntil(queue, concurrency, (count) => count >= sampleJobs);
    const adds = (1000 * sampleJobs) / (performance.now() - startMs);
    const completions = await complete(backend, concurrency, sampleJobs);
    const memory = [rss - empty.rss, heapUsed - empty.heapUsed].map(mebibytes);
    rows.push([size.toLocaleString('en-US'), ...memory, rate(adds), rate(completions)]);
    tell(String(rows.at(-1)?.join('  ')));
  }
  await queue.close();
  return table(rows);
}
