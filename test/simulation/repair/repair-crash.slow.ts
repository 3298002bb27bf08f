import t from 'tap';
import { headerBytes } from '../../../proto/limits.js';
import {
  fileHeaderBytes,
  positionOf,
  Preallocation,
  sectorBytes,
} from '../../../server/log/segment.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { sized } from '../../support/sizes.js';
import { clusterId, openLog, readAll } from '../../server/log/log-fixture.js';
import {
  baseOf,
  bytesHeld,
  closedLog,
  copyOf,
  isRestored,
  openRepaired,
  options,
  pathOf,
  repairedLog,
  repairFrom,
  TestDonor,
  write,
} from '../../server/repair/repair-fixture.js';

/** The number of disks that are checked after each power cut. */
const survivors = sized(2, 8);

t.test('a power cut at any point of a repair loses nothing', async (t) => {
  const log = await closedLog(34, 2500);
  const [, second = 0, third = 0] = log.bases;
  t.equal(log.bases.length, 3);
  const prepare = async () => {
    const corrupted = log.disk.crash();
    await corrupted.remove(pathOf(second));
    await corrupted.syncDirectory('/data/log');
    corrupted.flipBit(pathOf(0), fileHeaderBytes + 20);
    corrupted.flipBit(pathOf(0), fileHeaderBytes + 9000);
    corrupted.flipBit(pathOf(third), 70);
    corrupted.flipBit(pathOf(third), fileHeaderBytes + 3000);
    return corrupted.crash();
  };
  const crashes = await atEveryCrash(
    prepare,
    async (disk) => (await repairedLog(disk, copyOf(log))).log.close(),
    (survivor) => isRestored(t, log, survivor),
    survivors,
  );
  t.ok(crashes > 60, `${crashes} crashes`);
});

t.test('a power cut during the repair of a running log loses nothing', async (t) => {
  const log = await closedLog(20, 2500);
  t.equal(log.bases.length, 2);
  const crashes = await atEveryCrash(
    () => Promise.resolve(log.disk.crash()),
    async (disk) => {
      const { log: opened } = await openLog(disk, options);
      repairFrom(disk, opened, {
        donor: copyOf(log),
        committedEnd: () => log.batches.place,
        onRepaired: () => undefined,
      });
      for (const base of log.bases) {
        disk.flipBit(pathOf(base), 70);
        disk.flipBit(pathOf(base), fileHeaderBytes + 20);
        disk.flipBit(pathOf(base), fileHeaderBytes + 5000);
      }
      await readAll(opened);
      await opened.close();
    },
    (survivor) => isRestored(t, log, survivor),
    survivors,
  );
  t.ok(crashes > 40, `${crashes} crashes`);
});

t.test('a power cut does not make corruption look like a torn write', async (t) => {
  const log = await closedLog(8, 2500);
  t.equal(log.bases.length, 1, 'only the last segment can be torn');
  const large = log.batches.all.findIndex(({ body }) => body.length > 3 * sectorBytes);
  const { header } = log.batches.all[large] ?? {};
  if (header === undefined || large === 7) return t.fail('something stands behind a large batch');
  const base = baseOf(log, header.offset);
  const position = positionOf(base, header.offset);
  const bodyAt = position + headerBytes;
  const [from, to] = [Math.ceil(bodyAt / sectorBytes) * sectorBytes, bodyAt + header.bodyBytes];
  const prepare = async () => {
    const corrupted = log.disk.crash();
    corrupted.flipBit(pathOf(base), position + 10);
    // The disk has lost its body too: preallocated space shows again.
    const pattern = Buffer.concat(new Preallocation(clusterId, base).parts(from, to));
    await write(corrupted, pathOf(base), pattern, from);
    return corrupted.crash();
  };
  const crashes = await atEveryCrash(
    prepare,
    async (disk) => (await repairedLog(disk, copyOf(log))).log.close(),
    (survivor) => isRestored(t, log, survivor),
    survivors,
  );
  t.ok(crashes > 10, `${crashes} crashes`);
});

t.test('a segment that was created again survives a power cut', async (t) => {
  const log = await closedLog(34, 2500);
  const [, second = 0] = log.bases;
  const corrupted = log.disk.crash();
  await corrupted.remove(pathOf(second));
  await corrupted.syncDirectory('/data/log');
  await (await repairedLog(corrupted, copyOf(log))).log.close();
  for (let seed = 1; seed <= 8; seed += 1) {
    const again = await openRepaired(corrupted.crash(seed), new TestDonor());
    if (again.type !== 'opened') return t.fail(`seed ${seed}: ${again.type}`);
    t.ok((await bytesHeld(again.opened)).equals(log.batches.bytes), `seed ${seed}`);
  }
});
