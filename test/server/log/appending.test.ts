/** Appending mode: when it is used, and what recovery, repair and verification make of it. */
import t from 'tap';
import { entryLengthBytes, headerBytes } from '../../../proto/limits.js';
import { blockBytes } from '../../../server/disk/disk.js';
import { readSlots } from '../../../server/disk/slot-file.js';
import { saveManifest } from '../../../server/log/backup-manifest.js';
import { DurableEndFile } from '../../../server/log/durable-end.js';
import { positionOf, Preallocation } from '../../../server/log/segment.js';
import { appendingIdleMsMax } from '../../../server/log/write-mode.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { cutTail } from '../../../server/repair/log-repair.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import {
  basesOn,
  bytesHeld,
  differences,
  isRestored,
  openRepaired,
  pathOf,
  TestDonor,
  truncate,
  write,
} from '../repair/repair-fixture.js';
import {
  appendingLog,
  durableEndOn,
  idle,
  options,
  runOf,
  writeEach,
} from './appending-fixture.js';
import { Batches, clusterId, directory, openLog } from './log-fixture.js';

const endPath = `${directory}/durable-end`;
const corruption = { code: 'DATA_CORRUPT' };

/** The size of the entry with which a log in one segment ends at a block boundary. */
function sizeToBoundary({ endOffset }: Batches): number {
  return 2 * blockBytes - ((endOffset + headerBytes + entryLengthBytes) % blockBytes);
}

async function verified(disk: MemoryDisk) {
  const { segmentBytesMax } = options;
  await saveManifest(disk, directory, { clusterId, clusterName: 'test', segmentBytesMax });
  return verifyDirectory(disk, directory);
}

t.test('a run of large writes omits the pattern, and leaves the same files', async (t) => {
  const { disk, batches, log } = await appendingLog(Array.from({ length: 12 }, () => 5000));
  t.equal(await durableEndOn(disk), batches.endOffset);
  const bases = await basesOn(disk);
  const last = bases.at(-1) ?? 0;
  const spare = disk.contentOf(pathOf(last)).length - positionOf(last, batches.endOffset);
  t.ok(spare < blockBytes, 'nothing is preallocated');
  await log.close();
  t.equal(await durableEndOn(disk), undefined, 'a closed log is in filling mode');

  const filled = new MemoryDisk();
  const other = await openLog(filled, { ...options, largeWriteBytes: Infinity });
  other.log.append(batches.all);
  await other.log.close();
  t.same(await basesOn(filled), bases);
  t.same(await differences({ disk: filled, batches, bases }, disk), []);
  t.equal(await filled.lengthOf(endPath), undefined);
});

t.test('small writes, or none, end appending mode', async (t) => {
  const opened = await appendingLog([]);
  const { disk, batches, clock } = opened;
  await writeEach(opened, batches, runOf(10).slice(1));
  t.equal(await durableEndOn(disk), batches.endOffset, 'a few small writes are appended');
  await writeEach(opened, batches, [10, 10]);
  t.equal(await durableEndOn(disk), undefined);
  await writeEach(opened, batches, runOf(600));
  await idle();
  t.equal(await durableEndOn(disk), batches.endOffset);
  await clock.pass(appendingIdleMsMax);
  await idle();
  t.equal(await durableEndOn(disk), undefined);
  t.ok((await bytesHeld(await openLog(disk.crash(), options))).equals(batches.bytes));
});

t.test('a write of small entries is large only if it is eight times the limit', async (t) => {
  for (const count of [10, 30]) {
    const disk = new MemoryDisk();
    const batches = new Batches();
    const format = { ...options, segmentBytesMax: 2 ** 20, preallocateBytes: 2 ** 20 };
    const { log, told } = await openLog(disk, format);
    for (const size of [...runOf(10), 10]) {
      log.append(Array.from({ length: count }, () => batches.next(size)));
      await told.durableUpTo(batches.endOffset);
    }
    t.equal(await durableEndOn(disk), count === 30 ? batches.endOffset : undefined);
  }
});

