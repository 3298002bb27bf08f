/** What many keys, waiting jobs or streams cost an embedded node. Each phase runs in a new process; Linux only. */
import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Checkout } from '../compare/baseline.js';
import { rate, table } from '../report.js';
import type { Figures, Task } from './many-process.js';

const rows: Readonly<Record<string, string>> = {
  openMs: 'start to the first read, ms',
  recoverMs: 'the same after `kill -9` under writes, ms',
  openedMib: 'anonymous memory after opening, MiB',
  usedMib: 'after 130,000 further calls, MiB',
  filledMib: 'right after filling, MiB',
  readUs: 'CPU time per read, µs',
  writeUs: 'CPU time per write, µs',
  fillPerSecond: 'written per second while filling',
  fillLongestMs: 'longest call while filling, ms',
  overwriteLongestMs: 'longest call while overwriting, with snapshots, ms',
  expireLongestMs: 'longest call while all expire at once, ms',
  storeMib: 'size of the store after filling, MiB',
  diskMib: 'peak size of the data directory, MiB',
};

const twoDaysMs = 2 * 86_400_000;

export async function runPhase(task: Task, env: NodeJS.ProcessEnv = {}): Promise<Figures> {
  const program = new URL('many-process.js', import.meta.url);
  const child = fork(program, [JSON.stringify(task)], { env: { ...process.env, ...env } });
  const exited = once(child, 'exit');
  const failed = exited.then(() => Promise.reject(new Error(`the phase ${task.phase} has failed`)));
  const [figures] = (await Promise.race([once(child, 'message'), failed])) as [Figures];
  if (task.phase === 'use') await sleep(1500);
  child.kill('SIGKILL');
  await exited;
  return figures;
}

/** Files that are deleted meanwhile make `du` fail, but it still prints the sum. */
async function usedMib(path: string): Promise<number> {
  const { stdout } = await promisify(execFile)('du', ['-sm', path]).catch(
    (error: { stdout: string }) => error,
  );
  return parseInt(stdout) || 0;
}

async function measureOne(task: Omit<Task, 'phase'>): Promise<Figures> {
  const { directory, kind } = task;
  const figures: Figures = {};
  let diskMib = 0;
  const sample = async (): Promise<number> =>
    (diskMib = Math.max(await usedMib(directory), diskMib));
  const sampling = setInterval(() => void sample(), 250).unref();
  Object.assign(figures, await runPhase({ ...task, phase: 'fill' }));
  figures['storeMib'] = await usedMib(join(directory, kind === 'streams' ? kind : 'jobs'));
  for (const phase of ['use', 'recover'] as const)
    Object.assign(figures, await runPhase({ ...task, phase }));
  if (kind === 'keys') {
    Object.assign(figures, await runPhase({ ...task, phase: 'overwrite' }));
    const file = `${directory}.shift`;
    await writeFile(file, String(twoDaysMs));
    const clock = new URL('../../test/support/shifted-clock.js', import.meta.url);
    const env = { CLOCK_SHIFT_FILE: file, NODE_OPTIONS: `--import=${clock.href}` };
    Object.assign(figures, await runPhase({ ...task, phase: 'expire' }, env));
  }
  clearInterval(sampling);
  return { ...figures, diskMib };
}

export async function measureMany(
  directory: string,
  checkouts: readonly Checkout[],
  kind: Task['kind'],
  count: number,
): Promise<string[]> {
  const columns: Figures[] = [];
  for (const [index, { path }] of checkouts.entries())
    columns.push(
      await measureOne({ checkout: path, directory: join(directory, String(index)), kind, count }),
    );
  const lines = Object.entries(rows)
    .filter(([name]) => columns[0]?.[name] !== undefined)
    .map(([name, title]) => [title, ...columns.map((figures) => rate(figures[name] ?? 0))]);
  return table([[`${rate(count)} ${kind}`, ...checkouts.map(({ name }) => name)], ...lines]);
}
