import t from 'tap';
import type { Batch } from '../../../proto/batch.js';
import { batchEnd } from '../../../proto/batch.js';
import { loadBatchesTarget, Outbox } from '../../../server/replica/write/outbox.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { Batches, bytesOf, openLog } from '../log/log-fixture.js';

t.test('the loads for a follower follow the size of the batches', async (t) => {
  const [batches, clock] = [new Batches(), new VirtualClock()];
  const { log, told } = await openLog(new MemoryDisk(), { segmentBytesMax: 2 ** 23 });
  t.teardown(() => log.close());
  log.append(Array.from({ length: 4096 + 2 * loadBatchesTarget }, () => batches.next(92)));
  log.append(Array.from({ length: 9 }, () => batches.next(2 ** 18 - 164)));
  await told.durableUpTo(batches.endOffset);
  const outbox = new Outbox(log, { ids: [] }, { send: () => {} }, clock, (error) => t.error(error));
  const loads: (readonly Batch[])[] = [];
  for (let offset = 0; offset < batches.endOffset;) {
    const loaded = await clock.run(outbox.load('n2', offset, 2 ** 20));
    const last = loaded.batches.at(-1);
    if (last === undefined) break;
    loads.push(loaded.batches);
    offset = batchEnd(last.header);
  }
  t.same(
    loads.map(({ length }) => length),
    [4096, loadBatchesTarget, loadBatchesTarget, 1, 4, 4],
  );
  t.ok(bytesOf(loads.flat()).equals(batches.bytes));
});
