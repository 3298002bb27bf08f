/**
 * Directories that are expensive to fill, and that several test files read. `npm run test:slow` names an empty directory in
 * SHARED_FIXTURES, and removes it afterward. Without it, each caller builds its own. A directory that you name yourself
 * keeps the built releases between runs of one file, but also a packed package that is outdated.
 */
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { systemCodeOf } from '../../common/system-codes.js';
import { temporaryDirectory } from './temporary.js';

const pollMs = 100;

type BuildStatus =
  | { readonly name: 'building'; readonly pid: number }
  | { readonly name: 'built' }
  | { readonly name: 'failed'; readonly reason: string };

type Build = (directory: string) => Promise<unknown>;

/** Returns the directory that `build` has filled, once per run and `name`. Callers must not change it. */
export async function sharedFixture(
  t: Pick<Test, 'teardown'>,
  name: string,
  build: Build,
): Promise<string> {
  const home = join(process.env['SHARED_FIXTURES'] ?? (await temporaryDirectory(t)), name);
  const [directory, statusFile] = [join(home, 'files'), join(home, 'status')];
  if (await claim(home)) await buildOnce(directory, statusFile, build);
  else await waitForBuild(name, statusFile);
  return directory;
}

/** Only one of several concurrent callers can create the directory. */
async function claim(home: string): Promise<boolean> {
  try {
    await mkdir(home);
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return false;
    throw error;
  }
}

async function buildOnce(directory: string, statusFile: string, build: Build): Promise<void> {
  await writeStatus(statusFile, { name: 'building', pid: process.pid });
  try {
    await mkdir(directory);
    await build(directory);
  } catch (error) {
    await writeStatus(statusFile, { name: 'failed', reason: String(error) });
    throw error;
  }
  await writeStatus(statusFile, { name: 'built' });
}

async function waitForBuild(name: string, statusFile: string): Promise<void> {
  for (;;) {
    const before = await readStatus(statusFile);
    const isAbandoned = before?.name === 'building' && !isRunning(before.pid);
    // The builder may have finished, and then exited, since the first read.
    const status = await readStatus(statusFile);
    if (status?.name === 'built') return;
    if (status?.name === 'failed') throw new Error(`cannot build ${name}: ${status.reason}`);
    if (isAbandoned) throw new Error(`cannot build ${name}: the process that began it has ended`);
    await sleep(pollMs);
  }
}

async function writeStatus(file: string, status: BuildStatus): Promise<void> {
  await writeFile(`${file}.new`, JSON.stringify(status));
  await rename(`${file}.new`, file);
}

async function readStatus(file: string): Promise<BuildStatus | undefined> {
  try {
    return JSON.parse(await readFile(file, 'utf8')) as BuildStatus;
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
