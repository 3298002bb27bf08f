import t from 'tap';
import { systemClock } from '../../../common/system.js';
import { encodeEntries, entriesOf } from '../../../proto/entries.js';
import type { CopiedLog } from '../../../server/offline/backup.js';
import { LogCopy } from '../../../server/offline/backup.js';
import { prepareBackup } from '../../../server/offline/backup-lock.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { Batches, bytesOf, clusterId, directory } from '../../server/log/log-fixture.js';
import { forge } from '../../server/node/forgery.js';

const source: CopiedLog = {
  clusterId,
  clusterName: 'test',
  segmentBytesMax: 64 * 1024,
  firstOffset: 0,
  base: Buffer.alloc(0),
};

async function open(disk: MemoryDisk): Promise<LogCopy> {
  await disk.makeDirectory(directory);
  await prepareBackup(disk, directory, source);
  return LogCopy.openAsIs({ disk, clock: systemClock }, directory, source);
}

function logOf(count: number): Batches {
  const batches = new Batches();
  batches.many(count, 2000);
  return batches;
}

t.test('an entry that was changed with its checksum is not copied', async (t) => {
  const { all } = logOf(3);
  const [first, second, third] = all;
  if (first === undefined || second === undefined || third === undefined) throw new Error('three');
  const [entry] = entriesOf(second);
  const changed = forge(second.body, Buffer.from(entry?.data ?? '').fill('x', 0, 9));
  const forged = { ...second, body: encodeEntries([changed]) };
  const copy = await open(new MemoryDisk());
  await t.rejects(copy.append(bytesOf([first, forged])), { message: /digest/ });
  await copy.append(bytesOf([first]));
  await t.rejects(copy.append(bytesOf([third])), { message: /found the batch of offset/ });
  await copy.append(bytesOf([second, third]));
  await copy.close();
});

t.test('the log of a cluster that was recovered since does not continue a backup', async (t) => {
  const [before, since] = [new Batches(1), new Batches(2)];
  const copy = await open(new MemoryDisk());
  await copy.append(bytesOf([before.next(1000)]));
  since.next(1000);
  await t.rejects(copy.append(bytesOf([since.next(1000)])), {
    message: /does not continue the hash chain/,
  });
  await copy.close();
});

t.test('a full disk ends a backup, which goes on when there is room', async (t) => {
  const { all, endOffset } = logOf(60);
  const disk = new MemoryDisk();
  const add = async (count: number) => {
    const copy = await open(disk);
    try {
      const missing = all.filter(({ header }) => header.offset >= copy.endOffset);
      await copy.append(bytesOf(missing.slice(0, count)));
    } finally {
      await copy.close();
    }
    return copy.endOffset;
  };
  for (const count of [10, all.length]) {
    disk.roomBytes = disk.usedBytes + 10_000;
    await t.rejects(add(count), { code: 'RESOURCE_EXHAUSTED' });
    disk.roomBytes = Infinity;
    await add(count);
  }
  t.equal((await open(disk)).endOffset, endOffset);
});

t.test('a backup goes on after a power cut at any point', async (t) => {
  const batches = logOf(40);
  const copyAll = async (disk: MemoryDisk): Promise<void> => {
    const copy = await open(disk);
    for (;;) {
      const next = batches.all.filter(({ header }) => header.offset >= copy.endOffset);
      if (next.length === 0) break;
      await copy.append(bytesOf(next.slice(0, 20)));
    }
    await copy.close();
  };
  const crashes = await atEveryCrash(
    async () => new MemoryDisk(),
    copyAll,
    async (disk) => {
      await copyAll(disk);
      const copy = await open(disk);
      t.equal(copy.endOffset, batches.endOffset);
      await copy.close();
    },
  );
  t.ok(crashes > 10);
});
