import { statfs } from 'node:fs/promises';
import t from 'tap';
import { askUnitBytes, spaceIn } from '../../../common/file-system-space.js';

const counts = { blocks: 1000, bavail: 10 };
const inUnits = (bytes: number) => ({
  freeBytes: 10 * bytes,
  totalBytes: 1000 * bytes,
  rootBytes: 0,
});
const notAsked = () => Promise.reject(new Error('the unit is known'));

t.test('blocks are counted in units of frsize', async (t) => {
  const large = { ...counts, bsize: 2 ** 20 };
  t.same(await spaceIn(large, async () => 4096), inUnits(4096), 'Docker Desktop');
  t.same(await spaceIn(large, async () => 2 ** 20), inUnits(2 ** 20), 'NFS');
  t.same(await spaceIn(large, async () => undefined), inUnits(2 ** 20), 'without stat');
  t.same(await spaceIn({ ...large, frsize: 4096 }, notAsked), inUnits(4096));
  t.same(await spaceIn({ ...counts, bsize: 4096 }, notAsked), inUnits(4096), 'ext4');
});

t.test('stat reports the unit', { skip: process.platform !== 'linux' }, async (t) => {
  t.equal(await askUnitBytes('/proc'), (await statfs('/proc')).bsize);
  t.equal(await askUnitBytes('/proc/missing'), undefined);
});

t.test('a size of zero means unknown', async (t) => {
  t.same(await spaceIn({ bsize: 4096, blocks: 0, bfree: 0, bavail: 0 }, notAsked), {
    freeBytes: Infinity,
    totalBytes: Infinity,
    rootBytes: 0,
  });
});

t.test('free blocks that are not available are reserved for root', async (t) => {
  const space = await spaceIn({ ...counts, bsize: 4096, bfree: 60 }, notAsked);
  t.equal(space.rootBytes, 50 * 4096);
});

t.test('a volume fills up as its inodes run out', async (t) => {
  const ext4 = { type: 0xef53, bsize: 4096, blocks: 2 ** 20, bavail: 2 ** 20, files: 1000 };
  const freeMiB = async (more: object): Promise<number> =>
    (await spaceIn({ ...ext4, ...more }, notAsked)).freeBytes / 2 ** 20;
  t.equal(await freeMiB({ ffree: 256 }), 4096);
  t.equal(await freeMiB({ ffree: 5 }), 5);
  t.equal(await freeMiB({ ffree: 0 }), 0);
  t.equal(await freeMiB({ ffree: 0, files: 0 }), 4096, 'no limit');
  t.equal(await freeMiB({ ffree: 0, type: 0x65735546 }), 4096, 'FUSE');
});
