/** Runs an example, or another program given by its absolute path. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import type { Test } from 'tap';
import { owned } from '../../support/processes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { repositoryRoot } from '../../project/repository.js';

interface Run {
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** An empty directory by default. */
  readonly cwd?: string;
  /** The Node.js executable; that of this process by default. */
  readonly node?: string;
}

export async function runExample(
  t: Test,
  file: string,
  { args = [], env = {}, cwd, node = process.execPath }: Run = {},
): Promise<ChildProcessWithoutNullStreams> {
  const script = resolve(repositoryRoot, 'examples', file);
  const child = spawn(node, [script, ...args], {
    cwd: cwd ?? (await temporaryDirectory(t)),
    env: { ...process.env, ...env },
  });
  return owned(t, child);
}