t.test('a batch is durable only when its end is saved', async (t) => {
  const { disk, batches, log, told } = await appendingLog([]);
  const { endOffset } = batches;
  disk.faultNextWrite(endPath, { type: 'failSync', code: 'EIO' });
  log.append([batches.next(700)]);
  await idle();
  t.equal(log.durableOffset, endOffset);
  t.match(told.failures, [{ code: 'DISK_FAILED' }]);
});

t.test('a release without appending mode refuses the directory until it has ended', async (t) => {
  const older = { fileName: 'truncation', magic: 'LLtr', version: 1 };
  const disk = (await appendingLog([700])).disk.crash();
  await t.rejects(readSlots(disk, directory, older), { code: 'FORMAT_UNKNOWN' });
  await openLog(disk, options);
  t.same(await readSlots(disk, directory, older), { pending: null, lastSegment: 0 });
});

t.test('anything after the durable end is a torn write, and is removed', async (t) => {
  const opened = await appendingLog([], 2 ** 20);
  const { disk, batches } = opened;
  await writeEach(opened, batches, [sizeToBoundary(batches)]);
  const kept = batches.bytes;
  const { headerBytes: header, body } = batches.next(9000);
  const remains = [Buffer.alloc(3000, 'old'), Buffer.concat([header, body.subarray(0, 700)])];
  for (const bytes of [...remains, Buffer.concat([header, Buffer.alloc(body.length)])]) {
    const torn = disk.crash();
    await write(torn, pathOf(0), bytes, positionOf(0, kept.length));
    const format = { ...options, segmentBytesMax: 2 ** 20 };
    // Preallocation must not be what removes the remains.
    torn.full = true;
    await (await openLog(torn, { ...format, preallocateBytes: 0 })).log.close();
    t.ok((await bytesHeld(await openLog(torn.crash(), format))).equals(kept));
  }
});

t.test('remains of an earlier torn write do not follow an append', async (t) => {
  const format = { ...options, segmentBytesMax: 2 ** 20, preallocateBytes: 0 };
  const disk = new MemoryDisk();
  const batches = new Batches();
  const first = await openLog(disk, format);
  await writeEach(first, batches, [10]);
  await first.log.close();
  await write(disk, pathOf(0), Buffer.alloc(16 * blockBytes, 'torn'), 2 * blockBytes);
  const second = await openLog(disk, format);
  await writeEach(second, batches, [...runOf(600), 5000]);
  await writeEach(second, batches, [sizeToBoundary(batches)]);
  await second.log.close();
  t.ok((await bytesHeld(await openLog(disk, format))).equals(batches.bytes));
});

t.test('damage before the durable end is corruption, even if it looks torn', async (t) => {
  const { disk, batches } = await appendingLog([3000, 9000, 700, 5000]);
  const bases = await basesOn(disk);
  const base = bases.at(-1) ?? 0;
  const path = pathOf(base);
  const start = positionOf(base, batches.all.at(-1)?.header.offset ?? 0);
  const { length } = disk.contentOf(path);
  const pattern = new Preallocation(clusterId, base).parts(length - blockBytes, length);
  const faults: Record<string, (damaged: MemoryDisk) => Promise<void>> = {
    pattern: (damaged) => write(damaged, path, Buffer.concat(pattern), length - blockBytes),
    zeros: (damaged) => write(damaged, path, Buffer.alloc(length - start), start),
    'shorter file': (damaged) => truncate(damaged, path, start),
    'zeroed file': (damaged) => write(damaged, path, Buffer.alloc(length), 0),
    'missing file': (damaged) => damaged.remove(path),
    'no files': async (damaged) => {
      for (const each of bases) await damaged.remove(pathOf(each));
    },
  };
  for (const [name, fault] of Object.entries(faults)) {
    const damaged = disk.crash();
    await fault(damaged);
    const files = damaged.files();
    await t.rejects(openLog(damaged, options), corruption, name);
    t.same(damaged.files(), files, 'the files are kept');
    t.notOk((await verified(damaged)).ok, 'verify reports it');
    let opening = await openRepaired(damaged, new TestDonor(batches.all));
    t.equal(opening.type, name === 'pattern' ? 'opened' : 'tail');
    if (opening.type === 'tail') {
      await cutTail(damaged, directory, clusterId, opening.corruption.offset);
      opening = await openRepaired(damaged, new TestDonor());
    }
    if (opening.type !== 'opened') throw new Error(`${name}: the log does not open`);
    const held = await bytesHeld(opening.opened);
    t.ok(held.equals(name === 'pattern' ? batches.bytes : batches.bytes.subarray(0, held.length)));
  }
});

