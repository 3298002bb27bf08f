/** `npm run nemesis -- --careless` makes every mistake. This makes the revert and one that the seed selects. */
import t from 'tap';
import { firstSeed } from '../harness/seeds.js';
import { temporaryDirectory } from '../harness/temporary.js';
import { mistakes, runCareless } from './run-careless.js';

t.test(`no mistake of the operator loses an entry, seed ${firstSeed}`, async (t) => {
  const others = mistakes.filter((mistake) => mistake !== 'revert');
  const result = await runCareless({
    directory: await temporaryDirectory(t),
    seed: firstSeed,
    mistakes: ['revert', ...others.filter((_, index) => index === firstSeed % others.length)],
    signal: new AbortController().signal,
    onProgress: (line) => t.comment(line),
  });
  t.same(result.problems, []);
  t.ok(result.evictedLogs.includes('replicated'), 'entries were read from the archive');
});
