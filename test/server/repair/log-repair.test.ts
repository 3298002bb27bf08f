import { crc32 } from 'node:zlib';
import t from 'tap';
import type { Test } from 'tap';
import { batchEnd } from '../../../proto/batch.js';
import { blockBytes } from '../../../server/disk/disk.js';
import type { LogRepair, RepairSource } from '../../../server/repair/log-repair.js';
import type { Donor } from '../../../server/repair/proof.js';
import { fileHeaderBytes, indexName, positionOf } from '../../../server/log/segment.js';
import type { OpenedLog } from '../log/log-fixture.js';
import { Batches, directory, openLog, readAll } from '../log/log-fixture.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import type { ClosedLog } from './repair-fixture.js';
import {
  baseOf,
  basesOn,
  copyOf,
  differences,
  options,
  pathOf,
  repairFrom,
  closedLog,
  TestDonor,
  write,
} from './repair-fixture.js';

/** All of it is committed, but for the last `uncommitted` batches. */
function sourceOf({ batches }: ClosedLog, donor: Donor, uncommitted = 0): RepairSource {
  const committed = batches.all.at(-1 - uncommitted)?.header;
  const { offset, chain } =
    committed === undefined
      ? batches.place
      : { offset: batchEnd(committed), chain: committed.chain };
  return { donor, committedEnd: () => ({ offset, chain }), onRepaired: () => undefined };
}

interface RepairedLog extends OpenedLog {
  readonly repair: LogRepair;
}

async function running(log: ClosedLog, disk: MemoryDisk, donor: Donor): Promise<RepairedLog> {
  const opened = await openLog(disk, options);
  return { ...opened, repair: repairFrom(disk, opened.log, sourceOf(log, donor)) };
}

function flip(log: ClosedLog, disk: MemoryDisk, offset: number): void {
  const base = baseOf(log, offset);
  disk.flipBit(pathOf(base), positionOf(base, offset), offset % 8);
}

async function readsAll(t: Test, log: ClosedLog, opened: OpenedLog, what: string): Promise<void> {
  t.ok((await readAll(opened.log)).equals(log.batches.bytes), what);
}

t.test('a read of a corrupt batch repairs it and returns the right bytes', async (t) => {
  const log = await closedLog(40, 2500);
  for (const { header } of log.batches.all) {
    const disk = log.disk.crash();
    const opened = await running(log, disk, copyOf(log));
    flip(log, disk, header.offset + 5);
    flip(log, disk, batchEnd(header) - 1);
    await readsAll(t, log, opened, `batch at ${header.offset}`);
    t.equal(opened.repair.counters.ranges, 1);
    t.equal(opened.repair.counters.bytes, batchEnd(header) - header.offset);
    t.same(await differences(log, disk), []);
    await opened.log.close();
  }
});

t.test('a read repairs corrupt segment headers and missing files', async (t) => {
  const log = await closedLog(60, 2500);
  for (const base of log.bases) {
    const disk = log.disk.crash();
    const opened = await running(log, disk, copyOf(log));
    disk.flipBit(pathOf(base), 50);
    disk.flipBit(pathOf(base), fileHeaderBytes + 30);
    await readsAll(t, log, opened, `header of ${base}`);
    t.same(await differences(log, disk), []);
    await opened.log.close();
    if (base === log.bases.at(-1)) continue;
    const without = log.disk.crash();
    const other = await running(log, without, copyOf(log));
    await without.remove(pathOf(base));
    await readsAll(t, log, other, `without ${base}`);
    t.same(await differences(log, without), []);
    await other.log.close();
  }
});

t.test('a segment that was missing when the log was opened is restored', async (t) => {
  const log = await closedLog(60, 2500);
  const [, second = 0, third = 0] = log.bases;
  const disk = log.disk.crash();
  await disk.remove(pathOf(second));
  const behind = log.batches.all.findLast(({ header }) => header.offset >= third)?.header;
  if (behind === undefined) return t.fail('the log is short');
  const start = { ...behind, offset: batchEnd(behind) };
  const opened = await openLog(disk, options, start);
  repairFrom(disk, opened.log, sourceOf(log, copyOf(log)));
  t.notOk(opened.log.segments.includes(second));
  await readsAll(t, log, opened, 'all of it');
  t.same(opened.log.segments, log.bases);
  t.same(await differences(log, disk), []);
  await opened.log.close();
});

