/** Like every-write.slow.ts, for the second slot of a record, the second part of a file, and so on. */
import t from 'tap';
import { runEpisodes } from './full-disk-episodes.js';

for (const role of ['leader', 'follower'] as const) {
  t.test(`the second write of each kind fails on a ${role}`, async (t) => {
    t.ok((await runEpisodes(role, 1)).includes('node: overwrite /data/hard-state'));
  });
}
