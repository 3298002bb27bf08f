import t from 'tap';
import type { Log } from '../../../server/log/log.js';
import { sized } from '../../support/sizes.js';
import type { OpenedLog } from '../../server/log/log-fixture.js';
import { groupBytesMax } from '../../../proto/limits.js';
import {
  appendingLog,
  durableEndOn,
  idle,
  runOf,
  writeEach,
} from '../../server/log/appending-fixture.js';
import { Batches, directory, genesis, openLog, readAll } from '../../server/log/log-fixture.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { positionOf } from '../../../server/log/segment.js';
import { basesOn, pathOf, write } from '../../server/repair/repair-fixture.js';
import { runs } from '../../support/seeds.js';

const options = { segmentBytesMax: 4096, preallocateBytes: 2048 };

type Story = 'fill' | 'changeModes';

/** One life of a log: what was asked of it, in memory, up to when the power was cut. */
class Life {
  readonly batches = new Batches(5);
  /** What the log held before each truncation. */
  readonly earlier: Buffer[] = [];
  log: Log | undefined;

  async fill(disk: MemoryDisk): Promise<void> {
    const opened = await openLog(disk, options);
    this.log = opened.log;
    await this.#append(opened, [1, 600, 3, 2000, 512]);
    await this.#append(opened, [1500, 10_000, 100, 412, 412, 900]);
    opened.log.append([this.batches.next(700), this.batches.next(3000)]);
    this.#truncate(opened, 8);
    await this.#append(opened, [40, 2500, 10]);
    this.#truncate(opened, 3);
    this.#truncate(opened, 2);
    await this.#append(opened, [300, 3600, 4000, 20, 4096]);
    this.#truncate(opened, 4);
    await this.#append(opened, [1]);
    this.#truncate(opened, 0);
    await this.#append(opened, [90, 5000]);
    await opened.log.close();
  }

  /** Enters appending mode four times, and leaves it by small writes, a truncation, a full disk and closing. */
  async changeModes(disk: MemoryDisk): Promise<void> {
    const clock = new VirtualClock();
    const opened = await openLog(disk, { ...options, largeWriteBytes: 400 }, genesis, clock);
    const { log, told } = opened;
    this.log = log;
    const enter = async (): Promise<void> => {
      // The last batch fills a segment, and ends at a block boundary.
      await writeEach(opened, this.batches, [...runOf(300), 10_000, 8028]);
      if ((await durableEndOn(disk)) === undefined) throw new Error('the log does not append');
    };
    await enter();
    await this.#append(opened, [1, 600, 3, 2000, 512]);
    await writeEach(opened, this.batches, [...runOf(20), 20]);
    await enter();
    log.append([this.batches.next(700), this.batches.next(3000)]);
    this.#truncate(opened, this.batches.all.length - 4);
    await enter();
    await writeEach(opened, this.batches, [300]);
    disk.roomBytes = disk.usedBytes + 16_384;
    log.append([this.batches.next(30_000)]);
    await idle();
    disk.roomBytes = Infinity;
    await clock.run(told.durableUpTo(this.batches.endOffset));
    await enter();
    await log.close();
  }

  async #append({ log, told }: OpenedLog, sizes: readonly number[]): Promise<void> {
    const half = sizes.length >> 1;
    log.append(sizes.slice(0, half).map((size) => this.batches.next(size)));
    log.append(sizes.slice(half).map((size) => this.batches.next(size)));
    await told.durableUpTo(this.batches.endOffset);
  }

  /** Keeps `count` batches. */
  #truncate({ log, told }: OpenedLog, count: number): void {
    const offset = this.batches.all[count]?.header.offset ?? 0;
    this.earlier.push(this.batches.bytes);
    this.batches.truncate(offset);
    log.truncate(offset, log.generation + 1);
    told.durable = { offset: log.durableOffset, generation: log.generation };
  }
}

function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  return bytes.subarray(0, prefix.length).equals(prefix);
}

/** Opens what is left, and says what it holds, or what is wrong with that. */
async function recovered(life: Life, disk: MemoryDisk): Promise<Buffer> {
  const durable = life.log?.durableOffset ?? 0;
  const now = life.batches.bytes;
  const { log } = await openLog(disk, options);
  const bytes = await readAll(log);
  await log.close();
  if (![now, ...life.earlier].some((whole) => startsWith(whole, bytes))) {
    throw new Error('the log holds what was never written');
  }
  if (bytes.length < durable || !startsWith(bytes, now.subarray(0, durable))) {
    throw new Error(`${durable} was durable, ${bytes.length} is left`);
  }
  return bytes;
}

