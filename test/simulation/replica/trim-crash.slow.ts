/** A power cut at any disk operation while a log is trimmed, or replaced by a base. */
import t from 'tap';
import { buildBatch } from '../../../proto/batch.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import type { FetchedBase } from '../../../server/replica/store.js';
import { Store } from '../../../server/replica/store.js';
import { Trimmer } from '../../../server/replica/space/trimmer.js';
import { encodeBase, stateAt } from '../../../server/log/base.js';
import { trimBody } from '../../../server/log/trim.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { sized } from '../../support/sizes.js';
import { Batches, clusterId } from '../../server/log/log-fixture.js';

const ignore = () => undefined;
const segmentBytesMax = 65_536;

async function opened(disk: MemoryDisk): Promise<Store> {
  const store = await Store.open(
    { disk, clock: systemClock, donor: { batchesFrom: async () => undefined }, onRepaired: ignore },
    directory,
    { clusterId, segmentBytesMax, recentBytesMax: 2 ** 20, checkpointBytesMax: 2 ** 20 },
  );
  await store.start({ onDurable: ignore, onFailed: ignore, onStalled: ignore });
  return store;
}

async function durable({ log }: Store): Promise<void> {
  while (log.durableOffset < log.endOffset) await new Promise(setImmediate);
}

/** A log of four segments in which a trim is committed, and the trim's offset. */
async function withTrim(): Promise<{ disk: MemoryDisk; offset: number; base: FetchedBase }> {
  const disk = new MemoryDisk();
  const store = await opened(disk);
  store.adopt(new Batches().many(12, 40_000));
  await durable(store);
  const offset = store.log.segments.at(-1) ?? 0;
  const state = await stateAt(disk, directory, store.files.format, store.genesis, offset);
  const encoded = await encodeBase(state);
  const body = trimBody(encoded);
  const { endOffset, endChain, lastTerm: term, lastTimeMs: timeMs } = store.tip;
  const proposal = { ...ownProposal('trim', body), offset: endOffset, term, timeMs };
  store.adopt([buildBatch(proposal, body, endChain)]);
  await durable(store);
  store.commit(store.endOffset);
  await store.close();
  return { disk, offset, base: { ...encoded, state } };
}

/** Trims what is committed to be trimmed. */
async function trim(store: Store): Promise<void> {
  store.commit(store.endOffset);
  await new Promise<void>((resolve, reject) => {
    const trimmer = new Trimmer({
      clock: systemClock,
      store,
      lineage: 1,
      bases: { forTrim: () => undefined },
      grace: { delays: () => false },
      orderer: { problem: undefined, trim: async () => undefined },
      logger: quiet,
      onTrimmed: () => resolve(),
      onFailed: reject,
    });
    trimmer.advance();
    if (store.committed.trim?.offset === store.log.firstOffset) resolve();
  });
}

/** The number of disks that are checked after each power cut. */
const survivors = sized(2, 8);

t.test('a power cut while the log is trimmed costs nothing that is kept', async (t) => {
  const { disk, offset } = await withTrim();
  const whole = (await opened(disk.crash())).tip.toBase();
  const points = await atEveryCrash(
    async () => disk.crash(),
    async (copy) => trim(await opened(copy)),
    async (survivor) => {
      const store = await opened(survivor);
      const { firstOffset } = store.log;
      if (firstOffset !== 0 && firstOffset !== offset) t.fail(`the log begins at ${firstOffset}`);
      for (let at = firstOffset; at < store.endOffset;) {
        at = (await store.log.read(at, 1, store.endOffset)).next;
      }
      await trim(store);
      const { log, tip } = store;
      if (log.firstOffset !== offset) t.fail(`trimmed to ${log.firstOffset}`);
      if (JSON.stringify(tip.toBase()) !== JSON.stringify(whole)) t.fail('the state has changed');
      await store.close();
    },
    survivors,
  );
  t.ok(points > 10, `${points} crashes`);
});

t.test('a power cut while a base replaces the log leaves the one or the other', async (t) => {
  const { base } = await withTrim();
  const old = new MemoryDisk();
  const store = await opened(old);
  const others = new Batches(7).many(4, 40_000);
  store.adopt(others);
  await durable(store);
  await store.close();
  const points = await atEveryCrash(
    async () => old.crash(),
    async (copy) => void (await (await opened(copy)).install(base, 1)),
    async (survivor) => {
      const { log, endOffset, tip } = await opened(survivor);
      const isOld = log.firstOffset === 0 && tip.endChain === others.at(-1)?.header.chain;
      const isNew = log.firstOffset === base.offset && tip.endChain === base.state.endChain;
      if (!isOld && !isNew) t.fail(`the log has ${log.firstOffset} to ${endOffset}`);
    },
    survivors,
  );
  t.ok(points > 10, `${points} crashes`);
});
