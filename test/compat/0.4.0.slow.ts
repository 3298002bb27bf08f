/** Release 0.4.0, built from git history, together with the current code. */
import t from 'tap';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { keepsBackgroundWork } from './background-work.js';
import { keepsJobsEmbedded, refusesJobs, rollsWithJobs } from './jobs-upgrade.js';
import { buildRelease } from './releases.js';

// Every run checks the stored data and the names of this release, in stored-releases.slow.ts.
skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.4.0');

// The first test mostly waits for a timeout.
t.jobs = 2;
t.test('jobs and locks fail clearly while no node is upgraded', (t) => refusesJobs(t, previous));
t.test('groups and schedules of 0.4.0 continue', (t) => keepsBackgroundWork(t, previous));
t.test('a data directory of 0.4.0 opens whole, and keeps its jobs in a rollback', (t) =>
  keepsJobsEmbedded(t, previous),
);
t.test('a rolling upgrade and rollback under load lose no append and no job', (t) =>
  rollsWithJobs(t, previous),
);
