import t from 'tap';
import type { Batch } from '../../../proto/batch.js';
import { encodeEntries } from '../../../proto/entries.js';
import { entryLengthBytes, headerBytes } from '../../../proto/limits.js';
import { positionOf } from '../../../server/log/segment.js';
import { readBatches } from '../../../server/repair/donors.js';
import { scrubSegment } from '../../../server/repair/scrubber.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import { directory, openLog, readAll } from '../log/log-fixture.js';
import { forge } from '../node/forgery.js';
import type { ClosedLog } from './repair-fixture.js';
import {
  baseOf,
  closedLog,
  copyOf,
  differences,
  options,
  pathOf,
  repairFrom,
  TestDonor,
  write,
} from './repair-fixture.js';

/** Replaces the first bytes of an entry, and its last four so that every checksum is right. */
async function tamper(log: ClosedLog, disk: MemoryDisk, { header, body }: Batch): Promise<void> {
  const base = baseOf(log, header.offset);
  const position = positionOf(base, header.offset + headerBytes);
  await write(disk, pathOf(base), changedBody(body), position);
}

function changedBody(body: Buffer): Buffer {
  const wanted = Buffer.from(body.subarray(entryLengthBytes));
  wanted.write('pay mallory 99999');
  return encodeEntries([forge(body, wanted)]);
}

async function tampered() {
  const log = await closedLog(60, 2500);
  const victim = log.batches.all.findLast(
    ({ header, body }) => baseOf(log, header.offset) < (log.bases.at(-1) ?? 0) && body.length > 100,
  );
  if (victim === undefined) throw new Error('the log is short');
  return { log, victim, disk: log.disk.crash() };
}

t.test('the scrubber finds and repairs an entry that was changed with its checksum', async (t) => {
  const { log, victim, disk } = await tampered();
  const opened = await openLog(disk, options);
  await tamper(log, disk, victim);
  const bytes = await readAll(opened.log);
  t.ok(bytes.includes('pay mallory 99999'), 'an ordinary read does not notice');
  const repair = repairFrom(disk, opened.log, {
    donor: copyOf(log),
    committedEnd: () => log.batches.place,
    onRepaired: () => undefined,
  });
  const base = baseOf(log, victim.header.offset);
  const scrubbed = await scrubSegment(repair, base, () => Promise.resolve());
  t.match(scrubbed, { ranges: 1, unproven: undefined });
  t.same(await differences(log, disk), []);
  await opened.log.close();
});

t.test('a node does not give others an entry that was changed on its disk', async (t) => {
  const { log, victim, disk } = await tampered();
  const { offset } = victim.header;
  t.equal((await readBatches(disk, directory, offset, 1)).length, 1);
  await tamper(log, disk, victim);
  t.same(await readBatches(disk, directory, offset, 1), []);
});

t.test('a changed entry of another node is not used for a repair', async (t) => {
  const { log, victim, disk } = await tampered();
  const { all } = log.batches;
  const base = baseOf(log, victim.header.offset);
  disk.flipBit(pathOf(base), positionOf(base, victim.header.offset + headerBytes + 50));
  const changed = all.map((batch) =>
    batch === victim ? { ...batch, body: changedBody(batch.body) } : batch,
  );
  const { log: opened } = await openLog(disk, options, log.batches.place);
  const repair = repairFrom(disk, opened, {
    donor: new TestDonor(changed, all),
    committedEnd: () => log.batches.place,
    onRepaired: () => undefined,
  });
  await scrubSegment(repair, base, () => Promise.resolve());
  t.same(await differences(log, disk), []);
  await opened.close();
});

t.test('a start finds a changed entry in what it reads', async (t) => {
  const { log, disk } = await tampered();
  const last = log.batches.all.findLast(({ body }) => body.length > 100);
  if (last === undefined) return t.fail('the log is short');
  await tamper(log, disk, last);
  const reason = `offset ${last.header.offset}: body digest does not match`;
  await t.rejects(openLog(disk, options), { code: 'DATA_CORRUPT', message: new RegExp(reason) });
});
