/** How long the command line takes to print the first page of a large store, on a running application. Linux only. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import { loglogProgram } from '../../test/support/program.js';
import { repeat } from '../driving.js';
import type { Defer } from '../jobs/backends.js';
import { data, queueOn } from '../jobs/turn.js';
import { median } from '../ratio.js';
import { table } from '../report.js';
import { inTurns } from '../run.js';
import { storeOn } from './stores.js';

const bulkJobs = 1000;

export async function measureLists(
  directory: string,
  defer: Defer,
  count: number,
  rounds: number,
): Promise<string[]> {
  const loglog = await open({ directory, handleSignals: false });
  defer(loglog.close);
  const queue = queueOn({ connection: {}, factory: await createBackend(loglog) });
  defer(() => queue.close());
  const { set } = storeOn(loglog.keys);
  let next = 0;
  await repeat(count, 1000, async () => void (await set(next++)));
  const bulk = Array.from({ length: bulkJobs }, () => ({ name: 'job', data }));
  await repeat(Math.ceil(count / bulkJobs), 2, async () => void (await queue.addBulk(bulk)));
  const commands = [
    ['keys', 'list'],
    ['jobs', 'list', queue.name],
  ];
  const results = await inTurns(commands, { rounds, warmUpRounds: 0 }, (args) =>
    firstOutput([...args, '--data', directory]),
  );
  const rows = results.map((runs, index) => [
    `\`loglog ${commands[index]?.join(' ')}\``,
    ...(['ms', 'mib'] as const).map((figure) => median(runs.map((run) => run[figure])).toFixed(0)),
  ]);
  return table([
    [`${count} keys and ${count} jobs`, 'start to the first output, ms', 'resident memory, MiB'],
    ...rows,
  ]);
}

async function firstOutput(args: readonly string[]): Promise<{ ms: number; mib: number }> {
  const startMs = performance.now();
  const child = spawn(process.execPath, [loglogProgram, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'close');
  await once(child.stdout, 'data');
  const ms = performance.now() - startMs;
  const bytes = await peakResidentBytes(child.pid);
  child.kill();
  await exited;
  return { ms, mib: bytes / 2 ** 20 };
}
