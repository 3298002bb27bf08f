/** Restore and verify, on intact, damaged and changing archives. */
import assert from 'node:assert/strict';
import t from 'tap';
import { batchEnd } from '../../../proto/batch.js';
import { verifyArchive } from '../../../server/offline/archive-verify.js';
import { archiveEndIfAhead } from '../../../server/offline/archived-lineages.js';
import type { Problem } from '../../../server/offline/verify-directory.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { flipBit } from '../../support/s3-proxy.js';
import { fc, runs } from '../../support/seeds.js';
import { BuiltArchive } from './built-archive.js';
import { directory, restore } from './restore-built.js';

async function problemsOf(archive: BuiltArchive): Promise<Problem[]> {
  return (await archive.clock.run(verifyArchive(archive))).flatMap(({ problems }) => problems);
}

t.test('a restore downloads only what follows the newest base, and uploads nothing', async (t) => {
  const archive = await BuiltArchive.create();
  const disk = new MemoryDisk();
  const shares: number[] = [];
  t.same(await restore(archive, { onProgress: (done, total) => shares.push(done / total) }, disk), {
    firstOffset: 0,
    localOffset: archive.offsetOf(4),
    endOffset: archive.end,
    lastTimeMs: 25_000,
    sourceLineage: 7,
  });
  t.same([shares[0], shares.at(-1)], [0, 1]);
  t.has(await verifyDirectory(disk, directory), { ok: true, clusterName: 'new' });
  t.has(await archive.clock.run(verifyArchive(archive)), [
    { ok: true, segments: 7, entries: 24, bytes: archive.end, endOffset: archive.end },
  ]);
  t.has(archive.store.calls, { put: 0, copy: 0, delete: 0 });
  await t.rejects(restore(archive, {}, disk), { code: 'DIRECTORY_NOT_EMPTY' });
});

t.test('a restore point keeps exactly the batches up to it', async (t) => {
  const archive = await BuiltArchive.create();
  for (const { header } of archive.batches.filter((_, index) => index > 0 && index % 6 < 2)) {
    const { offset, timeMs } = header;
    const end = batchEnd(header);
    const ends: number[] = [];
    for (const until of [
      { offset: end },
      { timeMs },
      { offset: end - 1 },
      { timeMs: timeMs - 1 },
    ]) {
      ends.push((await restore(archive, { until })).endOffset);
    }
    t.same(ends, [end, end, offset, offset]);
  }
  await t.rejects(restore(archive, { until: { timeMs: 999 } }), { code: 'OFFSET_TRIMMED' });
  await t.rejects(restore(archive, { until: { offset: archive.end + 1 } }), {
    code: 'OFFSET_BEYOND_END',
  });
});

t.test('a trim can be undone until its objects are deleted, which is not damage', async (t) => {
  const archive = await BuiltArchive.create();
  const { names, store } = archive;
  const until = { offset: archive.end };
  await archive.trim(3);
  const firstOffset = archive.offsetOf(3);
  t.has(await restore(archive), { firstOffset });
  t.has(await restore(archive, { until }), { firstOffset: 0 });
  for (const name of [
    names.base(0),
    names.base(archive.offsetOf(2)),
    names.segment(0),
    names.index(archive.offsetOf(1)),
  ]) {
    store.objects.delete(name);
  }
  t.has(await restore(archive, { until }), { firstOffset });
  await t.rejects(restore(archive, { until: { timeMs: 2000 } }), {
    code: 'OFFSET_TRIMMED',
    firstOffset,
  });
  t.same(await problemsOf(archive), []);
  store.objects.delete(names.base(firstOffset));
  await t.rejects(restore(archive), /base-\d+: the object is missing.* --from/);
  t.has(await problemsOf(archive), [{ file: names.base(firstOffset) }]);
});

t.test('tails may overlap, and may be replaced while they are read', async (t) => {
  const archive = await BuiltArchive.create();
  const { store, batches, end } = archive;
  for (const name of archive.tails) store.objects.delete(name);
  const offsetOf = (index: number): number => batches.at(index)?.header.offset ?? NaN;
  archive.putTail(offsetOf(-3), offsetOf(-1));
  archive.putTail(offsetOf(-2), end);
  t.has(await restore(archive), { endOffset: end });
  store.onRequest = (_operation, name) => {
    while (archive.tails.includes(name)) archive.append();
  };
  t.has(await restore(archive), { endOffset: end });
  t.ok(archive.end > end);
  t.same(await problemsOf(archive), []);
});

