/** `node dist/test/compat/stored-cluster-main.js [NAME…]`: writes the fixtures of stored-cluster-fixtures.ts that are missing. */
import { existsSync } from 'node:fs';
import type { Test } from 'tap';
import t from 'tap';
import { buildRelease } from './releases.js';
import type { FixtureName } from './stored-cluster-fixtures.js';
import { fixtureFile, packFixture } from './stored-cluster-fixtures.js';
import { storeMixed } from './stored-cluster-mixed.js';
import { storeSqlite } from './stored-cluster-sqlite.js';
import { storeUnfinalized } from './stored-cluster-unfinalized.js';
import { storeMigration } from './stored-migration.js';

const generators: Record<FixtureName, (t: Test, directory: string) => Promise<unknown>> = {
  '0.1.0-cluster': async (t, directory) =>
    storeUnfinalized(t, [await buildRelease(t, '0.1.0')], directory),
  '0.12.0-cluster-of-0.1.0': async (t, directory) =>
    storeUnfinalized(
      t,
      [await buildRelease(t, '0.1.0'), await buildRelease(t, '0.12.0')],
      directory,
    ),
  '0.12.0-migration': async (t, directory) =>
    storeMigration(t, await buildRelease(t, '0.12.0'), directory),
  '0.12.0-mixed-1-node': async (t, directory) =>
    storeMixed(t, await buildRelease(t, '0.12.0'), directory, 1),
  '0.12.0-mixed-3-nodes': async (t, directory) =>
    storeMixed(t, await buildRelease(t, '0.12.0'), directory, 3),
  '0.1.0-sqlite': async (t, directory) => storeSqlite(t, await buildRelease(t, '0.1.0'), directory),
  '0.12.0-sqlite': async (t, directory) =>
    storeSqlite(t, await buildRelease(t, '0.12.0'), directory),
};

const known = Object.keys(generators);
const names = process.argv.length > 2 ? process.argv.slice(2) : known;
if (!names.every((name) => known.includes(name)))
  throw new Error(`pass no name, or some of ${known.join(', ')}`);

t.setTimeout(0);

for (const name of names as FixtureName[]) {
  const skip = existsSync(fixtureFile(name)) && 'stored already';
  await t.test(`store ${name}`, { timeout: 0, skip }, (t) =>
    packFixture(t, name, (directory) => generators[name](t, directory)),
  );
}
