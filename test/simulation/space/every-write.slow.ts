/** Any single write may find the disk full. That delays it, stops no node or machine, and loses nothing. */
import t from 'tap';
import { runEpisodes } from './full-disk-episodes.js';

/** The episodes must reach at least these. */
const expected = [
  ...['create', 'extend', 'overwrite', 'truncate', 'remove'].map(
    (operation) => `node: ${operation} /data/logs/#/log/#.segment`,
  ),
  'node: extend /data/logs/#/log/#.index',
  'node: overwrite /data/log/#.segment',
  'node: overwrite /data/hard-state',
  'node: overwrite /data/truncation',
  'node: overwrite /data/identity',
  'node: extend /data/identity.unfinished',
  'node: extend /data/checkpoint.unfinished',
  'node: extend /data/logs/#/base-#-a.unfinished',
  'node: extend /data/logs/#/base-install.unfinished',
  'node: extend /data/logs/#/reserve.unfinished',
  'node: extend /data/ballast.unfinished',
  'node: extend /data/logs/#/machine-sizes.unfinished',
  'node: makeDirectory /data/logs/#',
  'node: extend /data/logs/#/label.unfinished',
  'node: overwrite /data/logs/#/hard-state',
  'node: overwrite /data/logs/#/durable-end',
  ...['streams', 'jobs', 'own'].flatMap((store) =>
    ['extend state', 'extend restored-state', 'remove state'].map((kind) => `${store}: ${kind}`),
  ),
];

for (const role of ['leader', 'follower'] as const) {
  t.test(`the first write of each kind fails on a ${role}`, async (t) => {
    const failed = await runEpisodes(role, 0);
    t.same(
      expected.filter((kind) => !failed.includes(kind)),
      [],
    );
  });
}
