import t from 'tap';
import type { Batch } from '../../../proto/batch.js';
import { batchEnd, buildBatch, sumsOf } from '../../../proto/batch.js';
import { LogLogError } from '../../../proto/errors.js';
import { headerBytes } from '../../../proto/limits.js';
import { keptBytesMax } from '../../../server/repair/proof.js';
import { positionOf } from '../../../server/log/segment.js';
import { Batches, openLog } from '../log/log-fixture.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { ClosedLog } from './repair-fixture.js';
import {
  baseOf,
  bytesHeld,
  differences,
  forged,
  repairedLog,
  openRepaired,
  pathOf,
  closedLog,
  TestDonor,
  truncate,
  write,
} from './repair-fixture.js';

function spoil(log: ClosedLog, corrupted: MemoryDisk, batches: readonly Batch[]): void {
  for (const { header } of batches) {
    const base = baseOf(log, header.offset);
    corrupted.flipBit(pathOf(base), positionOf(base, header.offset) + 10);
  }
}

/** The log of a node that followed another leader after `count` batches. */
function otherSuffix(log: ClosedLog, count: number): Batch[] {
  const batches = Batches.of(log.batches.bytes);
  batches.truncate(log.batches.all[count]?.header.offset ?? 0);
  batches.many(40, 2500);
  return batches.all;
}

t.test('batches that contradict this disk are not written', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const lies: Readonly<Record<string, readonly Batch[]>> = {
    'other bytes': all.map((batch, i) => forged(batch, all[i - 1])),
    'other bytes once': all.map((batch, i) => (i === 12 ? forged(batch, all[i - 1]) : batch)),
    'another suffix': otherSuffix(log, 12),
    'another log': new Batches(9).many(60, 2500),
    'bad checksums': all.map((batch) => ({ ...batch, body: Buffer.alloc(batch.body.length) })),
    nothing: [],
  };
  for (const [what, lie] of Object.entries(lies)) {
    const corrupted = log.disk.crash();
    spoil(log, corrupted, all.slice(12, 15));
    const before = log.bases.map((base) => corrupted.contentOf(pathOf(base)));
    const alone = await openRepaired(corrupted, new TestDonor(lie));
    t.match(alone, { type: 'unproven', unproven: { unanswered: 0 } }, what);
    const after = log.bases.map((base) => corrupted.contentOf(pathOf(base)));
    t.same(after, before, `${what}: nothing is written`);
    const withAnother = await openRepaired(corrupted, new TestDonor(lie, [], all));
    if (withAnother.type !== 'opened') return t.fail(what);
    t.ok((await bytesHeld(withAnother.opened)).equals(log.batches.bytes), what);
    t.same(await differences(log, corrupted), []);
  }
});

t.test('two donors that each have a part of the gap are enough', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const corrupted = log.disk.crash();
  spoil(log, corrupted, [...all.slice(3, 6), ...all.slice(20, 24)]);
  const opening = await openRepaired(corrupted, new TestDonor(all.slice(0, 10), all.slice(15)));
  if (opening.type !== 'opened') return t.fail(opening.type);
  t.equal(opening.ranges, 2);
  t.ok((await bytesHeld(opening.opened)).equals(log.batches.bytes));
});

t.test('a donor that has only the beginning of a gap proves nothing', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const corrupted = log.disk.crash();
  spoil(log, corrupted, all.slice(3, 8));
  const opening = await openRepaired(corrupted, new TestDonor(all.slice(0, 6)));
  t.match(opening, {
    type: 'unproven',
    unproven: { unanswered: 0, corruption: { kind: 'within', offset: all[3]?.header.offset } },
  });
});

t.test('donors that lost a batch too are counted apart from those that never had it', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const corrupted = log.disk.crash();
  spoil(log, corrupted, all.slice(3, 5));
  const lost = await openRepaired(corrupted, new TestDonor([], 'lost'));
  const doubt = { unanswered: 0, lostElsewhere: 1 };
  t.match(lost, { type: 'unproven', unproven: doubt });
  const never = await openRepaired(corrupted, new TestDonor([], []));
  t.match(never, { type: 'unproven', unproven: { ...doubt, lostElsewhere: 0 } });
  const both = await openRepaired(corrupted, new TestDonor('lost', [], 'lost'));
  t.match(both, { type: 'unproven', unproven: { ...doubt, lostElsewhere: 2 } });
  const opened = await repairedLog(corrupted, new TestDonor('lost', all));
  t.ok((await bytesHeld(opened)).equals(log.batches.bytes));
});

t.test('donors that do not answer are counted apart from those that have nothing', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const corrupted = log.disk.crash();
  spoil(log, corrupted, all.slice(3, 5));
  const silent = await openRepaired(corrupted, new TestDonor([], 'silent', otherSuffix(log, 3)));
  t.match(silent, { type: 'unproven', unproven: { unanswered: 1 } });
  const opened = await repairedLog(corrupted, new TestDonor('silent', all));
  t.ok((await bytesHeld(opened)).equals(log.batches.bytes));
});

