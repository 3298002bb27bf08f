/** Release 0.5.0, built from git history, together with the current code. */
import t from 'tap';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { enablesKeys, keepsMachines, rollsWithMachines } from './machines-upgrade.js';
import { upgradesInOneStep } from './one-upgrade.js';
import { waitsForPrevious } from './overlapping-deployment.js';
import { runsGuides } from './public-surface.js';
import { buildRelease } from './releases.js';
import { returnsAfterUpgrade } from './return-after-upgrade.js';

// Every run checks the stored data and the names of this release, in stored-releases.slow.ts.
skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.5.0');

t.test('the programs in its guides run', (t) => runsGuides(t, previous));
t.test('its data directory, stores, backup and archive open whole', async (t) => {
  await opensWhole(t, previous);
});
t.test('the stores of streams, jobs and a machine open in turns, without a rebuild', (t) =>
  keepsMachines(t, previous),
);

t.test('keys work in an old directory once its upgrade is finalized', (t) =>
  enablesKeys(t, previous),
);

t.test('a rolling upgrade and rollback lose no job, command or append of either release', (t) =>
  rollsWithMachines(t, previous),
);

t.test('a new process waits for the directory of an old one, which can return', (t) =>
  waitsForPrevious(t, previous),
);
t.test('one command upgrades its directory, and one restores its backup', (t) =>
  upgradesInOneStep(t, previous),
);
t.test('it restores the backup that preceded a completed upgrade', (t) =>
  returnsAfterUpgrade(t, previous),
);
t.test('its groups and schedules continue', (t) => keepsBackgroundWork(t, previous));
t.test('a rolling upgrade and rollback lose nothing of an archive with tiering and shards', (t) =>
  rollsUnderLoad(t, previous),
);