t.test('unreadable sectors are written again', async (t) => {
  const log = await closedLog(40, 2500);
  const disk = log.disk.crash();
  const opened = await running(log, disk, copyOf(log));
  for (let offset = 0; offset < log.batches.endOffset; offset += 5000) {
    const base = baseOf(log, offset);
    disk.spoilSectors(pathOf(base), positionOf(base, offset), 1);
  }
  await readsAll(t, log, opened, 'all of it');
  await opened.log.close();
  const again = await openLog(disk, options);
  await readsAll(t, log, again, 'and again, without a donor');
  await again.log.close();
});

t.test('a read that fails once is repeated', async (t) => {
  const log = await closedLog(40, 2500);
  const disk = log.disk.crash();
  const opened = await running(log, disk, new TestDonor());
  for (const base of log.bases) disk.failNextRead(pathOf(base));
  await readsAll(t, log, opened, 'all of it');
  t.equal(opened.repair.counters.ranges, 0);
  await opened.log.close();
});

t.test('readers that find the same corruption share one repair', async (t) => {
  const log = await closedLog(40, 2500);
  const disk = log.disk.crash();
  const donor = copyOf(log);
  const opened = await running(log, disk, donor);
  flip(log, disk, 10);
  flip(log, disk, 9000);
  const readers = Array.from({ length: 20 }, () => readAll(opened.log));
  for (const bytes of await Promise.all(readers)) t.ok(bytes.equals(log.batches.bytes));
  t.equal(opened.repair.counters.ranges, 2);
  t.equal(donor.requests, 2);
  await opened.log.close();
});

t.test('a batch that no donor has fails its read, and the rest can be read', async (t) => {
  const log = await closedLog(40, 2500);
  const at = log.batches.all[20]?.header.offset ?? 0;
  const donors = [
    { donor: new TestDonor([], 'lost'), error: { code: 'DATA_CORRUPT', retry: 'safe' } },
    // The other copy may prove it yet.
    { donor: new TestDonor([], 'silent'), error: { code: 'UNAVAILABLE', retry: 'safe' } },
  ];
  for (const { donor, error } of donors) {
    const disk = log.disk.crash();
    const opened = await running(log, disk, donor);
    flip(log, disk, at + 5);
    const reading = opened.log.read(at, 4096, log.batches.endOffset);
    await t.rejects(reading, { ...error, message: `offset ${at}: ` });
    await t.rejects(opened.log.batchesFrom(at, 4096), error);
    t.ok((await readAll(opened.log, 0, at)).equals(log.batches.bytes.subarray(0, at)));
    t.same(opened.repair.counters, { ranges: 0, bytes: 0 });
    await opened.log.close();
  }
});

t.test('a log tells batches that it may have lost from those it never had', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const bad = all[20]?.header;
  if (bad === undefined) return t.fail('the log is short');
  for (const corruptAt of [bad.offset + 5, batchEnd(bad) - 1]) {
    const disk = log.disk.crash();
    const opened = await running(log, disk, copyOf(log));
    flip(log, disk, corruptAt);
    const { writes } = disk;
    for (const { header } of all) t.ok(await opened.log.mayHold(header.offset));
    for (const { header } of all.slice(0, 10)) {
      t.notOk(await opened.log.mayHold(header.offset + 1), 'no batch begins within another');
    }
    t.notOk(await opened.log.mayHold(log.batches.endOffset));
    t.equal(disk.writes, writes, 'and nothing is repaired');
    await opened.log.close();
  }
});

t.test('nothing after the committed end is repaired', async (t) => {
  const log = await closedLog(40, 1000);
  const disk = log.disk.crash();
  const opened = await openLog(disk, options);
  const source = sourceOf(log, copyOf(log), 3);
  const repair = repairFrom(disk, opened.log, source);
  const { offset } = source.committedEnd();
  const before = log.batches.all.at(-4)?.header.offset ?? 0;
  flip(log, disk, offset + 10);
  flip(log, disk, before + 10);
  const page = await opened.log.read(before, 2 ** 20, log.batches.endOffset);
  t.equal(page.next, offset, 'the page ends with what is committed');
  await t.rejects(opened.log.read(offset, 4096, log.batches.endOffset), { code: 'DATA_CORRUPT' });
  t.equal(repair.counters.ranges, 1);
  await opened.log.close();
});

