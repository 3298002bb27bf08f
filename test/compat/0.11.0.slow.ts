/**
 * The upgrade from the last release, built from git history. stored-releases.slow.ts checks its public names and its stored data, and
 * 0.11.0-shared.slow.ts a data directory that both releases have open.
 */
import t from 'tap';
import { atQuickSize } from '../support/sizes.js';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { keepsMachines, rollsWithMachines } from './machines-upgrade.js';
import { runsGuides } from './public-surface.js';
import { buildLastRelease } from './releases.js';

const previous = await buildLastRelease(t);

t.test('the programs in its guides run', (t) => runsGuides(t, previous));
t.test(
  'its data directory, stores, backup and archive open whole',
  { skip: atQuickSize },
  async (t) => {
    await opensWhole(t, previous);
  },
);
t.test('the stores of streams, jobs and a machine open in turns, without a rebuild', (t) =>
  keepsMachines(t, previous),
);

t.test(
  'a rolling upgrade and rollback lose no job, key, command or append of either release',
  (t) => rollsWithMachines(t, previous),
);

t.test('its groups and schedules continue', (t) => keepsBackgroundWork(t, previous));
t.test(
  'a rolling upgrade and rollback lose nothing of an archive with tiering and shards',
  { skip: atQuickSize },
  (t) => rollsUnderLoad(t, previous),
);
