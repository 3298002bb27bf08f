/** The last release and the current code on one data directory, each as its owner. */
import t from 'tap';
import { buildLastRelease, current } from './releases.js';
import { takeTurns } from './shared-directory.js';

const previous = await buildLastRelease(t);

// Each test waits for the leases of the processes that it kills.
t.jobs = 2;
t.test('handovers and kills keep every write once, in a directory of the last release', (t) =>
  takeTurns(t, previous, current),
);
t.test('handovers and kills keep every write once, in a directory of the current code', (t) =>
  takeTurns(t, current, previous),
);
