/**
 * Directories of `open()` that were last written by a release which does not know all of their contents.
 *
 * - `0.9.1-stale-index`: 0.9.1 (commit 9d27a8c1) set the keys `k0` to `k9999` to their numbers. 0.12.0 (0df8c4d1) set `k1` to -1,
 *   and saved an index. 0.9.1, which ignores that file, then deleted `k2`, set `k3` to -3, and set `new` to 0.
 * - `0.4.0-rollback`: with 2 MiB segments, 0.4.0 (2fe909b0) appended 1 and 2 to the stream `orders`, and reclaimed the log. 0.12.0
 *   ran `addBacklog` and took a lock. 0.4.0, which has no jobs, then appended 3, and wrote a snapshot of the streams beyond the
 *   entries of the jobs. No snapshot has the jobs.
 */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { application } from '../records/application.js';
import { backlogOf, nextFence } from '../records/backlog.js';
import { all } from '../streams/simulated-streams.js';
import { threadAtFullSize } from '../support/sizes.js';
import type { Jobs } from './stored-embedded.js';
import { expectedIn, unpack } from './stored-release.js';

const options = { ...threadAtFullSize, handleSignals: false, logger: quiet };

t.test('a saved index is not used after 0.9.1 has written', async (t) => {
  const directory = join(await unpack(t, '0.9.1-stale-index'), 'data');
  t.ok(existsSync(join(directory, 'jobs', 'index')));
  const model = new Map<string, unknown>(Array.from({ length: 10_000 }, (_, at) => [`k${at}`, at]));
  model.set('k1', -1).set('k3', -3).set('new', 0).delete('k2');
  for (const opening of ['first opening', 'second opening']) {
    await using loglog = await open({ ...options, directory });
    const entries = await all(loglog.keys.list());
    const wrong = entries.filter(({ key, value }) => model.get(key) !== value);
    t.same([entries.length, wrong], [model.size, []], opening);
  }
});

for (const source of ['store', 'log']) {
  t.test(`jobs outlast a rollback to 0.4.0 in the ${source}`, async (t) => {
    const root = await unpack(t, '0.4.0-rollback');
    const { backlog, fence } = await expectedIn<Jobs>(root);
    const directory = join(root, 'data');
    // The store would hide a loss from the log.
    if (source === 'log') await rm(join(directory, 'jobs'), { recursive: true });
    const app = await application(t, { ...options, directory, segmentBytesMax: 2 * 2 ** 20 });
    t.equal(JSON.stringify(await backlogOf(app.queue())), backlog);
    const orders = await all(app.loglog.streams.read<number>('orders'));
    t.same(
      orders.flatMap(({ messages }) => messages),
      [1, 2, 3],
    );
    t.ok((await nextFence(app)) > fence);
    await app.close();
  });
}
