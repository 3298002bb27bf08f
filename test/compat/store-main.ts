/** `npm run store-release -- VERSION`: adds the data and the public names of a release to test/vectors/releases. */
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { publicNamesOf } from './public-surface.js';
import { buildRelease, versions } from './releases.js';
import { storeRelease, vectorsDirectory } from './stored-release.js';

const version = versions.find((each) => each === process.argv[2]);
if (version === undefined)
  throw new Error(`pass one of ${versions.join(', ')}; add a new release to releases.ts first`);
const namesFile = join(vectorsDirectory, `${version}.names`);
if (existsSync(namesFile)) throw new Error(`${version} is stored already`);

t.setTimeout(0);

await t.test(`store ${version}`, { timeout: 0 }, async (t) => {
  const release = await buildRelease(t, version);
  await mkdir(vectorsDirectory, { recursive: true });
  await storeRelease(t, release);
  await writeFile(namesFile, `${(await publicNamesOf(release)).join('\n')}\n`);
});