t.test('a flipped bit is repaired in both kinds of write, also before a torn one', async (t) => {
  const { disk, batches } = await appendingLog([700, 10, 3000]);
  const closed = { disk, batches, bases: await basesOn(disk) };
  t.same(closed.bases, [0]);
  const end = positionOf(0, batches.endOffset);
  for (const { header } of batches.all) {
    const damaged = disk.crash();
    await write(damaged, pathOf(0), Buffer.alloc(5000, 'torn'), end);
    damaged.flipBit(pathOf(0), positionOf(0, header.offset) + headerBytes + 5);
    await t.rejects(openLog(damaged, options), corruption);
    await isRestored(t, closed, damaged);
  }
});

t.test('verify notes a torn append, and changes nothing', async (t) => {
  const { disk, batches } = await appendingLog([700]);
  const torn = disk.crash();
  await write(torn, pathOf(0), Buffer.alloc(5000, 'torn'), positionOf(0, batches.endOffset));
  t.match(await verified(torn), { ok: true, endOffset: batches.endOffset, notes: [/incomplete/] });
  t.equal(await durableEndOn(torn), batches.endOffset);
});

t.test('one copy of the durable end suffices; without any, the pattern decides', async (t) => {
  const { disk, batches } = await appendingLog([700]);
  for (const position of [0, blockBytes]) {
    for (let at = position; at < position + 52; at += 1) {
      const flipped = disk.crash();
      flipped.flipBit(endPath, at, at % 8);
      t.equal(await durableEndOn(flipped), batches.endOffset);
    }
    const spoiled = disk.crash();
    spoiled.spoilSectors(endPath, position, 1);
    t.equal(await durableEndOn(spoiled), batches.endOffset);
  }
  const foreign = async (lost: MemoryDisk): Promise<void> =>
    (await DurableEndFile.create(lost, directory, 'f0'.repeat(32))).save(0);
  for (const lose of [foreign, (lost: MemoryDisk) => lost.remove(endPath)]) {
    const [intact, damaged] = [disk.crash(), disk.crash()];
    for (const each of [intact, damaged]) await lose(each);
    t.ok((await bytesHeld(await openLog(intact, options))).equals(batches.bytes));
    damaged.flipBit(pathOf(0), positionOf(0, batches.endOffset - 1));
    await t.rejects(openLog(damaged, options), corruption);
  }
});

t.test('an append that does not fit waits for space, and can be truncated', async (t) => {
  for (const truncates of [false, true]) {
    const opened = await appendingLog([5000], 2 ** 20);
    const { disk, batches, log, told, clock } = opened;
    const { endOffset } = batches;
    disk.roomBytes = disk.usedBytes + 2 * blockBytes;
    log.append([batches.next(10_000), batches.next(10_000)]);
    if (truncates) {
      batches.truncate(batches.all.at(-1)?.header.offset ?? 0);
      log.truncate(batches.endOffset, 1);
      log.append([batches.next(20_000)]);
    }
    await idle();
    t.equal(log.durableOffset, endOffset);
    t.match(told.stalls, [/ENOSPC/]);
    t.equal(await durableEndOn(disk), undefined);
    disk.roomBytes = Infinity;
    await clock.run(told.durableUpTo(batches.endOffset));
    t.same([told.failures, told.stalls.at(-1)], [[], null]);
    t.ok(
      (await bytesHeld(await openLog(disk.crash(), { segmentBytesMax: 2 ** 20 }))).equals(
        batches.bytes,
      ),
    );
  }
});
