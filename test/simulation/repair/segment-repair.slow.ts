import t from 'tap';
import type { Test } from 'tap';
import type { Batch } from '../../../proto/batch.js';
import { batchEnd } from '../../../proto/batch.js';
import { headerBytes } from '../../../proto/limits.js';
import type { Donor } from '../../../server/repair/proof.js';
import { fileHeaderBytes, positionOf, sectorBytes } from '../../../server/log/segment.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import type { ClosedLog } from '../../server/repair/repair-fixture.js';
import {
  baseOf,
  bytesHeld,
  copyOf,
  differences,
  openRepaired,
  pathOf,
  closedLog,
  TestDonor,
  truncate,
  write,
} from '../../server/repair/repair-fixture.js';
import { seededRandom } from '../../../testing/seeded-random.js';

type Damage = (log: ClosedLog, corrupted: MemoryDisk, offset: number, end: number) => Promise<void>;

/** What a disk may do to the batch from `offset` to `end`. */
const damages: Readonly<Record<string, Damage>> = {
  'a bit of a header': async (log, corrupted, offset) =>
    corrupted.flipBit(pathOf(baseOf(log, offset)), positionOf(baseOf(log, offset), offset) + 17, 3),
  'a bit of a body': async (log, corrupted, offset, end) =>
    corrupted.flipBit(pathOf(baseOf(log, offset)), positionOf(baseOf(log, offset), end) - 1, 7),
  'zeros in a sector': (log, corrupted, offset) =>
    overwriteSector(log, corrupted, offset, Buffer.alloc(512)),
  'a sector of elsewhere': (log, corrupted, offset) => {
    const content = log.disk.contentOf(pathOf(baseOf(log, offset)));
    const inSegment = offset - baseOf(log, offset);
    const elsewhere = fileHeaderBytes + (inSegment < 1024 ? 4096 : 0);
    const sector = content.subarray(elsewhere, elsewhere + 512);
    return overwriteSector(log, corrupted, offset, sector);
  },
  'the header of its segment': async (log, corrupted, offset) =>
    corrupted.flipBit(pathOf(baseOf(log, offset)), 70, 1),
  'the header of its segment, and of its first batch': async (log, corrupted, offset) => {
    corrupted.flipBit(pathOf(baseOf(log, offset)), 70, 1);
    corrupted.flipBit(pathOf(baseOf(log, offset)), fileHeaderBytes + 20, 1);
  },
  'the header of another segment in its place': (log, corrupted, offset) => {
    const other = log.bases.find((base) => base !== baseOf(log, offset)) ?? 0;
    const header = log.disk.contentOf(pathOf(other)).subarray(0, fileHeaderBytes);
    return write(corrupted, pathOf(baseOf(log, offset)), header, 0);
  },
};

/** The sector that `offset` lies in. */
function overwriteSector(log: ClosedLog, corrupted: MemoryDisk, offset: number, sector: Buffer) {
  const position = positionOf(baseOf(log, offset), offset);
  return write(corrupted, pathOf(baseOf(log, offset)), sector, position - (position % 512));
}

function lastOf({ batches }: ClosedLog): Batch {
  const last = batches.all.at(-1);
  if (last === undefined) throw new Error('the log is empty');
  return last;
}

async function isRepaired(
  t: Test,
  log: ClosedLog,
  corrupted: MemoryDisk,
  donor: Donor,
  what: string,
) {
  const opening = await openRepaired(corrupted, donor);
  if (opening.type !== 'opened') return t.fail(`${what}: ${opening.type}`);
  t.ok(opening.ranges > 0, `${what}: something was repaired`);
  t.ok((await bytesHeld(opening.opened)).equals(log.batches.bytes), what);
  t.same(await differences(log, corrupted), [], what);
}

t.test('any damage to any batch before the last one is repaired', async (t) => {
  const log = await closedLog(40, 2500);
  t.ok(log.bases.length > 3);
  const last = log.batches.all.length - 1;
  for (const [what, damage] of Object.entries(damages)) {
    for (const [i, { header }] of log.batches.all.entries()) {
      if (i >= last) break;
      const corrupted = log.disk.crash();
      await damage(log, corrupted, header.offset, batchEnd(header));
      await isRepaired(t, log, corrupted, copyOf(log), `${what}, batch ${i}`);
    }
  }
});

