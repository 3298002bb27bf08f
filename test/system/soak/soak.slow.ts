import t from 'tap';
import { seededRandom } from '../../../testing/seeded-random.js';
import { firstSeed } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { runSoak } from './run-soak.js';

t.test('a cluster whose nodes are all replaced keeps every entry, and to its disk', async (t) => {
  const result = await runSoak({
    directory: await temporaryDirectory(t),
    // The quick size ends after one round of faults.
    seconds: sized(1, 30),
    acknowledgedMin: 1001,
    retainBytes: 64 * 2 ** 20,
    writtenPerSecond: sized(250, 1000),
    isCalm: false,
    random: seededRandom(firstSeed),
    signal: new AbortController().signal,
    onProgress: (line) => t.comment(line),
  });
  t.same(result.problems, []);
  t.ok(result.replaced >= 1);
  t.ok(result.acknowledged > 1000);
});
