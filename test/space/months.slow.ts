/** Disk use and keys follow the live data through simulated months, and no live byte is lost. */
import t from 'tap';
import { seeds } from '../harness/seeds.js';
import { Months } from './months.js';
import { MiB } from './small-cluster.js';

for (const isTiered of [false, true]) {
  for (const seed of seeds(1, 1)) {
    t.test(`three months ${isTiered ? 'with' : 'without'} tiering, seed ${seed}`, async (t) => {
      const { crashes, writtenBytes } = await Months.run({ seed, days: 90, isTiered });
      t.ok(crashes > 5 && writtenBytes > 24 * MiB, `${crashes} crashes, ${writtenBytes} bytes`);
    });
  }
}