t.test('the last batch is repaired if its header is intact, and reported if not', async (t) => {
  const log = await closedLog(40, 2500);
  const header = lastOf(log).header;
  const position = positionOf(baseOf(log, header.offset), header.offset);
  const body = log.disk.crash();
  body.flipBit(pathOf(baseOf(log, header.offset)), position + 200);
  await isRepaired(t, log, body, copyOf(log), 'body');
  const without = log.disk.crash();
  without.flipBit(pathOf(baseOf(log, header.offset)), position + 20);
  const opening = await openRepaired(without, copyOf(log));
  t.match(opening, {
    type: 'tail',
    corruption: { code: 'DATA_CORRUPT', kind: 'tail', offset: header.offset, nextBase: undefined },
  });
});

t.test('a log that lost its end is reported, not opened', async (t) => {
  const log = await closedLog(40, 2500);
  const { header } = lastOf(log);
  const base = baseOf(log, header.offset);
  const disk = log.disk.crash();
  await truncate(disk, pathOf(base), positionOf(base, batchEnd(header)) - 10);
  const opening = await openRepaired(disk, copyOf(log));
  t.match(opening, { type: 'tail', corruption: { kind: 'tail', offset: header.offset } });
});

t.test('a log that ends before the committed end is reported, not opened', async (t) => {
  const log = await closedLog(40, 2500);
  const last = log.bases.at(-1) ?? 0;
  const start = log.batches.place;
  const shorter = log.disk.crash();
  await shorter.remove(pathOf(last));
  t.match(await openRepaired(shorter, copyOf(log), { start }), {
    type: 'tail',
    corruption: { offset: last },
  });
  for (const base of log.bases.slice(0, -1)) await shorter.remove(pathOf(base));
  t.match(await openRepaired(shorter, copyOf(log), { start }), {
    type: 'tail',
    corruption: { offset: 0 },
  });
});

t.test('many corrupt places are repaired in one start', async (t) => {
  const log = await closedLog(60, 1500, { seed: 2 });
  const random = seededRandom(4);
  const reach = lastOf(log).header.offset;
  for (let round = 0; round < 60; round += 1) {
    const corrupted = log.disk.crash();
    for (let i = 0; i <= round % 12; i += 1) {
      const offset = Math.floor(random.fraction() * reach);
      const base = baseOf(log, offset);
      if (i % 3 === 0)
        await overwriteSector(log, corrupted, offset - (offset % 512), Buffer.alloc(512));
      else corrupted.flipBit(pathOf(base), positionOf(base, offset), i % 8);
    }
    const opening = await openRepaired(corrupted, copyOf(log));
    if (opening.type === 'tail') {
      t.ok(opening.corruption.offset < log.batches.endOffset, 'the zeros reached the last batch');
      continue;
    }
    if (opening.type === 'unproven')
      return t.fail(`round ${round}: ${opening.unproven.corruption.message}`);
    t.ok((await bytesHeld(opening.opened)).equals(log.batches.bytes));
    t.same(await differences(log, corrupted), []);
  }
});

t.test('unreadable sectors are repaired', async (t) => {
  const log = await closedLog(40, 2500);
  const reach = lastOf(log).header.offset;
  for (let offset = 0; offset < reach; offset += 1511) {
    const disk = log.disk.crash();
    const base = baseOf(log, offset);
    disk.spoilSectors(pathOf(base), positionOf(base, offset), 1);
    disk.spoilSectors(pathOf(base), positionOf(base, offset) - fileHeaderBytes, 1);
    await isRepaired(t, log, disk, copyOf(log), `offset ${offset}`);
    const again = await openRepaired(disk, new TestDonor());
    t.match(again, { type: 'opened', ranges: 0 }, 'all of it can be read');
  }
});

