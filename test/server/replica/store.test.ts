/** What a store remembers for the next start. */
import t from 'tap';
import { batchEnd, buildBatch, noKey, sumsOf } from '../../../proto/batch.js';
import { segmentName, segmentsIn } from '../../../server/log/segment.js';
import { Store } from '../../../server/replica/store.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { Batches, clusterId, readAll } from '../log/log-fixture.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { directory } from '../../../testing/simulated-cluster.js';

const options = {
  clusterId,
  segmentBytesMax: 64 * 1024,
  recentBytesMax: 2 ** 20,
  checkpointBytesMax: 2 ** 20,
};

const clock = new VirtualClock();

async function openStore(disk: MemoryDisk, onFailed = () => {}): Promise<Store> {
  const donor = { batchesFrom: async () => undefined };
  const ignore = () => undefined;
  const parts = { disk, clock, donor, onRepaired: ignore };
  const store = await Store.open(parts, directory, options);
  await store.start({ onDurable: ignore, onFailed, onStalled: ignore });
  return store;
}

async function durable(store: Store): Promise<void> {
  while (store.log.durableOffset < store.log.endOffset) await new Promise(setImmediate);
}

/** A store with three batches, of which the disk has all and the first two are committed. */
async function withCommitted() {
  const disk = new MemoryDisk();
  const store = await openStore(disk);
  const batches = new Batches();
  const [, second] = batches.many(3, 100);
  if (second === undefined) throw new Error('there are three');
  store.adopt(batches.all);
  await durable(store);
  const committedEnd = batchEnd(second.header);
  store.commit(committedEnd);
  return { disk, store, batches, committedEnd };
}

t.test('a checkpoint has what is committed, and nothing after that', async (t) => {
  const { disk, store, batches, committedEnd } = await withCommitted();
  await clock.run(store.saveCheckpoint());
  const next = await openStore(disk.crash());
  t.equal(next.committed.endOffset, committedEnd);
  t.equal(next.tip.endOffset, batches.endOffset);
  next.truncate(committedEnd, 1);
  t.equal(next.tip.endOffset, committedEnd, 'the rest can still be taken back');
});

t.test('a checkpoint waits until this disk has the log before it', async (t) => {
  const { disk, store, batches } = await withCommitted();
  store.adopt([batches.next(100)]);
  store.commit(batches.endOffset);
  t.ok(store.log.durableOffset < batches.endOffset, 'other nodes were faster');
  await clock.run(store.saveCheckpoint());
  const early = await disk.list(directory);
  t.notOk(early.some((name) => name.startsWith('checkpoint')));
  await durable(store);
  await clock.run(store.saveCheckpoint());
  t.equal((await openStore(disk.crash())).committed.endOffset, batches.endOffset);
});

t.test(
  'what a failed sync left in the page cache is written again at the next start',
  async (t) => {
    for (const isReplacement of [false, true]) {
      const disk = new MemoryDisk();
      let hasFailed = false;
      const store = await openStore(disk, () => void (hasFailed = true));
      const batches = new Batches();
      store.adopt([batches.next(5000)]);
      await durable(store);
      const syncedEnd = batches.endOffset;
      store.commit(syncedEnd);
      await clock.run(store.saveCheckpoint());
      if (isReplacement) {
        // The offsets of the failed write were durable once, with other batches.
        store.adopt([batches.next(20_000)]);
        await durable(store);
        store.truncate(syncedEnd, 1);
        batches.truncate(syncedEnd);
        store.adopt([batches.next(1)]);
        await durable(store);
      }
      const segment = `${segmentsIn(directory)}/${segmentName(0)}`;
      disk.faultNextWrite(segment, { type: 'failSync', code: 'EIO' });
      store.adopt([batches.next(6000), batches.next(6000)]);
      // The other nodes commit the batches, and closing the store tries to save a checkpoint.
      store.commit(batches.endOffset);
      await clock.run(store.close());
      t.ok(hasFailed, 'the sync has failed');

      const restarted = disk.kill();
      const next = await openStore(restarted);
      t.equal(next.commitOffset, syncedEnd, 'the checkpoint precedes the failed write');
      t.equal(next.durableOffset, batches.endOffset, 'the start reports the batches as durable');
      const { log } = await openStore(restarted.crash());
      t.ok((await readAll(log)).equals(batches.bytes), 'they survive a power cut');
    }
  },
);

t.test('a truncation takes back what the log has said of producers', async (t) => {
  const { store, batches, committedEnd } = await withCommitted();
  const { endOffset: offset, chain } = batches;
  const producer = '1'.repeat(16);
  const body = Buffer.alloc(0);
  const fields = { kind: 'open', offset, term: 1, timeMs: 2000, entryCount: 0 } as const;
  const identity = { producer, epoch: offset, sequence: 7, key: noKey };
  store.adopt([buildBatch({ ...fields, ...identity, ...sumsOf(body) }, body, chain)]);
  t.ok(store.tip.producers.find(producer));
  store.truncate(committedEnd, 1);
  t.notOk(store.tip.producers.find(producer));
});
