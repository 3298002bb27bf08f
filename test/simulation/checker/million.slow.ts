import t from 'tap';
import { seededRandom } from '../../../testing/seeded-random.js';
import { sized } from '../../support/sizes.js';
import { checkHistory } from './checker.js';
import { randomHistory } from './random-history.js';

t.test('a long history is checked', async (t) => {
  const size = { operations: sized(100_000, 1_000_000), sessions: 40, delayMsMax: 50 };
  const history = randomHistory(seededRandom(1), size);
  t.comment(`${history.operations.length} operations, ${history.final.length} batches`);
  t.same(checkHistory(history), []);
});
