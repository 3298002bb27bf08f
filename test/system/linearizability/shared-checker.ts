/** Builds the checker once per run. With an empty cache, concurrent builds would each compile Go's standard library. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { sharedFixture } from '../../support/fixtures.js';
import type { Build } from './porcupine.js';
import { buildChecker } from './porcupine.js';

export async function sharedChecker(t: Pick<Test, 'teardown'>): Promise<Build> {
  const directory = await sharedFixture(t, 'porcupine', (into) =>
    writeFile(join(into, 'build.json'), JSON.stringify(buildChecker(into))),
  );
  return JSON.parse(await readFile(join(directory, 'build.json'), 'utf8')) as Build;
}
