import t from 'tap';
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  Preallocation,
  sectorBytes,
} from '../../../server/log/segment.js';
import { HardState } from '../../../server/identity/hard-state.js';
import { clusterKeyOf, loadIdentity, saveIdentity } from '../../../server/identity/identity.js';
import { SegmentIndex } from '../../../server/log/segment-index.js';
import { DurableEndFile } from '../../../server/log/durable-end.js';
import { durableEndOf, TruncationRecord } from '../../../server/log/truncation.js';
import { bytesOf, directoryVectors, paddedBytes } from '../../project/vectors.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';

const { cluster } = directoryVectors;

async function directory(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await disk.makeDirectory('/data');
  return disk;
}

async function fileOf(path: string, parts: readonly Buffer[]): Promise<MemoryDisk> {
  const disk = await directory();
  const file = await disk.open(path, 'create');
  await file.write(parts, 0);
  await file.close();
  await disk.syncDirectory('/data');
  return disk;
}

async function contentOf(disk: MemoryDisk, path: string): Promise<Buffer> {
  const file = await disk.open(path, 'read');
  const bytes = Buffer.alloc(await file.length());
  await file.read(bytes, 0);
  await file.close();
  return bytes;
}

t.test('the identity file of a directory has these bytes', async (t) => {
  const { name: clusterName, members, segmentBytesMax, founders, clusterId, lineage } = cluster;
  const definition = { clusterName, members, segmentBytesMax };
  t.same(clusterKeyOf(definition, founders), { clusterId, lineage });
  const { nodeId, incarnation, slot } = directoryVectors.identity;
  const bytes = paddedBytes(slot);
  const disk = await directory();
  const identity = { ...definition, founders, clusterId, lineage, nodeId, incarnation };
  await saveIdentity(disk, '/data', identity);
  t.same(await contentOf(disk, '/data/identity'), Buffer.concat([bytes, bytes]));
  t.same(await loadIdentity(await fileOf('/data/identity', [bytes, bytes]), '/data'), identity);
});

t.test('a segment header and the preallocated pattern have these bytes', async (t) => {
  const { header, file } = directoryVectors.segment;
  t.same(encodeSegmentHeader(header), paddedBytes(file));
  t.same(decodeSegmentHeader(paddedBytes(file), 'x'), { ok: true, header });
  const { baseOffset, sector } = directoryVectors.fill;
  const preallocation = new Preallocation(header.clusterId, baseOffset);
  const from = 8 * sectorBytes;
  t.equal(Buffer.concat(preallocation.parts(from, from + sectorBytes)).toString('hex'), sector);
  t.ok(preallocation.matches(bytesOf(sector).subarray(100), from + 100));
});

t.test('the index of a segment has these bytes', async (t) => {
  const { baseOffset, endOffset, batches, bytes } = directoryVectors.index;
  const index = new SegmentIndex(baseOffset);
  for (const offset of batches) index.add(offset);
  t.equal(index.encode(endOffset).toString('hex'), bytes);
  const read = SegmentIndex.decode(bytesOf(bytes), baseOffset, endOffset);
  t.equal(read?.encode(endOffset).toString('hex'), bytes);
});

t.test('the slots of the hard state have these bytes', async (t) => {
  const { term, vote, admitted, slot } = directoryVectors.hardState;
  const bytes = paddedBytes(slot);
  const disk = await fileOf('/data/hard-state', [bytes, bytes]);
  t.same(await HardState.peek(disk, '/data'), { term, vote, admitted });

  const other = await directory();
  const state = await HardState.create(other, '/data', { term: 0, vote: null, admitted });
  await state.save(term, vote, admitted);
  await state.close();
  t.same(await slotsWithoutCounters(other, '/data/hard-state'), [withoutCounter(bytes)]);
});

t.test('the record of a truncation has these bytes', async (t) => {
  const { offset, endOffset, slot } = directoryVectors.truncation;
  const bytes = paddedBytes(slot);
  const disk = await fileOf('/data/truncation', [bytes, bytes]);
  t.same(await TruncationRecord.peek(disk, '/data'), { offset, endOffset });

  const other = await directory();
  const record = await TruncationRecord.open(other, '/data');
  await record.write({ offset, endOffset });
  await record.close();
  t.same(await slotsWithoutCounters(other, '/data/truncation'), [withoutCounter(bytes)]);
});

t.test('the records of appending mode have these bytes', async (t) => {
  const { slot, durableEnd, copy } = directoryVectors.appending;
  const { clusterId } = directoryVectors.cluster;
  const disk = await directory();
  await (await DurableEndFile.create(disk, '/data', clusterId)).save(durableEnd);
  await (await TruncationRecord.open(disk, '/data')).beginAppending();
  t.equal(disk.contentOf('/data/durable-end').toString('hex'), copy.padEnd(8192, '0').repeat(2));
  t.same(await slotsWithoutCounters(disk, '/data/truncation'), [withoutCounter(paddedBytes(slot))]);
  t.equal(await durableEndOf(disk, '/data', clusterId), durableEnd);
});

/** How often was saved before is not part of the example; nor is the checksum that covers it. */
function withoutCounter(slot: Buffer): string {
  return Buffer.concat([slot.subarray(0, 8), slot.subarray(16, -4)]).toString('hex');
}

/** Each different one. */
async function slotsWithoutCounters(disk: MemoryDisk, path: string): Promise<string[]> {
  const bytes = await contentOf(disk, path);
  const slots = [bytes.subarray(0, 4096), bytes.subarray(4096)];
  return [...new Set(slots.map(withoutCounter))];
}
