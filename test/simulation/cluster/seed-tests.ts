/** A test that simulates one cluster for each seed, and explains the first failure. */
import t from 'tap';
import { Campaign, describeTotals } from './campaign.js';
import { explain } from './failure.js';
import type { Mode } from './plan.js';

export function testSeeds(mode: Mode, tried: readonly number[]): void {
  t.test(`every promise is kept under faults (${mode})`, async (t) => {
    const campaign = new Campaign();
    for (const seed of tried) {
      const failure = await campaign.run(seed, mode);
      t.same(failure?.result.violations ?? [], [], `npm run sim -- --mode ${mode} --seed ${seed}`);
      if (failure === undefined) continue;
      for (const line of await explain(failure)) t.comment(line);
      break;
    }
    t.comment(describeTotals(campaign.totals));
    t.comment(JSON.stringify(campaign.faults));
    t.ok(campaign.totals.appends > 0, 'something was appended');
  });
}
