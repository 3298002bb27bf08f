import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { batchEnd } from '../../../proto/batch.js';
import { batchesPerTurnMax } from '../../../server/log/scan.js';
import { fileHeaderBytes, indexName, positionOf } from '../../../server/log/segment.js';
import { Batches, clusterId, directory, openLog } from '../log/log-fixture.js';
import { LogRepair } from '../../../server/repair/log-repair.js';
import { Scrubber, scrubSegment } from '../../../server/repair/scrubber.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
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
} from './repair-fixture.js';

const noPause = () => Promise.resolve();

function committedEnd({ batches }: ClosedLog) {
  return () => batches.place;
}

t.test('an intact log is read completely, at the requested pace', async (t) => {
  const log = await closedLog(60, 2500);
  const disk = log.disk.crash();
  const donor = new TestDonor();
  const { log: opened } = await openLog(disk, options);
  const repair = repairFrom(disk, opened, {
    donor,
    committedEnd: committedEnd(log),
    onRepaired: () => undefined,
  });
  const { writes } = disk;
  for (const base of opened.segments) {
    let bytesRead = 0;
    const scrubbed = await scrubSegment(repair, base, async (bytes) => {
      bytesRead += bytes;
      await Promise.resolve();
    });
    t.match(scrubbed, { ranges: 0, bytes: 0, unproven: undefined });
    const next = opened.segments.find((other) => other > base) ?? log.batches.endOffset;
    t.ok(bytesRead >= next - base);
  }
  t.equal(disk.writes, writes, 'nothing is written');
  t.equal(donor.requests, 0);
  await opened.close();
});

t.test('corruption in any part of a segment is found and repaired', async (t) => {
  const log = await closedLog(60, 2500);
  const [, second = 0] = log.bases;
  const index = `${directory}/log/${indexName(second)}`;
  const kinds: Readonly<Record<string, (disk: MemoryDisk) => void | Promise<void>>> = {
    'a file header': (disk) => disk.flipBit(pathOf(second), 60),
    'a batch header': (disk) => disk.flipBit(pathOf(second), fileHeaderBytes + 9),
    'a body': (disk) => disk.flipBit(pathOf(second), fileHeaderBytes + 200),
    'an index': (disk) => disk.flipBit(index, 9),
    'a sector': (disk) => disk.spoilSectors(pathOf(second), fileHeaderBytes + 5000, 1),
    'a sector of the index': (disk) => disk.spoilSectors(index, 9, 1),
    'a file that is gone': (disk) => disk.remove(pathOf(second)),
    'an index that is gone': (disk) => disk.remove(index),
  };
  for (const [what, spoil] of Object.entries(kinds)) {
    const disk = log.disk.crash();
    const { log: opened } = await openLog(disk, options);
    const repair = repairFrom(disk, opened, {
      donor: copyOf(log),
      committedEnd: committedEnd(log),
      onRepaired: () => undefined,
    });
    await spoil(disk);
    const scrubbed = await scrubSegment(repair, second, noPause);
    t.equal(scrubbed.unproven, undefined, what);
    t.equal(scrubbed.ranges > 0, !what.includes('index'), what);
    t.same(repair.counters, { ranges: scrubbed.ranges, bytes: scrubbed.bytes }, what);
    t.same(await differences(log, disk), [], what);
    t.ok(disk.contentOf(index).equals(log.disk.contentOf(index)), what);
    const again = await scrubSegment(repair, second, noPause);
    t.match(again, { ranges: 0, unproven: undefined }, what);
    await opened.close();
  }
});

t.test('corruption that no donor can repair is reported', async (t) => {
  const log = await closedLog(60, 2500);
  const { all } = log.batches;
  const disk = log.disk.crash();
  const { log: opened } = await openLog(disk, options);
  const repair = repairFrom(disk, opened, {
    donor: new TestDonor(all.slice(0, 3)),
    committedEnd: committedEnd(log),
    onRepaired: () => undefined,
  });
  for (const i of [1, 5]) disk.flipBit(pathOf(0), positionOf(0, all[i]?.header.offset ?? 0) + 20);
  const scrubbed = await scrubSegment(repair, 0, noPause);
  t.equal(scrubbed.ranges, 1);
  t.match(scrubbed.unproven, {
    unanswered: 0,
    corruption: {
      code: 'DATA_CORRUPT',
      kind: 'within',
      baseOffset: 0,
      offset: all[5]?.header.offset,
    },
  });
  await opened.close();
});

t.test('uncommitted batches are not scrubbed', async (t) => {
  const log = await closedLog(60, 2500);
  const disk = log.disk.crash();
  const { log: opened } = await openLog(disk, options);
  const last = log.batches.all[30]?.header;
  if (last === undefined) return t.fail('the log is short');
  const end = { offset: batchEnd(last), chain: last.chain };
  const repair = repairFrom(disk, opened, {
    donor: copyOf(log),
    committedEnd: () => end,
    onRepaired: () => undefined,
  });
  const base = baseOf(log, end.offset);
  disk.flipBit(pathOf(base), positionOf(base, end.offset) + 5);
  t.match(await scrubSegment(repair, base, noPause), { ranges: 0, unproven: undefined });
  const later = log.bases.find((other) => other > end.offset) ?? 0;
  t.match(await scrubSegment(repair, later, noPause), { ranges: 0, unproven: undefined });
  await opened.close();
});

