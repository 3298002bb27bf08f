/** Three nodes with the largest number of replicas: CPU time while idle, and memory under load. */
import { setTimeout as sleep } from 'node:timers/promises';
import { replicasPerNodeMax as logs } from '../../proto/logs.js';
import type { Scope } from '../archive/setup.js';
import { rate, table } from '../report.js';
import { startLogs } from './setup.js';
import { busiest, usageDuring } from './usage.js';

const entryBytes = 16 * 1024;
const concurrency = 64 * logs;

export async function measureDensity(
  scope: Scope,
  seconds: number,
  signal: AbortSignal,
): Promise<string[]> {
  const { cluster, append } = await startLogs(scope, { nodes: 3, logs, entryBytes });
  const pause = (): Promise<void> => sleep(seconds * 1000, undefined, { signal });
  await pause();
  const idleCores = busiest(await usageDuring(cluster, pause), 'cores');
  const endMs = performance.now() + 2 * seconds * 1000;
  let appended = 0;
  await Promise.all(
    Array.from({ length: concurrency }, async (_, index) => {
      while (performance.now() < endMs && !signal.aborted) {
        await append(index / concurrency);
        appended += entryBytes;
      }
    }),
  );
  const peaks = await Promise.all(cluster.ids.map((id) => cluster.residentBytesPeak(id)));
  return table([
    [`${logs} replicas per node`, 'busiest node'],
    ['CPU while idle', `${rate(100 * idleCores)} % of a core`],
    [
      `peak memory while appending ${rate(appended / 1e6)} MB (16 KiB, concurrency ${rate(concurrency)})`,
      `${rate(Math.max(...peaks) / 2 ** 20)} MiB`,
    ],
  ]);
}