t.test('a log without a donor reports corruption', async (t) => {
  const log = await closedLog(40, 2500);
  const disk = log.disk.crash();
  const { log: opened } = await openLog(disk, options);
  flip(log, disk, 100);
  await t.rejects(opened.read(0, 4096, log.batches.endOffset), { code: 'DATA_CORRUPT' });
  await opened.close();
});

t.test('a wrong index is replaced', async (t) => {
  const log = await closedLog(60, 2500, { segmentBytesMax: 160 * 1024 });
  const disk = log.disk.crash();
  const large = { ...options, segmentBytesMax: 160 * 1024 };
  const batches = Batches.of(log.batches.bytes);
  const first = await openLog(disk, large);
  first.log.append(batches.many(100, 2500));
  await first.told.durableUpTo(batches.endOffset);
  await first.log.close();
  const intact: ClosedLog = { disk, batches, bases: await basesOn(disk) };
  t.ok(intact.bases.length > 1);
  const path = `${directory}/log/${indexName(0)}`;
  const index = disk.contentOf(path);
  const wrong = Buffer.from(index);
  wrong.writeBigUInt64LE(wrong.readBigUInt64LE(24) + 8n, 24);
  wrong.writeUInt32LE(crc32(wrong.subarray(0, -4)), wrong.length - 4);
  await write(disk, path, wrong, 0);
  const { log: opened } = await openLog(disk, large);
  const repair = repairFrom(disk, opened, sourceOf(intact, new TestDonor()), large);
  t.ok((await readAll(opened)).equals(batches.bytes));
  t.ok(disk.contentOf(path).equals(index));
  t.equal(repair.counters.ranges, 0, 'nothing of the log was bad');
  await opened.close();
});

t.test('a log is repaired while it is written to and truncated', async (t) => {
  const log = await closedLog(40, 2500);
  const disk = log.disk.crash();
  const opened = await running(log, disk, copyOf(log));
  const committed = log.batches.endOffset;
  const batches = Batches.of(log.batches.bytes);
  for (let round = 1; round <= 6; round += 1) {
    for (let offset = 700; offset < committed; offset += 7000) flip(log, disk, offset);
    const reading = readAll(opened.log, 0, committed);
    opened.log.append(batches.many(6, 3000));
    opened.log.append(batches.many(6, 3000));
    await opened.told.durableUpTo(batches.all.at(-6)?.header.offset ?? 0);
    batches.truncate(committed);
    opened.log.truncate(committed, round);
    opened.told.durable = { offset: opened.log.durableOffset, generation: round };
    t.ok((await reading).equals(log.batches.bytes));
  }
  opened.log.append(batches.many(20, 3000));
  await opened.told.durableUpTo(batches.endOffset);
  t.ok((await readAll(opened.log)).equals(batches.bytes));
  await opened.log.close();
  const again = await openLog(disk, options);
  t.ok((await readAll(again.log)).equals(batches.bytes));
  await again.log.close();
});

t.test(
  'the block at the end of a truncated log is verified before it is written again',
  async (t) => {
    const log = await closedLog(40, 2500);
    const disk = log.disk.crash();
    const opened = await running(log, disk, copyOf(log));
    const committed = log.batches.endOffset;
    const batches = Batches.of(log.batches.bytes);
    opened.log.append([batches.next(100)]);
    await opened.told.durableUpTo(batches.endOffset);
    flip(log, disk, committed - 1);
    t.not(positionOf(baseOf(log, committed - 1), committed) % blockBytes, 0, 'within a block');
    batches.truncate(committed);
    opened.log.truncate(committed, 1);
    opened.told.durable = { offset: committed, generation: 1 };
    opened.log.append([batches.next(100)]);
    await opened.told.durableUpTo(batches.endOffset);
    t.equal(opened.repair.counters.ranges, 1);
    await opened.log.close();
    const again = await openLog(disk, options);
    t.ok((await readAll(again.log)).equals(batches.bytes));
    await again.log.close();
  },
);
