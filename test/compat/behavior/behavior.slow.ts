/** The same programs on the last release and on the working tree. They may differ only in a corrected result. */
import t from 'tap';
import { buildLastRelease, current, lastVersion } from '../releases.js';
import { behaviorCases } from './cases.js';
import { outcomeOn } from './stage.js';

const last = await buildLastRelease(t);

// The cases mostly wait.
t.jobs = 2;
for (const each of behaviorCases) {
  t.test(each.name, { skip: each.skip ?? false }, async (t) => {
    const outcome = await outcomeOn(current, each);
    t.strictSame(outcome, each.expected);
    if (each.wrongUntil !== lastVersion)
      t.strictSame(outcome, await outcomeOn(last, each), `as on ${lastVersion}`);
  });
}
