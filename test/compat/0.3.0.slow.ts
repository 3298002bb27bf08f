/** Release 0.3.0, built from git history, together with the current code. */
import t from 'tap';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { runsGuides } from './public-surface.js';
import { reclaimsEmbedded, reclaimsOnRequest } from './reclaiming.js';
import { buildRelease } from './releases.js';

// Every run checks the stored data and the names of this release, in stored-releases.slow.ts.
skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.3.0');

t.test('the programs in the guides of 0.3.0 run', (t) => runsGuides(t, previous));
t.test('the data directory, stores, backup and archive of 0.3.0 open whole', async (t) => {
  await opensWhole(t, previous);
});
t.test('groups and schedules of 0.3.0 continue', (t) => keepsBackgroundWork(t, previous));
t.test('a default open() warns, and reclaims only on request', (t) =>
  reclaimsEmbedded(t, previous),
);
t.test('a cluster reclaims only on request, and programs of 0.3.0 keep working', (t) =>
  reclaimsOnRequest(t, previous),
);
t.test('a rolling upgrade and rollback lose nothing while both releases write', (t) =>
  rollsUnderLoad(t, previous),
);
