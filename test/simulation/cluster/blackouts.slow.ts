/** `npm run sim -- --blackouts 10000` does the same for longer. */
import t from 'tap';
import { firstSeed, runs } from '../../support/seeds.js';
import { runBlackouts } from './blackouts.js';

/** About a fifth hit a node in appending mode, so a smaller sample may have none. */
const count = runs(150, 1000);

t.test('all nodes lose power at once, and nothing that was acknowledged is lost', async (t) => {
  const { acknowledged, whileAppending, lost } = await runBlackouts(firstSeed, count);
  t.comment(`${count} blackouts, ${acknowledged} acknowledged`);
  t.ok(acknowledged > count, 'there was something to lose');
  t.ok(
    whileAppending > count / 10 && whileAppending < 2 * count,
    `${whileAppending} while appending`,
  );
  t.same(lost, []);
});
