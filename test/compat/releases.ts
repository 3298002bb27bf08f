/** The current code and an earlier release built from git history, behind one interface. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { mainFile } from '../../cli/serve/local-cluster.js';
import * as library from '../../index.js';
import { sharedFixture } from '../harness/fixtures.js';
import { repositoryRoot } from '../project/repository.js';

const run = promisify(execFile);

export interface Release {
  readonly name: string;
  /** Typed as the current API. Tests use only what both releases have. */
  readonly library: typeof library;
  /** The entry point of the command line. */
  readonly program: string;
  /** The directory of its sources and `dist`. */
  readonly root: string;
}

export const current: Release = {
  name: 'current',
  library,
  program: mainFile,
  root: repositoryRoot,
};

/**
 * Needs the full git history, and installs the release's locked dependencies into `directory`. The directories in
 * `omitted` are not compiled.
 */
export async function buildCommit(
  commit: string,
  directory: string,
  omitted: readonly string[] = [],
): Promise<void> {
  const archive = join(directory, 'source.tar');
  const paths = ['.', ...omitted.map((path) => `:!${path}`)];
  await run('git', ['archive', '--output', archive, commit, '--', ...paths], {
    cwd: repositoryRoot,
  });
  await run('tar', ['-xf', archive], { cwd: directory });
  await run('npm', ['ci', '--prefer-offline', '--ignore-scripts', '--include=dev'], {
    cwd: directory,
  });
  await run(process.execPath, ['scripts/build.mjs'], { cwd: directory });
}

/** Test files share the result, so they must not write below its `root`. */
export async function buildRelease(
  t: Pick<Test, 'teardown'>,
  name: string,
  commit: string,
  omitted: readonly string[] = [],
): Promise<Release> {
  const key = ['release', commit, ...omitted].join('-');
  const directory = await sharedFixture(t, key, (into) => buildCommit(commit, into, omitted));
  const entry = pathToFileURL(join(directory, 'dist/index.js')).href;
  return {
    name,
    library: (await import(entry)) as typeof library,
    program: join(directory, 'dist/cli/main.js'),
    root: directory,
  };
}

export function buildThirdRelease(t: Pick<Test, 'teardown'>): Promise<Release> {
  return buildRelease(t, '0.3.0', 'b4aebd042c3af83bc45d89097f42d87d7555c31e');
}

export function buildFourthRelease(t: Pick<Test, 'teardown'>): Promise<Release> {
  const commit = '2fe909b0b1b527aefb056419241eb0c15a9dbb78';
  return buildRelease(t, '0.4.0', commit, ['test', 'bench', 'examples']);
}

/** The release from which users upgrade to the current code. */
export function buildLastRelease(t: Pick<Test, 'teardown'>): Promise<Release> {
  return buildRelease(t, '0.5.0', '2b1f7018da0034273552cf5b1f36e8d1c5c4a22d', [
    'test',
    'bench',
    'examples',
  ]);
}

/** Returns standard output. Rejects if the command fails. */
export async function loglog({ program }: Release, ...args: string[]): Promise<string> {
  return (await run(process.execPath, [program, ...args])).stdout;
}
