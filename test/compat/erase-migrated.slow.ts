/** `loglog reclaim --erase` on a directory in which 0.12.0 has deleted data. */
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { collect, textsOf } from '../client/helpers.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { unpackFixture } from './stored-cluster-fixtures.js';
import type { StoredMigration } from './stored-migration.js';

const shell = new Shell();

for (const [name, entries] of [
  ['records', []],
  ['mixed', ['old entry']],
] as const) {
  t.test(`a default log with ${entries.length} entries between its records`, async (t) => {
    const [root, { deleted: text }]: [string, StoredMigration] = await unpackFixture(
      t,
      '0.12.0-migration',
    );
    const directory = join(root, 'deleted', name);
    const options = { directory, handleSignals: false, logger: quiet };
    t.not(filesWith(directory, text).length, 0);

    await using loglog = await open(options);
    t.equal((await loglog.keys.get('kept'))?.value, 1);
    await loglog.client.append('new entry');
    const erase = ['reclaim', '--erase', '--data', directory];
    if (entries.length > 0) {
      const later = newMarker();
      await loglog.keys.set(later, later);
      await loglog.keys.delete(later);
      const { status, stderr } = await shell.run(erase);
      t.equal(status, 6);
      t.match(stderr, /are erased from n1, except .* before that upgrade may remain there/);
      t.same(filesWith(directory, later), []);
      t.same(textsOf(await collect(loglog.client.read())), [...entries, 'new entry']);
      const advice = (/run 'loglog ([^']+)'/.exec(stderr)?.[1] ?? '').split(' ');

      const reader = loglog.client.cursor('reader');
      await reader.save(0);
      t.match(await shell.run(advice), { status: 6, stderr: /cannot trim .* cursor "reader"/ });
      await reader.remove();
      await shell.output(advice);
      const moved = loglog.client.log('before-upgrade');
      t.same(textsOf(await collect(moved.read())), entries, 'each entry is copied once');
    }
    await shell.output(erase);
    t.same(filesWith(directory, text), []);
    t.same(textsOf(await collect(loglog.client.log('ledger').read())), ['booking']);
    t.same(textsOf(await collect(loglog.client.read())), ['new entry']);
    t.equal((await loglog.keys.get('kept'))?.value, 1);
  });
}
