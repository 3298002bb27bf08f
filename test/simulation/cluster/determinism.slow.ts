/** One short simulation. `npm run test:slow` runs many more. */
import t from 'tap';
import { runSeed } from './run-plan.js';

t.test('the same seed gives the same run', async (t) => {
  const [one, other] = [await runSeed(635), await runSeed(635)];
  t.same(one.violations, []);
  t.equal(one.traceHash, other.traceHash);
  t.same(one.story, other.story);
  t.not((await runSeed(5)).traceHash, one.traceHash);
});
