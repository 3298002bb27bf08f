/** Temporary projects that have the package installed, as a user's project has. */
import { execFile } from 'node:child_process';
import { cpSync } from 'node:fs';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { repositoryRoot } from '../project/repository.js';
import { sharedFixture } from './fixtures.js';
import { temporaryDirectory } from './temporary.js';

const run = promisify(execFile);

const packReport = 'pack.json';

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
  const packDirectory = await sharedFixture(t, 'pack', pack);
  const report = await readFile(join(packDirectory, packReport), 'utf8');
  const [packed] = JSON.parse(report) as Packed[];
  if (packed === undefined) throw new Error(`unexpected output of npm pack: ${report}`);
  const install = async (into: string): Promise<void> => {
    await copyFile(join(packDirectory, packed.filename), join(into, packed.filename));
    await installInto(into, join(into, packed.filename), ...others);
  };
  const directory = await temporaryDirectory(t);
  if (others.length > 0) {
    // npm resolves all packages together, so each combination is installed from the start.
    await install(directory);
  } else {
    const installed = await sharedFixture(t, 'install', install);
    // For thousands of files, the asynchronous `cp` takes several times the CPU time.
    cpSync(installed, directory, { recursive: true, verbatimSymlinks: true });
  }
  return { directory, packed };
}

async function pack(into: string): Promise<void> {
  // The `prepare` script would rebuild `dist` while other tests run from it.
  const args = ['pack', '--ignore-scripts', '--json', '--pack-destination', into];
  const { stdout } = await run('npm', args, { cwd: repositoryRoot });
  await writeFile(join(into, packReport), stdout);
}
