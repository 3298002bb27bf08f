/**
 * Finds batches in a segment. The index has the start of a batch about every 64 KiB. For a sealed
 * segment it is kept in a file, which is a cache: if it is missing or corrupt, it is built again.
 *
 * The file: magic (4 bytes), format version (u16), zero (u16), base offset (u64), bytes of batches
 * in the segment (u64), the starts (u64 each), and the CRC-32/ISO-HDLC of all before it. Integers
 * are little-endian.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { assert } from '../../proto/errors.js';
import type { Disk, DiskFile } from '../disk/disk.js';
import { DiskError } from '../disk/disk.js';
import { corrupt, indexName, offsetAt, positionOf } from './segment.js';
import { isUnreadable, openWindow, readSegmentHeader } from './segment-files.js';
import { scanBatches } from './scan.js';
import type { BatchHeader } from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import { BatchReader } from '../../proto/batch-reader.js';
import { headerBytes } from '../../proto/limits.js';
import type { SegmentWindow } from './segment-files.js';

/** Every batch starts less than this after the preceding entry of the index. */
export const indexStepBytes = 64 * 1024;
const magic = 'LLix';
const formatVersion = 1;
const startsAt = 24;
const startBytes = 8;
const checksumBytes = 4;

export class SegmentIndex {
  readonly baseOffset: number;
  /** Ascending; the base itself is not listed. */
  readonly #starts: number[];

  constructor(baseOffset: number, starts: number[] = []) {
    this.baseOffset = baseOffset;
    this.#starts = starts;
  }

  /** Must be called for every batch, in order. Returns whether the batch became an entry. */
  add(offset: number): boolean {
    const isEntry = offset - (this.#starts.at(-1) ?? this.baseOffset) >= indexStepBytes;
    if (isEntry) this.#starts.push(offset);
    return isEntry;
  }

  /** Removes the batches from `offset` on. */
  cut(offset: number): void {
    this.#starts.length = this.countUpTo(offset - 1);
  }

  /** The last known start of a batch at `offset` or before. */
  startBefore(offset: number): number {
    assert(offset >= this.baseOffset, 'the offset lies in the segment');
    return this.#starts[this.countUpTo(offset) - 1] ?? this.baseOffset;
  }

  /** The first known start of a batch after `offset`. */
  startAfter(offset: number): number | undefined {
    return this.#starts[this.countUpTo(offset)];
  }

  encode(endOffset: number): Buffer {
    const checksumAt = startsAt + this.#starts.length * startBytes;
    const bytes = Buffer.alloc(checksumAt + checksumBytes);
    bytes.write(magic, 0, 'latin1');
    bytes.writeUInt16LE(formatVersion, 4);
    bytes.writeBigUInt64LE(BigInt(this.baseOffset), 8);
    bytes.writeBigUInt64LE(BigInt(endOffset - this.baseOffset), 16);
    this.#starts.forEach((start, i) =>
      bytes.writeBigUInt64LE(BigInt(start), startsAt + i * startBytes),
    );
    bytes.writeUInt32LE(crc32(bytes.subarray(0, checksumAt)), checksumAt);
    return bytes;
  }

  /** Undefined unless `bytes` are a valid index of this segment with this end. */
  static decode(bytes: Buffer, baseOffset: number, endOffset: number): SegmentIndex | undefined {
    const checksumAt = bytes.length - checksumBytes;
    if (checksumAt < startsAt || (checksumAt - startsAt) % startBytes !== 0) return undefined;
    const isValid =
      bytes.toString('latin1', 0, magic.length) === magic &&
      bytes.readUInt16LE(4) === formatVersion &&
      Number(bytes.readBigUInt64LE(8)) === baseOffset &&
      Number(bytes.readBigUInt64LE(16)) === endOffset - baseOffset &&
      bytes.readUInt32LE(checksumAt) === crc32(bytes.subarray(0, checksumAt));
    if (!isValid) return undefined;
    const starts: number[] = [];
    for (let at = startsAt; at < checksumAt; at += startBytes) {
      starts.push(Number(bytes.readBigUInt64LE(at)));
    }
    return new SegmentIndex(baseOffset, starts);
  }

