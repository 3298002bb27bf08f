/** The fixtures in test/vectors/releases that hold one deployment each. Like those of stored-release.ts, they are never regenerated. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { expectedIn, pack, unpack, vectorsDirectory } from './stored-release.js';

export type FixtureName =
  | '0.1.0-cluster'
  | '0.12.0-cluster-of-0.1.0'
  | '0.12.0-migration'
  | '0.12.0-mixed-1-node'
  | '0.12.0-mixed-3-nodes'
  | '0.1.0-sqlite'
  | '0.12.0-sqlite';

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
  await pack(root, name);
}

export async function unpackFixture(
  t: Test,
  name: FixtureName,
): Promise<[directory: string, expected: never]> {
  const root = await unpack(t, name);
  return [root, await expectedIn<never>(root)];
}
