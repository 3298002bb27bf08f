/** No feature fails or pauses for long while one node or link is impaired. main.ts repeats a run. */
import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { atQuickSize } from '../../support/sizes.js';
import { scenarios, sizeOf } from './scenarios.js';

/** The quick size has these faults for the other role. */
const variants = [
  'follower/dead',
  'follower/disconnected',
  'leader/new-address',
  'leader/other-cluster',
];

for (const [index, [name, scenario]] of [...scenarios].entries()) {
  // The offset gives even the quick size both cluster sizes, and different placements.
  for (const seed of seeds(1, 4).map((each) => each + (index % 5)))
    t.test(`${name}, seed ${seed}`, { skip: variants.includes(name) && atQuickSize }, async (t) => {
      const { table, violations } = await scenario({ seed, size: sizeOf(seed) });
      if (!t.same(violations, [])) t.comment(table);
    });
}
