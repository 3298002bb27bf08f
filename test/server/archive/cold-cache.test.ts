/** The reuse of downloaded ranges' memory. */
import assert from 'node:assert/strict';
import t from 'tap';
import type { ColdExtent } from '../../../server/archive/cold-cache.js';
import { aheadRangeBytes, coldBytesMax, ColdCache } from '../../../server/archive/cold-cache.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

t.test('a scan reuses its buffers, except one that is still being read', async (t) => {
  const cache = new ColdCache(new VirtualClock());
  const buffers = new Set<Buffer>();
  const download = async (index: number) => {
    const from = index * aheadRangeBytes;
    const extent = { source: cache, from, to: from + aheadRangeBytes - index } as unknown;
    const range = cache.start(extent as ColdExtent, async (into = Buffer.alloc(0)) => {
      buffers.add(into);
      return into.fill(index);
    });
    assert.ok(range);
    cache.acquire(range);
    await range.bytes;
    return range;
  };
  const held = await download(0);
  for (let index = 1; index < 30; index += 1) cache.release(await download(index));
  t.equal(cache.find(cache, 0), undefined);
  t.equal((await held.bytes)[0], 0);
  t.equal(buffers.size, coldBytesMax / aheadRangeBytes + 1);
});
