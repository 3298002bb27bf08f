/** Disk use and keys follow the live data through simulated months, and no live byte is lost. */
import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { Months } from './months.js';
import { MiB } from './small-cluster.js';

const days = sized(24, 90);

for (const isTiered of [false, true]) {
  for (const seed of seeds(1, 1)) {
    t.test(`${days} days ${isTiered ? 'with' : 'without'} tiering, seed ${seed}`, async (t) => {
      const { crashes, writtenBytes } = await Months.run({ seed, days, isTiered });
      t.ok(
        crashes > days / 18 && writtenBytes > (days / 90) * 24 * MiB,
        `${crashes} crashes, ${writtenBytes} bytes`,
      );
    });
  }
}
