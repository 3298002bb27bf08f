/** The upgrade from the last release, which every run of CI includes. */
import t from 'tap';
import { keepsMachines, rollsWithMachines } from './machines-upgrade.js';
import { keepsNames } from './public-surface.js';
import { buildLastRelease } from './releases.js';

const previous = await buildLastRelease(t);

t.test('every export, method, command and flag exists', (t) => keepsNames(t, previous));
t.test('the stores of streams, jobs and a machine open in turns, without a rebuild', (t) =>
  keepsMachines(t, previous),
);
t.test('a rolling upgrade and rollback lose no job, command or append of either release', (t) =>
  rollsWithMachines(t, previous),
);