  /** The number of entries at `offset` or before. */
  countUpTo(offset: number): number {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#starts[middle] ?? Infinity) <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Undefined if the file is missing, corrupt, or of another segment. */
export async function loadIndex(
  disk: Disk,
  directory: string,
  baseOffset: number,
  endOffset: number,
): Promise<SegmentIndex | undefined> {
  const file = await openIfThere(disk, join(directory, indexName(baseOffset)));
  if (file === undefined) return undefined;
  try {
    const bytes = Buffer.alloc(await file.length());
    const bytesRead = await file.read(bytes, 0);
    return SegmentIndex.decode(bytes.subarray(0, bytesRead), baseOffset, endOffset);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return undefined;
  } finally {
    await file.close();
  }
}

/** A truncation may remove the index while others read it. */
async function openIfThere(disk: Disk, path: string): Promise<DiskFile | undefined> {
  try {
    return await disk.open(path, 'read');
  } catch (error) {
    if (error instanceof DiskError && error.systemCode === 'ENOENT') return undefined;
    throw error;
  }
}

/** Writes the index of a sealed segment. Replaces what an earlier attempt left. */
export async function saveIndex(
  disk: Disk,
  directory: string,
  index: SegmentIndex,
  endOffset: number,
): Promise<void> {
  const path = join(directory, indexName(index.baseOffset));
  if ((await disk.lengthOf(path)) !== undefined) await disk.remove(path);
  const file = await disk.open(path, 'create');
  try {
    await file.write([index.encode(endOffset)], 0);
  } finally {
    await file.close();
  }
}

/** The index of a sealed segment: from its file, or built again by reading the segment. */
export async function readSealedIndex(
  disk: Disk,
  directory: string,
  baseOffset: number,
  segmentBytesMax: number,
): Promise<SegmentIndex> {
  const { file, window } = await openWindow(disk, directory, baseOffset);
  try {
    const endOffset = offsetAt(baseOffset, window.length);
    const saved = await loadIndex(disk, directory, baseOffset, endOffset);
    if (saved !== undefined) return saved;
    const decoded = await readSegmentHeader(window);
    if (!decoded.ok) throw corrupt(baseOffset, baseOffset, decoded.reason);
    const { chain, term } = decoded.header;
    const start = { offset: baseOffset, chain, term, timeMs: 0 };
    const index = new SegmentIndex(baseOffset);
    // The index is complete up to a corrupt batch. Reading that batch reports the corruption.
    await scanBatches(window, segmentBytesMax, start, ({ offset }) => index.add(offset));
    return index;
  } finally {
    await file.close();
  }
}

/** The header of the batch that holds the byte at `offset`; throws DATA_CORRUPT. */
export async function findBatch(
  window: Pick<SegmentWindow, 'baseOffset' | 'bytesAt'>,
  index: SegmentIndex,
  offset: number,
): Promise<BatchHeader> {
  const { baseOffset } = window;
  for (let at = index.startBefore(offset); ;) {
    const batch = new BatchReader(await window.bytesAt(positionOf(baseOffset, at), headerBytes));
    const invalid = batch.checkHeader();
    if (invalid !== undefined) throw corrupt(baseOffset, at, invalid.reason);
    if (batch.offset !== at) {
      throw corrupt(baseOffset, at, `found the batch of offset ${batch.offset}`);
    }
    const end = batchEnd(batch);
    if (offset < end) return batch.header();
    at = end;
  }
}

/** The header of the last batch before `offset`, which must be in the segment of the index. */
export async function lastBatchBefore(
  disk: Disk,
  directory: string,
  index: SegmentIndex,
  offset: number,
): Promise<BatchHeader> {
  const { file, window } = await openWindow(disk, directory, index.baseOffset);
  try {
    return await findBatch(window, index, offset - 1);
  } finally {
    await file.close();
  }
}
