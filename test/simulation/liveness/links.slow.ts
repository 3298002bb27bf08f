/** A transfer over a slow link is not abandoned while it makes progress. */
import t from 'tap';
import { testScenarios } from './scenario-tests.js';
import { scenarios } from './scenarios.js';

testScenarios((name) => name.startsWith('link/'));

t.test('a slow client soon stops uploading to four followers', async (t) => {
  const report = await scenarios.get('link/medium-entries-write')?.({ seed: 20270104, size: 5 });
  t.strictSame(report?.violations, []);
});