/** Goes on behind what was recovered; later the log holds both. */
async function goOn(disk: MemoryDisk, bytes: Buffer): Promise<void> {
  const batches = Batches.of(bytes);
  const { log, told } = await openLog(disk, options);
  log.append(batches.many(6, 1500));
  await told.durableUpTo(batches.endOffset);
  await log.close();
  const again = await openLog(disk, options);
  if (!(await readAll(again.log)).equals(batches.bytes)) throw new Error('it does not go on');
  await again.log.close();
}

async function lifeUntil(
  story: Story,
  operation: number,
): Promise<{ life: Life; disk: MemoryDisk }> {
  const disk = new MemoryDisk();
  const life = new Life();
  disk.cutPowerAt(operation);
  await Promise.race([life[story](disk), disk.powerCut]);
  disk.roomBytes = Infinity;
  return { life, disk };
}

/** Operations of a whole life. */
async function countOperations(story: Story): Promise<number> {
  const { disk } = await lifeUntil(story, Infinity);
  return disk.operations;
}

/** The quick size cuts the power at every third operation. */
const stride = sized(3, 1);

for (const story of ['fill', 'changeModes'] as const) {
  t.test(`${story}: a power cut at any operation loses nothing durable`, async (t) => {
    const operations = await countOperations(story);
    t.ok(operations > 150, `${operations} operations`);
    const crashes = runs(1, 3);
    for (let operation = 1; operation <= operations; operation += stride) {
      const { life, disk } = await lifeUntil(story, operation);
      for (let seed = 1; seed <= crashes; seed += 1) {
        const survivor = disk.crash(1000 * operation + seed);
        try {
          await goOn(survivor, await recovered(life, survivor));
        } catch (error) {
          t.fail(`operation ${operation}, seed ${seed}: ${String(error)}`);
        }
      }
    }
  });

  t.test(`${story}: a power cut during recovery loses nothing durable`, async (t) => {
    const operations = await countOperations(story);
    const step = runs(101, 7);
    for (let operation = 1; operation <= operations; operation += step) {
      const { life, disk } = await lifeUntil(story, operation);
      for (const first of [() => disk.crash(operation), () => disk.kill()]) {
        for (let nth = 1; ; nth += 1) {
          const recovering = first();
          recovering.cutPowerAt(nth);
          const opened = await Promise.race([openLog(recovering, options), recovering.powerCut]);
          if (opened !== undefined) break;
          const survivor = recovering.crash(nth);
          try {
            await goOn(survivor, await recovered(life, survivor));
          } catch (error) {
            t.fail(`operation ${operation}, then ${nth}: ${String(error)}`);
          }
        }
      }
    }
  });

  t.test(
    `${story}: after any power cut, a flipped bit in the last durable batch is found`,
    async (t) => {
      const operations = await countOperations(story);
      for (let operation = 1; operation <= operations; operation += stride) {
        const { life, disk } = await lifeUntil(story, operation);
        const durable = life.log?.durableOffset ?? 0;
        if (durable === 0) continue;
        const survivor = disk.crash(operation);
        const base = (await basesOn(survivor)).findLast((each) => each < durable) ?? 0;
        survivor.flipBit(pathOf(base), positionOf(base, durable - 1 - (operation % 100)));
        await t.rejects(
          openLog(survivor, options),
          { code: 'DATA_CORRUPT' },
          `operation ${operation}`,
        );
      }
    },
  );
}

t.test(
  'what a killed process left survives a later power cut once the log has opened',
  async (t) => {
    const disk = new MemoryDisk();
    const batches = new Batches();
    const { log, told } = await openLog(disk, options);
    log.append(batches.many(2, 500));
    await told.durableUpTo(batches.endOffset);
    disk.stallWrites();
    log.append([batches.next(600)]);
    await new Promise(setImmediate);
    t.ok(log.durableOffset < batches.endOffset);

    const next = disk.kill();
    const found = await openLog(next, options);
    t.equal(found.log.durableOffset, batches.endOffset, 'it was written, and not synced');
    for (let seed = 1; seed <= 20; seed += 1) {
      const left = await openLog(next.crash(seed), options);
      t.ok((await readAll(left.log)).equals(batches.bytes), `seed ${seed}`);
    }
  },
);

t.test('an outdated durable end loses no batch, and excuses no distant damage', async (t) => {
  const segmentBytesMax = 2 * groupBytesMax;
  const opened = await appendingLog([], segmentBytesMax);
  const { disk, batches } = opened;
  const path = `${directory}/durable-end`;
  const outdated = disk.contentOf(path);
  await writeEach(opened, batches, [...runOf(groupBytesMax >> 3), 700]);
  await write(disk, path, outdated, 0);
  const [intact, damaged] = [disk.crash(), disk.crash()];
  const format = { segmentBytesMax };
  t.equal((await openLog(intact, format)).log.endOffset, batches.endOffset);
  damaged.flipBit(pathOf(0), positionOf(0, batches.endOffset - 1));
  await t.rejects(openLog(damaged, format), { code: 'DATA_CORRUPT' });
});