t.test('every gap is an error whose remedy restores the rest', async (t) => {
  for (let piece = 0; piece <= 7; piece++) {
    const archive = await BuiltArchive.create();
    const offset = archive.offsetOf(piece);
    archive.store.objects.delete(
      piece < 7 ? archive.names.segment(offset) : String(archive.tails[0]),
    );
    archive.store.objects.delete(archive.names.base(0));
    t.match(await problemsOf(archive), [{ offset, reason: /missing/ }]);
    const disk = new MemoryDisk();
    const from = archive.offsetOf(piece < 2 ? 2 : 4);
    const [flag, options, expected] =
      piece < 4
        ? [`--from ${from}`, { from }, { firstOffset: from, endOffset: archive.end }]
        : [`--until ${offset}`, { until: { offset } }, { firstOffset: 0, endOffset: offset }];
    const message = new RegExp(`offsets ${offset} to \\d+ are missing.* ${flag}$`);
    await t.rejects(restore(archive, {}, disk), { code: 'DATA_CORRUPT', message });
    t.has(await restore(archive, options, disk), expected);
  }
});

t.test(
  'verify finds any flipped bit or truncation, and restore is complete or fails',
  async (t) => {
    const property = fc.asyncProperty(
      fc.nat(),
      fc.nat(),
      fc.boolean(),
      async (pick, at, truncates) => {
        const archive = await BuiltArchive.create();
        const { objects } = archive.store;
        // The state at offset 0 is computed, not read.
        objects.delete(archive.names.base(0));
        const [name, bytes] = [...objects][pick % objects.size] ?? assert.fail();
        if (truncates) objects.set(name, bytes.subarray(0, at % bytes.length));
        else flipBit(bytes, at % bytes.length);
        const files = (await problemsOf(archive)).map(({ file }) => file);
        assert.ok(
          files.some((file) => file.startsWith(name.replace('.segment', ''))),
          name,
        );
        await restore(archive).then(
          ({ firstOffset, endOffset }) =>
            assert.deepEqual([firstOffset, endOffset], [0, archive.end]),
          ({ code }: { code: string }) => assert.equal(code, 'DATA_CORRUPT'),
        );
      },
    );
    await t.resolves(fc.assert(property, { numRuns: runs(20, 300) }));
  },
);

t.test('a batch may be larger than one download', async (t) => {
  const archive = await BuiltArchive.create();
  archive.append(8 * 2 ** 20);
  t.has(await archive.clock.run(verifyArchive(archive)), [{ ok: true, endOffset: archive.end }]);
});

t.test('a missing index is only noted', async (t) => {
  const archive = await BuiltArchive.create();
  archive.store.objects.delete(archive.names.index(0));
  t.match(await archive.clock.run(verifyArchive(archive)), [
    { ok: true, notes: [/index is missing/] },
  ]);
});

t.test('an older base replaces a corrupt one', async (t) => {
  const archive = await BuiltArchive.create();
  archive.store.objects.set(archive.names.base(archive.offsetOf(4)), Buffer.from('corrupt'));
  t.has(await restore(archive), { localOffset: archive.offsetOf(2), endOffset: archive.end });
});

t.test('failed and corrupted downloads are repeated, but not forever', async (t) => {
  const archive = await BuiltArchive.create();
  const { store } = archive;
  const faults = [{}, { lostReply: 1 }, { corruptBody: 1 }];
  let requests = 0;
  store.onRequest = () => (store.faults = faults[requests++ % faults.length] ?? {});
  t.has(await restore(archive), { localOffset: archive.offsetOf(4), endOffset: archive.end });
  requests = 0;
  t.same(await problemsOf(archive), []);
  store.onRequest = () => (store.faults = { hang: 1 });
  await t.rejects(restore(archive), { code: 'UNAVAILABLE', message: /timed out/ });
});

t.test('several lineages require a choice', async (t) => {
  const [archive, other] = [await BuiltArchive.create(7), await BuiltArchive.create(8)];
  const { objects } = archive.store;
  for (const [name, bytes] of other.store.objects) objects.set(name, bytes);
  await t.rejects(
    restore(archive),
    /2 lineages; set --lineage to 7 \(cluster orders, .*00:25.000Z\) or 8/,
  );
  await t.rejects(restore(archive, { lineage: 9 }), /has no lineage 9/);
  t.has(await restore(archive, { lineage: 7 }), { sourceLineage: 7 });
  t.has(await archive.clock.run(verifyArchive(archive)), [{ lineage: 7 }, { lineage: 8 }]);
  objects.delete(other.names.manifest);
  await t.rejects(restore(archive), /or 8 \(not restorable\)/);
  await t.rejects(restore(archive, { lineage: 8 }), /8\/backup is missing/);
  objects.clear();
  await t.rejects(restore(archive), { code: 'INVALID_ARGUMENT', message: /contains no archive/ });
});

t.test('an archive is ahead of a shorter log, and of one with an older term', async (t) => {
  const archive = await BuiltArchive.create();
  const {
    end,
    names: { clusterId, lineage },
  } = archive;
  const ahead = (endOffset: number, lastTerm: number): Promise<number | undefined> =>
    archive.clock.run(archiveEndIfAhead(archive, { clusterId, lineage, endOffset, lastTerm }));
  t.same(
    [await ahead(end - 1, 1), await ahead(end, 1), await ahead(end + 1, 0)],
    [end, undefined, end],
  );
});
