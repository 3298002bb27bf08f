/** A few simulated clusters, always the same ones. */
import t from 'tap';
import { explain } from './failure.js';
import { drawPlan } from './plan.js';
import { runPlan } from './run-plan.js';
import { sized } from '../../support/sizes.js';

/** Chosen for their short time and their different faults; the members change in the first of each mode. determinism.slow.ts also runs 635. */
const tried = [
  { mode: 'survive', seeds: sized([22], [635, 22]) },
  { mode: 'halt', seeds: sized([235], [235, 14]) },
] as const;

for (const { mode, seeds } of tried) {
  for (const seed of seeds) {
    t.test(`every promise is kept under the faults of seed ${seed} (${mode})`, async (t) => {
      const plan = drawPlan(seed, mode);
      const result = await runPlan(plan);
      t.same(result.violations, []);
      if (!t.passing()) for (const line of await explain({ plan, result })) t.comment(line);
    });
  }
}
