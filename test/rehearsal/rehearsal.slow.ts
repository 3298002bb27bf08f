/** The mistakes of test/operator on real processes. `npm run rehearsal` performs every procedure. */
import t from 'tap';
import { withoutSeaweed } from '../harness/seaweed.js';
import { skipFileAtQuickSize } from '../harness/sizes.js';
import { rehearse } from './rehearse.js';

// Every run simulates these mistakes, and test/runbooks performs the procedures as written.
skipFileAtQuickSize(t);

t.test('a revert and an interrupted restore lose no entry', { skip: withoutSeaweed }, (t) =>
  rehearse(t, (name) => /^(revert all nodes|restore a point in time)/.test(name)),
);