t.test('a repair ends when the node stops', async (t) => {
  const log = await closedLog(40, 2500);
  const corrupted = log.disk.crash();
  spoil(log, corrupted, log.batches.all.slice(3, 6));
  const stopped = new LogLogError('SHUTTING_DOWN', 'the node is shutting down');
  const donor = { batchesFrom: () => Promise.reject(stopped) };
  await t.rejects(openRepaired(corrupted, donor), { code: 'SHUTTING_DOWN' });
});

t.test('bytes in a body that look like a batch prove nothing', async (t) => {
  const log = await closedLog(10, 1000);
  const { disk, batches } = log;
  const { all } = batches;
  const victim = all[4];
  const [base] = log.bases;
  if (victim === undefined || base === undefined) return t.fail('the log is short');
  const corrupted = disk.crash();
  spoil(log, corrupted, [victim]);
  // A batch that is whole and in its place, but of no history that leads here.
  const inside = victim.header.offset + 200;
  const fields = { ...victim.header, offset: inside, ...sumsOf(Buffer.alloc(0)) };
  const fake = buildBatch(fields, Buffer.alloc(0), victim.header.chain);
  await write(corrupted, pathOf(base), fake.headerBytes, positionOf(base, inside));
  const opened = await repairedLog(corrupted, new TestDonor(all));
  t.ok((await bytesHeld(opened)).equals(batches.bytes));
  t.same(await differences(log, corrupted), []);
});

t.test('batches that a later leader has replaced are not used', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const corrupted = log.disk.crash();
  spoil(log, corrupted, all.slice(36, 38));
  const others = otherSuffix(log, 35);
  const opening = await openRepaired(corrupted, new TestDonor(others, others));
  t.match(opening, {
    type: 'unproven',
    unproven: { corruption: { offset: all[36]?.header.offset } },
  });
});

t.test('a gap larger than the memory limit is repaired in pieces', async (t) => {
  const segmentBytesMax = 256 * 2 ** 20;
  const disk = new MemoryDisk();
  const batches = new Batches(3);
  const { log, told } = await openLog(disk, { segmentBytesMax, preallocateBytes: 2 ** 20 });
  const body = Buffer.alloc(12 * 2 ** 20, 'much');
  for (let i = 0; i < 9; i += 1) {
    const fields = { ...batches.next(1).header, entryCount: 1, ...sumsOf(body) };
    batches.all.pop();
    const batch = buildBatch(fields, body, batches.chain);
    batches.all.push(batch);
    log.append([batch]);
    await told.durableUpTo(batches.endOffset);
  }
  await log.close();
  for (const { header } of batches.all.slice(1, 8)) {
    disk.flipBit(pathOf(0), positionOf(0, header.offset) + 10);
  }
  t.ok(body.length * 7 > keptBytesMax);
  const opening = await openRepaired(disk, new TestDonor(batches.all), { segmentBytesMax });
  if (opening.type !== 'opened') return t.fail(opening.type);
  t.equal(opening.ranges, 2);
  t.equal(opening.opened.log.endOffset, batches.endOffset);
  await opening.opened.log.close();
});

t.test('a batch that belongs to the next segment does not complete a short one', async (t) => {
  const log = await closedLog(40, 2500);
  const [first = 0, second = 0] = log.bases;
  const corrupted = log.disk.crash();
  const last = log.batches.all.findLast(({ header }) => batchEnd(header) <= second);
  await truncate(corrupted, pathOf(first), positionOf(first, last?.header.offset ?? 0));
  const donor = new TestDonor(otherSuffix(log, 1), log.batches.all);
  await (await repairedLog(corrupted, donor)).log.close();
  t.same(await differences(log, corrupted), []);
});

/** A log that ends with a forged batch in place of batch `index`. */
function upToAnother({ batches: { all } }: ClosedLog, index: number): Batch[] {
  const batch = all[index];
  if (batch === undefined) throw new Error('there are so many');
  return [...all.slice(0, index), forged(batch, all[index - 1])];
}

t.test('a batch with the right length and other bytes is not written', async (t) => {
  const log = await closedLog(40, 2500);
  const { all } = log.batches;
  const lastOfSegment = all.findIndex(({ header }) => batchEnd(header) === log.bases[1]);
  const places = [
    { what: 'the header contradicts it', index: 12, flipped: headerBytes + 1 },
    { what: 'the next segment contradicts it', index: lastOfSegment, flipped: 10 },
  ];
  for (const { what, index, flipped } of places) {
    const offset = all[index]?.header.offset ?? 0;
    const base = baseOf(log, offset);
    const corrupted = log.disk.crash();
    corrupted.flipBit(pathOf(base), positionOf(base, offset) + flipped);
    const before = corrupted.contentOf(pathOf(base));
    const lie = upToAnother(log, index);
    t.match(await openRepaired(corrupted, new TestDonor(lie)), { type: 'unproven' }, what);
    t.ok(corrupted.contentOf(pathOf(base)).equals(before), `${what}: nothing is written`);
    const opening = await openRepaired(corrupted, new TestDonor(lie, all));
    if (opening.type !== 'opened') return t.fail(what);
    t.ok((await bytesHeld(opening.opened)).equals(log.batches.bytes), what);
  }
});
