/**
 * Clusters under all faults at once: whatever happens, nodes and clients are told the truth, and go
 * on when it is over. `npm run sim -- --seed 42` shows one of them with its story.
 */
import t from 'tap';
import { seeds } from '../harness/seeds.js';
import { Campaign, describeTotals } from './campaign.js';
import { explain } from './failure.js';

/** The session request of a killed producer arrives after that of its successor. */
const delayedSessionSeed = 659_592_223;

/** A removed node has corruption in a segment that the members have evicted since. */
const evictedCorruptionSeed = 217_475_886;

/** One takes two to three seconds of a core. */
const plans = [
  { mode: 'survive', tried: [delayedSessionSeed, ...seeds(30, 30)] },
  { mode: 'halt', tried: [evictedCorruptionSeed, ...seeds(15, 15)] },
] as const;

for (const { mode, tried } of plans) {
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
