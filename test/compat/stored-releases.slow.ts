/** The public names and the stored data of every release since 0.1.0. format-1.slow.ts has the format before it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { publicNamesOf } from './public-surface.js';
import { current, versions } from './releases.js';
import { checkRelease, vectorsDirectory } from './stored-release.js';

const names = new Set(await publicNamesOf(current));

for (const version of versions) {
  t.test(`every entry point, export, method, command and flag of ${version} exists`, async (t) => {
    const released = (await readFile(join(vectorsDirectory, `${version}.names`), 'utf8'))
      .trimEnd()
      .split('\n');
    t.ok(released.length > 200);
    t.same(
      released.filter((name) => !names.has(name)),
      [],
    );
  });

  t.test(`the data of ${version} opens whole`, (t) => checkRelease(t, version));
}
