/** Finds or builds the checkout that the working tree is compared with. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rename } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { buildCommit } from '../../test/compat/releases.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { tell } from '../command.js';
import { inDirectory } from '../run.js';

/** Below node_modules, TypeScript cannot resolve a package's imports of itself. */
const cache = join(repositoryRoot, '.bench-cache');

interface Checkout {
  readonly name: string;
  readonly path: string;
}

/** `target` is a built directory or a git revision. */
export async function findBaseline(target: string): Promise<Checkout> {
  const given = resolve(target);
  if (existsSync(join(given, 'dist', 'index.js'))) return { name: basename(given), path: given };
  const commit = await commitOf(target);
  const [name, path] = [commit.slice(0, 7), join(cache, commit)];
  if (!existsSync(path)) {
    tell(`building ${name} in ${path}`);
    await mkdir(cache, { recursive: true });
    await inDirectory(cache, name, async (directory) => {
      await buildCommit(commit, directory);
      // An interrupted build never enters the cache.
      await rename(directory, path);
    });
  }
  return { name, path };
}

async function commitOf(revision: string): Promise<string> {
  const args = ['rev-parse', '--verify', '--end-of-options', `${revision}^{commit}`];
  try {
    return (await promisify(execFile)('git', args, { cwd: repositoryRoot })).stdout.trim();
  } catch {
    throw new Error(`'${revision}' is neither a commit nor a directory with dist/index.js`);
  }
}
