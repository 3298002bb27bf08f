/** The same programs on the last release and on the working tree. They may differ only in a corrected result. */
import t from 'tap';
import { buildLastRelease, current, lastVersion } from '../releases.js';
import { atQuickSize } from '../../support/sizes.js';
import { behaviorCases } from './cases.js';
import { outcomeOn } from './stage.js';

// No commit changes what the last release does, so the quick size compares only with `expected`.
const last = atQuickSize === false ? await buildLastRelease(t) : undefined;

/** The quick size isolates a follower instead. */
const variant = 'a follower is killed';

// The cases mostly wait.
t.jobs = 2;
for (const each of behaviorCases) {
  t.test(each.name, { skip: each.skip || (each.name === variant && atQuickSize) }, async (t) => {
    const outcome = await outcomeOn(current, each);
    t.strictSame(outcome, each.expected);
    if (last !== undefined && each.wrongUntil !== lastVersion)
      t.strictSame(outcome, await outcomeOn(last, each), `as on ${lastVersion}`);
  });
}
