import t from 'tap';
import {
  clusterKeyOf,
  loadIdentity,
  repairIdentity,
  saveIdentity,
} from '../../../server/identity/identity.js';
import { createSlots, readSlots } from '../../../server/disk/slot-file.js';
import { atEveryCrash } from '../disk/crash-points.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { someIdentity } from './identity-fixture.js';

const path = '/data/identity';
const slotBytes = 4096;
const fileBytes = 2 * slotBytes;
const format = { fileName: 'identity', magic: 'LLid', version: 2 };
async function emptyDisk(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await disk.makeDirectory('/data');
  return disk;
}

async function createdDisk(): Promise<MemoryDisk> {
  const disk = await emptyDisk();
  await saveIdentity(disk, '/data', someIdentity);
  return disk;
}

async function cutTo(length: number): Promise<MemoryDisk> {
  const disk = await createdDisk();
  const file = await disk.open(path, 'write');
  await file.truncate(length);
  await file.close();
  return disk;
}

t.test('an identity is loaded as it was saved', async (t) => {
  const disk = await emptyDisk();
  t.equal(await loadIdentity(disk, '/data'), undefined);
  await saveIdentity(disk, '/data', someIdentity);
  t.same(await loadIdentity(disk, '/data'), someIdentity);
});

t.test('only a cluster that began at version 14 or later has format version 3', async (t) => {
  for (const [bootstrapVersion, version] of [
    [13, 2],
    [14, 3],
  ] as const) {
    const [disk, identity] = [await emptyDisk(), { ...someIdentity, bootstrapVersion }];
    await saveIdentity(disk, '/data', identity);
    await repairIdentity(disk, '/data');
    t.same(await readSlots(disk, '/data', { ...format, version }), identity);
    t.same(await loadIdentity(disk, '/data'), identity);
  }
});

t.test('the identity of the largest cluster fits into a slot', async (t) => {
  const members = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((letter) => letter.repeat(32));
  const largest = {
    ...someIdentity,
    lineage: 2 ** 48 - 1,
    clusterName: 'n'.repeat(32),
    nodeId: 'g'.repeat(32),
    members,
    founders: Object.fromEntries(members.map((id) => [id, 'f'.repeat(32)])),
    segmentBytesMax: 2 ** 30,
    incarnation: 2 ** 48 - 1,
  };
  const disk = await emptyDisk();
  await saveIdentity(disk, '/data', largest);
  t.same(await loadIdentity(disk, '/data'), largest);
});

t.test('two clusters of one name have different ids if any disk differs', async (t) => {
  const key = clusterKeyOf(someIdentity, someIdentity.founders);
  t.match(key, { clusterId: /^[0-9a-f]{64}$/, lineage: Number });
  for (const id of someIdentity.members) {
    const other = clusterKeyOf(someIdentity, { ...someIdentity.founders, [id]: 'ff'.repeat(16) });
    t.not(other.clusterId, key.clusterId);
    t.not(other.lineage, key.lineage);
  }
});

t.test('a crash while the identity is created leaves a complete one or none', async (t) => {
  const crashes = await atEveryCrash(
    emptyDisk,
    (disk) => saveIdentity(disk, '/data', someIdentity),
    async (survivor) => {
      const left = await loadIdentity(survivor, '/data');
      if (left === undefined) await saveIdentity(survivor, '/data', someIdentity);
      t.equal((await loadIdentity(survivor, '/data'))?.nodeId, 'b');
    },
  );
  t.ok(crashes > 4);
});

t.test('a crash while the incarnation is replaced leaves the old one or the new', async (t) => {
  let finished = false;
  const crashes = await atEveryCrash(
    async () => {
      const disk = await emptyDisk();
      await saveIdentity(disk, '/data', someIdentity);
      finished = false;
      return disk;
    },
    async (disk) => {
      await saveIdentity(disk, '/data', { ...someIdentity, incarnation: 77 });
      finished = true;
    },
    async (survivor) => {
      const left = await loadIdentity(survivor, '/data');
      const incarnation = finished || left?.incarnation === 77 ? 77 : 1;
      t.same(left, { ...someIdentity, incarnation });
    },
  );
  t.ok(crashes > 4);
});

t.test('a corrupt identity can be replaced', async (t) => {
  const disk = await emptyDisk();
  await saveIdentity(disk, '/data', someIdentity);
  for (const slot of [0, 1]) disk.flipBit(path, slot * slotBytes + 30);
  const replaced = { ...someIdentity, incarnation: 77 };
  await saveIdentity(disk, '/data', replaced);
  t.same(await loadIdentity(disk.crash(), '/data'), replaced);
});

