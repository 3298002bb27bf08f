/** `npm run sim -- --flips 1` does the same with every byte. */
import t from 'tap';
import { firstSeed } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { flipBytes } from './flips.js';

/** A prime, so that all kinds of bytes are met. */
const step = sized(997, 331);

for (const appending of [false, true]) {
  t.test(
    `a flipped bit is repaired, harmless or reported in ${appending ? 'appending' : 'filling'} mode`,
    async (t) => {
      const { wrong, ...counts } = await flipBytes({
        seed: firstSeed,
        step,
        first: firstSeed % step,
        appending,
      });
      t.comment(JSON.stringify(counts));
      t.same(wrong, []);
      t.ok(counts.flips > 0);
      t.ok(counts.repaired > 0, 'some were repaired from other nodes');
    },
  );
}
