/** `LOGLOG_SEED=42 LOGLOG_SEEDS=1 node dist/test/simulation/operator/careless.slow.js` repeats one run. */
import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { CarelessOperator } from './careless-operator.js';
import { atQuickSize } from '../../support/sizes.js';

// Every run also replays a seed of this file from test/failed-seeds.txt, which suffices for the quick size.
const skip = !('LOGLOG_MUTANT' in process.env) && atQuickSize;

for (const seed of seeds(1, 3)) {
  t.test(`no mistake of the operator loses an entry, seed ${seed}`, { skip }, async (t) => {
    await t.resolves(new CarelessOperator(seed, (step) => t.comment(step)).run());
  });
}
