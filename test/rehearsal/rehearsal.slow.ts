/** The mistakes of test/simulation/operator on real processes. `npm run rehearsal` performs every procedure. */
import t from 'tap';
import { withoutSeaweed } from '../support/seaweed.js';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { rehearse } from './rehearse.js';

// Every run simulates these mistakes, and test/manual/runbooks performs the procedures as written.
skipFileAtQuickSize(t);

t.test('a revert and an interrupted restore lose no entry', { skip: withoutSeaweed }, (t) =>
  rehearse(t, (name) => /^(revert all nodes|restore a point in time)/.test(name)),
);
