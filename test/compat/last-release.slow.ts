/** The programs and the archive of the last release, built from git history, together with the current code. */
import t from 'tap';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { runsGuides } from './public-surface.js';
import { buildLastRelease } from './releases.js';

const previous = await buildLastRelease(t);

t.test('the programs in its guides run', (t) => runsGuides(t, previous));
t.test('its data directory, stores, backup and archive open whole', async (t) => {
  await opensWhole(t, previous);
});
t.test('its groups and schedules continue', (t) => keepsBackgroundWork(t, previous));
t.test('a rolling upgrade and rollback lose nothing of an archive with tiering and shards', (t) =>
  rollsUnderLoad(t, previous),
);