/** Most of a slot is zeros, of which a sample is enough. */
function nextPosition(position: number): number {
  const inSlot = position % slotBytes;
  return position + (inSlot > 400 && inSlot < slotBytes - 100 ? 61 : 1);
}

t.test('a flipped bit anywhere in the file loses nothing and is repaired', async (t) => {
  const disk = await createdDisk();
  const whole = disk.contentOf(path);
  t.equal(whole.length, fileBytes);
  const created = await loadIdentity(disk, '/data');
  for (let position = 0; position < fileBytes; position = nextPosition(position)) {
    disk.flipBit(path, position, position % 8);
    const damaged = disk.contentOf(path);
    const loaded = await loadIdentity(disk, '/data');
    if (JSON.stringify(loaded) !== JSON.stringify(created)) t.fail(`lost with byte ${position}`);
    if (!disk.contentOf(path).equals(damaged)) t.fail('loading has written something');
    await repairIdentity(disk, '/data');
    if (!disk.contentOf(path).equals(whole)) t.fail(`byte ${position} is not repaired`);
  }
  t.same(await loadIdentity(disk.crash(), '/data'), created);
});

t.test('a crash while one copy is repaired leaves the other one intact', async (t) => {
  for (const slot of [0, 1]) {
    let finished = false;
    const crashes = await atEveryCrash(
      async () => {
        const disk = await createdDisk();
        disk.flipBit(path, slot * slotBytes + 30);
        finished = false;
        return disk;
      },
      async (disk) => {
        await repairIdentity(disk, '/data');
        finished = true;
      },
      async (survivor) => {
        t.equal((await loadIdentity(survivor, '/data'))?.nodeId, 'b');
        if (!finished) return;
        // The repaired copy makes up for the loss of the other copy.
        survivor.flipBit(path, (1 - slot) * slotBytes + 30);
        t.equal((await loadIdentity(survivor, '/data'))?.nodeId, 'b');
      },
    );
    t.ok(crashes > 2);
  }
});

t.test('two corrupt copies are rejected', async (t) => {
  const disk = await createdDisk();
  for (const position of [0, 4, 9, 17, 30, 3000, 4095]) {
    disk.flipBit(path, position);
    disk.flipBit(path, slotBytes + position);
    const damaged = disk.contentOf(path);
    const error = { code: 'DATA_CORRUPT', message: path };
    await t.rejects(loadIdentity(disk, '/data'), error);
    await t.rejects(repairIdentity(disk, '/data'), error);
    t.ok(disk.contentOf(path).equals(damaged), 'and nothing is written');
    disk.flipBit(path, position);
    disk.flipBit(path, slotBytes + position);
  }
  t.ok(await loadIdentity(disk, '/data'));
});

t.test('a file cut short is repaired if one copy is intact', async (t) => {
  const whole = (await createdDisk()).contentOf(path);
  for (const length of [slotBytes, slotBytes + 1, fileBytes - 1]) {
    const disk = await cutTo(length);
    await repairIdentity(disk, '/data');
    t.ok(disk.crash().contentOf(path).equals(whole), `${length} bytes`);
  }
  for (const length of [0, 1, 20, slotBytes - 1]) {
    const disk = await cutTo(length);
    await t.rejects(loadIdentity(disk, '/data'), { code: 'DATA_CORRUPT' }, `${length} bytes`);
  }
});

t.test('an unknown format version is rejected', async (t) => {
  const disk = await emptyDisk();
  await createSlots(disk, '/data', { ...format, version: 4 }, { anything: true });
  await t.rejects(loadIdentity(disk, '/data'), { code: 'FORMAT_UNKNOWN', message: 'version 4' });
});

t.test('another file in the same format is not taken for an identity', async (t) => {
  const disk = await emptyDisk();
  await createSlots(disk, '/data', { ...format, magic: 'LLhs' }, { anything: true });
  await t.rejects(loadIdentity(disk, '/data'), { code: 'DATA_CORRUPT' });
});

t.test('invalid fields with a correct checksum are rejected', async (t) => {
  const good = someIdentity;
  const nonsense = [
    null,
    [],
    { ...good, members: 'a' },
    { ...good, members: [1] },
    { ...good, incarnation: -1 },
    { ...good, nodeId: undefined },
    { ...good, founders: { a: 1 } },
    { ...good, lineage: null },
  ];
  for (const value of nonsense) {
    const disk = await emptyDisk();
    await createSlots(disk, '/data', format, value);
    await t.rejects(loadIdentity(disk, '/data'), { code: 'DATA_CORRUPT' });
  }
});