t.test('a segment that was cut off meanwhile is not created again', async (t) => {
  const { disk, batches } = await closedLog(60, 2500);
  const { log, told } = await openLog(disk, options);
  const repair = repairFrom(disk, log, {
    donor: new TestDonor(batches.all),
    committedEnd: () => batches.place,
    onRepaired: () => undefined,
  });
  const removed = log.segments.at(-1) ?? 0;
  const cutAt = batches.all.find(({ header }) => batchEnd(header) === removed)?.header.offset ?? 0;
  log.truncate(cutAt, 1);
  batches.truncate(cutAt);
  log.append([batches.next(1), ...batches.many(60, 2500)]);
  await told.durableUpTo(batches.endOffset);
  t.notOk(log.segments.includes(removed), 'the log goes on in other segments');
  const scrubbed = await scrubSegment(repair, removed, noPause);
  t.match(scrubbed, { ranges: 0, unproven: undefined });
  t.same(scrubbed.created, []);
  t.same(await basesOn(disk), log.segments);
  await log.close();
});

/** An open log, and the calls with which the check of a segment begins. */
async function observedLog(t: Test) {
  const log = await closedLog(120, 2500);
  const disk = log.disk.crash();
  const { log: opened } = await openLog(disk, options);
  const repair = repairFrom(disk, opened, {
    donor: copyOf(log),
    committedEnd: committedEnd(log),
    onRepaired: () => undefined,
  });
  const checks = t.capture(repair, 'optionsFor', repair.optionsFor.bind(repair));
  return { log, opened, repair, checks };
}

t.test('every segment is checked although a daily restart interrupts each scrub', async (t) => {
  const { log, opened, repair, checks } = await observedLog(t);
  const clock = new VirtualClock();
  const daySeconds = 86_400;
  const settings = {
    scrubIntervalMs: 3_600_000,
    scrubBytesPerSecondMax: log.batches.endOffset / (3 * daySeconds),
    logCount: () => 1,
    logger: quiet,
  };
  const checked = new Set<number>();
  for (let day = 0; day < 30; day += 1) {
    const scrubber = new Scrubber(opened, repair, clock, settings);
    scrubber.start();
    for (let seconds = 0; seconds < daySeconds; seconds += 300) await clock.pass(300_000);
    scrubber.stop();
    // The last one was interrupted.
    for (const { args } of checks().slice(0, -1)) checked.add(args[0]);
  }
  t.strictSame(checked, new Set(opened.segments));
  await opened.close();
});

t.test('a node that restarts every ten minutes scrubs about once per hour', async (t) => {
  const { opened, repair, checks } = await observedLog(t);
  const clock = new VirtualClock();
  const settings = {
    scrubIntervalMs: 3_600_000,
    scrubBytesPerSecondMax: 8 * 2 ** 20,
    logCount: () => 1,
    logger: quiet,
  };
  let [early, later] = [0, 0];
  for (let life = 0; life < 24 * 6; life += 1) {
    const scrubber = new Scrubber(opened, repair, clock, settings);
    scrubber.start();
    await clock.pass(59_000);
    early += checks().length;
    await clock.pass(541_000);
    later += checks().length;
    scrubber.stop();
  }
  t.equal(early, 0, 'never in the first minute');
  const scrubs = later / opened.segments.length;
  t.ok(scrubs >= 12 && scrubs <= 36, `${scrubs} scrubs in a day`);
  await opened.close();
});

/** An open log with one segment of batches that each have one small entry. */
async function logOfEvents(t: Test, count: number) {
  const [disk, batches] = [new MemoryDisk(), new Batches()];
  const format = { ...options, segmentBytesMax: 2 ** 22 };
  const { log, told } = await openLog(disk, format);
  t.teardown(() => log.close());
  log.append(Array.from({ length: count }, () => batches.next(92)));
  await told.durableUpTo(batches.endOffset);
  const source = {
    donor: new TestDonor(),
    committedEnd: () => batches.place,
    onRepaired: () => undefined,
  };
  const repair = new LogRepair({
    ...format,
    clusterId,
    disk,
    directory: `${directory}/log`,
    log,
    source,
  });
  return { log, repair, batches };
}

t.test('a scrub pauses within a read of many small batches', async (t) => {
  const { repair, batches } = await logOfEvents(t, 5000);
  const parts: number[] = [];
  t.match(await scrubSegment(repair, 0, async (bytes) => void parts.push(bytes)), { ranges: 0 });
  t.equal(Math.max(...parts), (batchesPerTurnMax * batches.endOffset) / 5000);
  t.equal(
    parts.reduce((sum, bytes) => sum + bytes),
    batches.endOffset,
  );
});

t.test('short pauses add up to the configured rate', async (t) => {
  const { log, repair, batches } = await logOfEvents(t, 5000);
  for (const totalMs of [5, 150]) {
    const clock = new VirtualClock();
    const timers = t.capture(clock, 'after', clock.after.bind(clock));
    const scrubIntervalMs = 10_000;
    const scrubBytesPerSecondMax = (1000 * batches.endOffset) / (totalMs + 0.5);
    const settings = { scrubIntervalMs, scrubBytesPerSecondMax, logCount: () => 1, logger: quiet };
    const scrubber = new Scrubber(log, repair, clock, settings);
    scrubber.start();
    await clock.pass(1.5 * scrubIntervalMs);
    scrubber.stop();
    const pauses = timers()
      .map(({ args }) => args[0])
      .filter((delayMs) => delayMs > 0 && delayMs < scrubIntervalMs);
    t.ok(pauses.every(Number.isInteger), 'a timer would round a fraction');
    t.equal(
      pauses.reduce((sum, delayMs) => sum + delayMs),
      totalMs,
    );
  }
});
