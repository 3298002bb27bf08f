/** Stored deployments that stored-releases.slow.ts lacks: three nodes, logs with entries and machines, and SQLite stores. */
import t from 'tap';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { atQuickSize } from '../support/sizes.js';
import { unpackFixture } from './stored-cluster-fixtures.js';
import { checkMixed, checkMixedRestore } from './stored-cluster-mixed.js';
import { checkSqlite } from './stored-cluster-sqlite.js';
import { checkUnfinalized } from './stored-cluster-unfinalized.js';

const lacksSqlite = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

const startOf = (isInterrupted: boolean): string =>
  isInterrupted ? 'after kills during its first start' : 'at its first start';

for (const [name, isInterrupted, skip] of [
  ['0.12.0-cluster-of-0.1.0', false, false],
  ['0.12.0-cluster-of-0.1.0', true, atQuickSize],
  ['0.1.0-cluster', false, atQuickSize],
  ['0.1.0-cluster', true, false],
] as const) {
  const title = `${name} opens whole ${startOf(isInterrupted)}, raises its version and keeps its history`;
  t.test(title, { skip }, async (t) =>
    checkUnfinalized(t, ...(await unpackFixture(t, name)), isInterrupted),
  );
}

for (const [name, isInterrupted, skip] of [
  ['0.12.0-mixed-1-node', false, atQuickSize],
  ['0.12.0-mixed-1-node', true, false],
  ['0.12.0-mixed-3-nodes', false, false],
  ['0.12.0-mixed-3-nodes', true, atQuickSize],
] as const) {
  t.test(`${name} opens whole ${startOf(isInterrupted)}`, { skip }, async (t) =>
    checkMixed(t, ...(await unpackFixture(t, name)), isInterrupted),
  );
}

for (const [name, source, skip] of [
  ['0.12.0-mixed-1-node', 'archive', false],
  ['0.12.0-mixed-1-node', 'backup', atQuickSize],
  ['0.12.0-mixed-3-nodes', 'archive', atQuickSize],
  ['0.12.0-mixed-3-nodes', 'backup', false],
] as const) {
  t.test(`the ${source} of ${name} is restored whole`, { skip }, async (t) =>
    checkMixedRestore(t, ...(await unpackFixture(t, name)), source),
  );
}

for (const name of ['0.1.0-sqlite', '0.12.0-sqlite'] as const) {
  for (const store of ['closed', 'crashed'] as const) {
    t.test(`the ${store} store of ${name} is reused`, { skip: lacksSqlite }, async (t) =>
      checkSqlite(t, ...(await unpackFixture(t, name)), store),
    );
  }
}
