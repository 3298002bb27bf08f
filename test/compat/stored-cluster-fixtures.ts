/** The fixtures in test/vectors/releases that hold one deployment each. Like those of stored-release.ts, they are never regenerated. */
import { execFile } from 'node:child_process';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { vectorsDirectory } from './stored-release.js';

export type FixtureName =
  | '0.1.0-cluster'
  | '0.12.0-cluster-of-0.1.0'
  | '0.12.0-mixed-1-node'
  | '0.12.0-mixed-3-nodes'
  | '0.1.0-sqlite'
  | '0.12.0-sqlite';

const tar = (...args: string[]): Promise<unknown> => promisify(execFile)('tar', args);

export function fixtureFile(name: string): string {
  return join(vectorsDirectory, `${name}.tgz`);
}

/** `store` fills a directory, and returns the JSON that `unpackFixture` returns with it. */
export async function packFixture(
  t: Test,
  name: string,
  store: (directory: string) => Promise<unknown>,
): Promise<void> {
  const root = await temporaryDirectory(t);
  await writeFile(join(root, 'expected.json'), JSON.stringify(await store(root)));
  for (const file of await readdir(root, { recursive: true })) {
    const path = join(root, file);
    // These files only occupy space, and their content does not compress.
    if (['ballast', 'reserve'].includes(basename(path)))
      await writeFile(path, Buffer.alloc((await stat(path)).size));
  }
  const anonymous = ['--owner=0', '--group=0', '--numeric-owner', '--sort=name'];
  await tar(...anonymous, '-czf', fixtureFile(name), '-C', root, '.');
}

export async function unpackFixture(
  t: Test,
  name: FixtureName,
): Promise<[directory: string, expected: never]> {
  const root = await temporaryDirectory(t);
  await tar('-xzf', fixtureFile(name), '-C', root);
  return [root, JSON.parse(await readFile(join(root, 'expected.json'), 'utf8')) as never];
}
