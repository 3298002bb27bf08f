/** Temporary projects that have the package installed, as a user's project has. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { repositoryRoot } from '../project/repository.js';
import { temporaryDirectory } from './temporary.js';

const run = promisify(execFile);

export interface Packed {
  readonly filename: string;
  readonly files: readonly { readonly path: string }[];
}

/** Creates a project in `directory` and installs `packages`, given as `npm install` takes them. */
export async function installInto(directory: string, ...packages: string[]): Promise<void> {
  await writeFile(join(directory, 'package.json'), '{ "private": true }\n');
  const args = ['install', '--prefer-offline', '--no-audit', '--no-fund'];
  await run('npm', [...args, ...packages], { cwd: directory });
}

/** A project with the packed package and `others`. It is removed at the end of the test. */
export async function installPacked(
  t: Pick<Test, 'teardown'>,
  ...others: string[]
): Promise<{ directory: string; packed: Packed }> {
  const directory = await temporaryDirectory(t);
  const packed = await pack(directory);
  await installInto(directory, join(directory, packed.filename), ...others);
  return { directory, packed };
}

async function pack(into: string): Promise<Packed> {
  // The `prepare` script would rebuild `dist` while other tests run from it.
  const args = ['pack', '--ignore-scripts', '--json', '--pack-destination', into];
  const { stdout } = await run('npm', args, { cwd: repositoryRoot });
  const [packed] = JSON.parse(stdout) as Packed[];
  if (packed === undefined) throw new Error(`unexpected output of npm pack: ${stdout}`);
  return packed;
}
