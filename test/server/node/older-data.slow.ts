/** What a version has written, every later one reads: the data of a node outlives its program. */
import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { verifyDirectory } from '../../../index.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { repositoryRoot } from '../../project/repository.js';
import { checkSample, writeSample } from './sample-data.js';

const samples = join(repositoryRoot, 'test', 'vectors', 'data');

t.test('the data of this version', async (t) => {
  const directory = await temporaryDirectory(t);
  await writeSample(directory);
  t.match(await verifyDirectory(directory), { ok: true });
  await checkSample(t, directory);
});

for (const version of await readdir(samples)) {
  t.test(`the data of version ${version}`, async (t) => {
    const directory = await temporaryDirectory(t);
    await cp(join(samples, version), directory, { recursive: true });
    t.match(await verifyDirectory(directory), { ok: true });
    await checkSample(t, directory);
  });
}
