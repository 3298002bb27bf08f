/** Offsets that are passed without their lineage, after a restore or recovery. */
import t from 'tap';
import type { ReadOptions } from '../../client/read/read-options.js';
import { firstRestoreIn } from '../../server/log/restore-point.js';
import { backUp, recover, restore, startAlone } from '../../testing/disaster-recovery.js';
import { verifyPage } from '../../client/read/pages.js';
import { EventSite } from './event-site.js';
import { collect } from './helpers.js';

for (const how of ['restore', 'recovery'])
  t.test(`after a ${how}, only offsets of the new history pass beyond its point`, async (t) => {
    const site = await EventSite.start(t);
    const { cluster, log } = site;
    const node = cluster.node('n1');
    await site.append('kept');
    const point = await site.end();
    if (how === 'restore') {
      const backup = await backUp(cluster, node);
      await site.append('lost');
      await restore(cluster, node, backup);
    } else await recover(cluster, node);
    await startAlone(cluster, node);
    await site.run(log.append(['one', '', 'three']));
    await site.run(log.cursor('other').save(point));
    await site.append('last');

    const { end, lineage } = await site.run(log.end());
    const entries = await site.run(collect(log.read()));
    const page = await site.run(log.readPage({ offset: 0, limit: 2 ** 20 }));
    t.equal(page.restoredAt, point);
    const returned = new Set([
      ...entries.flatMap((entry) => [entry.offset, entry.end]),
      ...verifyPage(page, 0).map(({ header }) => header.offset),
      end,
    ]);
    const codeOf = (options: ReadOptions) =>
      site.texts(options).then(
        () => undefined,
        ({ code }) => code,
      );
    const wronglyRejected: number[] = [];
    const rejected: number[] = [];
    for (let from = point - 10; from <= end; from += 1) {
      if ((await codeOf({ from })) === undefined) continue;
      const mustPass = returned.has(from) || returned.has(from - 1);
      (mustPass ? wronglyRejected : rejected).push(from);
    }
    t.same(wronglyRejected, []);
    t.ok(rejected.length > 0.9 * (end - point), `${rejected.length} of ${end - point}`);

    const from = (entries[1]?.offset ?? 0) + 2;
    for (const options of [{}, { follow: true }])
      t.equal(await codeOf({ from, ...options }), 'HISTORY_CHANGED');
    await t.rejects(site.consumed('new', { from }), { code: 'HISTORY_CHANGED' });
    t.equal(await site.run(log.cursor('new').position()), undefined);
    await t.rejects(site.texts({ from, lineage }), {
      code: 'OFFSET_INVALID',
      end: entries[2]?.offset,
    });
    t.same(await site.texts({ from: point }), ['one', '', 'three', 'last'], 'the remedy');
  });

t.test('a change of members is no restore', async (t) => {
  const pointOf = (...lists: Record<string, number>[]) =>
    firstRestoreIn(
      lists.map((list, offset) => ({
        members: Object.entries(list).map(([id, incarnation]) => ({
          id,
          incarnation,
          address: '',
        })),
        voters: Object.keys(list),
        previousVoters: [],
        version: 7,
        offset,
        end: offset + 1,
      })),
    );
  t.equal(pointOf(), undefined);
  t.equal(pointOf({ n1: 1 }, { n1: 1, n2: 55 }, { n2: 55 }, { n2: 55 }), undefined);
  t.equal(pointOf({ n1: 1, n2: 55 }, { n2: 66 }, { n2: 77 }), 1);
  t.equal(pointOf({ n1: 66 }), 0);
});
