/** A start writes again only what follows its checkpoint. Everything that it finds must still survive a power cut. */
import t from 'tap';
import type { Place } from '../../../server/log/scan.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { durableEndOn, idle, runOf, writeEach } from '../../server/log/appending-fixture.js';
import { Batches, genesis, openLog, readAll } from '../../server/log/log-fixture.js';
import { seeds } from '../../support/seeds.js';

const failedSync = { type: 'failSync', code: 'EIO' } as const;

/** Ends a process within a write. Returns what the next one finds, and a checkpoint that it may have. */
async function interruptedLog(seed: number, below: (limit: number) => number) {
  const disk = new MemoryDisk({ seed });
  const batches = new Batches(seed);
  const isAppending = below(3) === 0;
  const options = { largeWriteBytes: isAppending ? 1 : Infinity };
  const opened = await openLog(disk, options, genesis, new VirtualClock());
  if (isAppending) await writeEach(opened, batches, runOf(600));
  const places: Place[] = [batches.place];
  for (let count = below(24); count > 0; count -= 1) {
    await writeEach(opened, batches, [1 + below(6000)]);
    places.push(batches.place);
  }
  await idle();
  const durableOffset = batches.endOffset;
  if (below(2) === 0) disk.faultWrite(1 + below(2), failedSync);
  else disk.cutPowerAt(1 + below(3));
  opened.log.append(batches.many(below(6), 6000));
  await idle();
  const checkpoint = places.at(below(2) === 0 ? -1 : below(places.length)) ?? genesis;
  return { disk: disk.kill(), batches, checkpoint, durableOffset };
}

t.test('what a start finds after a kill or a failed sync survives a power cut', async (t) => {
  const unsynced = { filling: 0, appending: 0 };
  for (const seed of seeds(150, 5000)) {
    const random = seededRandom(seed);
    const below = (limit: number): number => Math.floor(random.fraction() * limit);
    const { batches, checkpoint, durableOffset, ...left } = await interruptedLog(seed, below);
    let { disk } = left;
    const mode = (await durableEndOn(disk)) === undefined ? 'filling' : 'appending';
    const open = (on: MemoryDisk) => openLog(on, {}, checkpoint, new VirtualClock());
    // Some starts are interrupted too.
    for (let count = below(3); count > 0; count -= 1) {
      if (below(2) === 0) disk.faultWrite(1 + below(2), failedSync);
      else disk.cutPowerAt(1 + below(30));
      await Promise.race([open(disk).catch(() => undefined), disk.powerCut]);
      disk = disk.kill();
    }
    const found = (await open(disk)).log.durableOffset;
    if (found < durableOffset)
      t.fail(`seed ${seed}: found ${found}, but ${durableOffset} was durable`);
    if (found > durableOffset) unsynced[mode] += 1;
    try {
      const bytes = await readAll((await open(disk.crash(seed))).log);
      if (!bytes.equals(batches.bytes.subarray(0, found)))
        throw new Error(`${bytes.length} bytes are left`);
    } catch (error) {
      t.fail(`seed ${seed}: ${found} was reported as durable: ${String(error)}`);
    }
  }
  t.ok(unsynced.filling > 0 && unsynced.appending > 0, JSON.stringify(unsynced));
});

t.test('a start writes nothing before the block of its checkpoint', async (t) => {
  const disk = new MemoryDisk();
  const batches = new Batches();
  const options = { segmentBytesMax: 2 ** 23 };
  const opened = await openLog(disk, options);
  await writeEach(
    opened,
    batches,
    Array.from({ length: 7 }, () => 2 ** 19),
  );
  await opened.log.close();
  const writesOf = async (checkpoint: Place): Promise<number> => {
    const next = disk.kill();
    await (await openLog(next, options, checkpoint)).log.close();
    return next.writes;
  };
  t.equal(
    (await writesOf(genesis)) - (await writesOf(batches.place)),
    3,
    'one write for each mebibyte',
  );
});