t.test('missing, short and long segment files are repaired', async (t) => {
  const log = await closedLog(60, 2000);
  const { bases } = log;
  const sealed = bases.slice(0, -1);
  for (const [i, base] of sealed.entries()) {
    const missing = log.disk.crash();
    await missing.remove(pathOf(base));
    await isRepaired(t, log, missing, copyOf(log), `without segment ${i}`);

    const twoMissing = log.disk.crash();
    await twoMissing.remove(pathOf(base));
    const next = sealed[i + 1];
    if (next !== undefined) await twoMissing.remove(pathOf(next));
    await isRepaired(t, log, twoMissing, copyOf(log), `without two segments from ${i}`);

    const size = log.disk.contentOf(pathOf(base)).length;
    for (const length of [0, 100, fileHeaderBytes, fileHeaderBytes + 50, 9000, size - 1]) {
      const short = log.disk.crash();
      await truncate(short, pathOf(base), length);
      await isRepaired(t, log, short, copyOf(log), `segment ${i} of ${length} bytes`);
    }
    const cutBetweenBatches = log.disk.crash();
    const inside = log.batches.all.find(({ header }) => header.offset > base)?.header.offset ?? 0;
    await truncate(cutBetweenBatches, pathOf(base), positionOf(base, inside));
    if (next !== undefined) await cutBetweenBatches.remove(pathOf(next));
    await isRepaired(t, log, cutBetweenBatches, copyOf(log), `half of ${i}, and not the next`);
  }
  const long = log.disk.crash();
  const [first = 0] = bases;
  await write(long, pathOf(first), Buffer.alloc(700, 'LLog'), long.contentOf(pathOf(first)).length);
  const opening = await openRepaired(long, copyOf(log));
  t.equal(opening.type, 'opened');
  t.same(await differences(log, long), []);
});

t.test('a truncated file is never taken for the end of the log', async (t) => {
  const log = await closedLog(40, 2500);
  const last = log.batches.all.at(-1)?.header;
  if (last === undefined) return t.fail('the log is empty');
  const base = baseOf(log, last.offset);
  const inLast = positionOf(base, last.offset);
  const lengths = [1, 511, 512, 3000, fileHeaderBytes - 1, fileHeaderBytes, fileHeaderBytes + 50];
  for (const length of [...lengths, inLast + 1, inLast + headerBytes - 1, inLast + headerBytes]) {
    const disk = log.disk.crash();
    await truncate(disk, pathOf(base), length);
    const opening = await openRepaired(disk, copyOf(log));
    if (opening.type === 'tail') t.pass(`${length}: reported`);
    else if (opening.type !== 'opened') t.fail(`${length}: ${opening.type}`);
    else t.ok((await bytesHeld(opening.opened)).equals(log.batches.bytes), `${length}: repaired`);
  }
});

/** Of all other bytes, every eleventh one is flipped. */
const stride = 11;

/** A segment's header is mostly zeros, of which a sample is enough. */
function nextPosition(position: number): number {
  const inZeros = position >= 80 && position + 256 < fileHeaderBytes - 4;
  return position + (inZeros ? 256 : stride);
}

t.test('a flipped bit anywhere in a log is repaired or reported', async (t) => {
  const log = await closedLog(9, 200, { segmentBytesMax: 900 });
  t.ok(log.bases.length > 1);
  const donor = copyOf(log);
  const outcomes = { intact: 0, repaired: 0, tail: 0 };
  for (const base of log.bases) {
    const { length } = log.disk.contentOf(pathOf(base));
    for (let position = 0; position < length; position = nextPosition(position)) {
      const corrupted = log.disk.crash();
      corrupted.flipBit(pathOf(base), position, position % 8);
      const opening = await openRepaired(corrupted, donor, { segmentBytesMax: 900 });
      if (opening.type === 'unproven') {
        t.fail(`position ${position} of ${base}`);
      } else if (opening.type === 'tail') {
        outcomes.tail += 1;
      } else {
        outcomes[opening.ranges > 0 ? 'repaired' : 'intact'] += 1;
        const held = await bytesHeld(opening.opened);
        const wrong = await differences(log, corrupted);
        if (!held.equals(log.batches.bytes) || wrong.length > 0) t.fail(`${position} of ${base}`);
      }
    }
  }
  const { repaired, tail } = outcomes;
  const counted = JSON.stringify(outcomes);
  t.ok(stride * (repaired + log.bases.length) >= log.batches.endOffset - headerBytes, counted);
  // The header of the last batch, and preallocated space in the sector that the log ends in.
  t.ok(stride * (tail + 1) >= headerBytes && stride * tail < headerBytes + sectorBytes, counted);
});
