import t from 'tap';
import { batchEnd } from '../../../proto/batch.js';
import { Recent } from '../../../server/log/recent.js';
import { Batches, bytesOf } from '../../server/log/log-fixture.js';
import { seededRandom } from '../../../testing/seeded-random.js';

/** Slabs are smaller than that, and some batches larger than a slab. */
const recentBytesMax = 600_000;
const entryBytesMax = 400_000;

t.test('pages are correct while memory is reused, and do not change afterwards', (t) => {
  const random = seededRandom(7);
  const pick = (below: number) => Math.floor(random.fraction() * below);
  const batches = new Batches();
  const recent = new Recent(recentBytesMax, 0);
  const given: { page: Buffer; expected: Buffer }[] = [];
  let wrong = 0;
  for (let step = 0; step < 60; step += 1) {
    if (step % 9 === 8) {
      const cutAt = batches.all.findLast(({ header }) => header.offset > recent.firstOffset);
      batches.truncate(cutAt?.header.offset ?? 0);
      recent.truncate(batches.endOffset);
    }
    const durableOffset = batches.endOffset - pick(2 * recentBytesMax);
    for (const batch of batches.many(1 + pick(3), 1 + pick(entryBytesMax))) {
      recent.append(batch, durableOffset);
    }
    recent.trim(durableOffset);
    const kept = batches.all.filter(({ header }) => header.offset >= recent.firstOffset);
    for (const batch of kept) {
      const { offset, bodyBytes } = batch.header;
      const copy = recent.batchAt(offset);
      if (copy === undefined || !bytesOf([copy]).equals(bytesOf([batch]))) wrong += 1;
      if (recent.headAt(offset)?.headerBytes.equals(batch.headerBytes) !== true) wrong += 1;
      const page = recent.pageFrom(offset + pick(bodyBytes), recentBytesMax, batches.endOffset);
      const inPage = kept.filter(
        ({ header }) => header.offset >= offset && batchEnd(header) <= (page?.next ?? 0),
      );
      if (page === undefined || !page.bytes.equals(bytesOf(inPage))) wrong += 1;
      else given.push({ page: page.bytes, expected: bytesOf(inPage) });
    }
  }
  t.equal(wrong, 0);
  t.ok(given.length > 100, `${given.length} pages`);
  t.equal(
    given.every(({ page, expected }) => page.equals(expected)),
    true,
  );
  t.end();
});

t.test('a truncation before everything in memory starts afresh', (t) => {
  const batches = new Batches();
  batches.many(10, entryBytesMax);
  const recent = new Recent(recentBytesMax, batches.endOffset);
  for (const batch of batches.many(2, 1000)) recent.append(batch, 0);
  batches.truncate(batches.all[3]?.header.offset ?? 0);
  recent.truncate(batches.endOffset);
  t.equal(recent.firstOffset, batches.endOffset);
  const [first] = batches.many(1, entryBytesMax);
  if (first === undefined) throw new Error('there is one');
  recent.append(first, 0);
  const page = recent.pageFrom(first.header.offset, 1, batches.endOffset);
  t.equal(page?.bytes.equals(bytesOf([first])), true);
  t.equal(recent.batchAt(first.header.offset - 1), undefined);
  t.end();
});

t.test('a truncation leaves the bytes of a write in flight as they were', (t) => {
  const batches = new Batches();
  const recent = new Recent(recentBytesMax, 0);
  for (const batch of batches.many(20, entryBytesMax)) recent.append(batch, 0);
  const inFlight = recent.viewsOf(0, batches.endOffset);
  const before = batches.bytes;
  const cutAt = batches.all[10]?.header.offset ?? 0;
  batches.truncate(cutAt);
  recent.truncate(cutAt);
  for (const batch of batches.many(20, entryBytesMax)) recent.append(batch, 0);
  t.equal(Buffer.concat(inFlight).equals(before), true);
  t.equal(Buffer.concat(recent.viewsOf(0, batches.endOffset)).equals(batches.bytes), true);
  t.end();
});

t.test('memory is bounded, except for batches that are not durable', (t) => {
  const batches = new Batches();
  const recent = new Recent(recentBytesMax, 0);
  const arrayBuffers = () => {
    // What one collection has found is freed beside the program, and counted by the next.
    for (let i = 0; i < 2; i += 1) globalThis.gc?.();
    return process.memoryUsage().arrayBuffers;
  };
  const entry = batches.next(50_000);
  const before = arrayBuffers();
  let offset = 0;
  for (let count = 0; count < 200; count += 1) {
    recent.append({ ...entry, header: { ...entry.header, offset } }, 0);
    offset = batchEnd({ ...entry.header, offset });
  }
  t.equal(recent.firstOffset, 0, 'nothing is durable');
  recent.trim(offset);
  t.ok(offset - recent.firstOffset <= recentBytesMax);
  t.ok(arrayBuffers() - before < 5 * recentBytesMax, 'what is kept, and what is used again');
  t.end();
});
