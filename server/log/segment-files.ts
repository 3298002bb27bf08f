/** Finds segment files, and reads them from front to back. */
import { join } from 'node:path';
import { logPages } from '../../proto/buffer-owners.js';
import type { Disk, DiskFile } from '../disk/disk.js';
import { DiskError } from '../disk/disk.js';
import type { DecodedSegmentHeader } from './segment.js';
import {
  corrupt,
  decodeSegmentHeader,
  fileHeaderBytes,
  offsetAt,
  parseName,
  sectorBytes,
  segmentName,
} from './segment.js';

/** Base offsets, ascending. `directory` holds the segments. */
export async function listSegments(disk: Disk, directory: string): Promise<number[]> {
  const bases: number[] = [];
  for (const name of await disk.list(directory)) {
    const parsed = parseName(name);
    if (parsed?.type === 'segment') bases.push(parsed.baseOffset);
  }
  return bases.toSorted((left, right) => left - right);
}

/** Oldest first, so that a crash leaves a log without a gap. Segments of one node have no other names. */
export async function removeSegmentsBefore(
  disk: Disk,
  directory: string,
  offset: number,
): Promise<void> {
  const names = await disk.list(directory);
  const trimmed = names.filter((name) => (parseName(name)?.baseOffset ?? Infinity) < offset);
  if (trimmed.length === 0) return;
  for (const name of trimmed) await disk.remove(join(directory, name));
  await disk.syncDirectory(directory);
}

/** Opens a segment for reading; the caller closes it. Throws DATA_CORRUPT if it is missing. */
export async function openSegmentFile(
  disk: Disk,
  directory: string,
  baseOffset: number,
): Promise<DiskFile> {
  try {
    return await disk.open(join(directory, segmentName(baseOffset)), 'read');
  } catch (error) {
    const missing = error instanceof DiskError && error.systemCode === 'ENOENT';
    if (!missing) throw error;
    throw corrupt(baseOffset, baseOffset, 'the file is missing', error);
  }
}

/** The caller closes the file. Throws DATA_CORRUPT if it is missing. */
export async function openWindow(
  disk: Disk,
  directory: string,
  baseOffset: number,
): Promise<{ file: DiskFile; window: SegmentWindow }> {
  const file = await openSegmentFile(disk, directory, baseOffset);
  try {
    return { file, window: new SegmentWindow(file, baseOffset, await file.length()) };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Throws FORMAT_UNKNOWN for another version. */
export async function readSegmentHeader(window: SegmentWindow): Promise<DecodedSegmentHeader> {
  const bytes = await window.bytesAt(0, fileHeaderBytes);
  return decodeSegmentHeader(bytes, segmentName(window.baseOffset));
}

/** The buffer size for scanning a whole segment. */
export const scanChunkBytes = 2 ** 20;

/** Replaces bytes that the disk cannot read. It is neither a batch, nor zeros, nor the pattern. */
const unreadableByte = 0xff;

export const unreadableReason = 'the disk cannot read it';

const nothing = Buffer.alloc(0);

/** A segment file, read from front to back through a buffer of bounded size. */
export class SegmentWindow {
  readonly baseOffset: number;
  /** The length of the file, in bytes, when the window was opened. */
  readonly length: number;
  readonly #file: DiskFile;
  readonly #chunkBytes: number;
  #buffer: Buffer = nothing;
  #position = 0;
  /** Positions of the sectors in the buffer that could not be read. */
  #unreadable: number[] = [];

  constructor(file: DiskFile, baseOffset: number, length: number, chunkBytes = scanChunkBytes) {
    this.#file = file;
    this.baseOffset = baseOffset;
    this.length = length;
    this.#chunkBytes = chunkBytes;
  }

  /**
   * The `count` bytes at `position`, or fewer if the file ends. The memory is not reused, so callers may
   * keep views of it. A sector that cannot be read is filled with `unreadableByte`.
   */
  async bytesAt(position: number, count: number): Promise<Buffer> {
    return (await this.bytesFrom(position, count)).subarray(0, count);
  }

  /** Like `bytesAt`, but also returns the bytes that follow in the buffer. */
  async bytesFrom(position: number, count: number): Promise<Buffer> {
    const wanted = Math.min(count, Math.max(0, this.length - position));
    if (wanted === 0) return nothing;
    let at = position - this.#position;
    if (at < 0 || at + wanted > this.#buffer.length) {
      const bytes = Math.min(Math.max(wanted, this.#chunkBytes), this.length - position);
      await this.#fillBuffer(position, bytes);
      at = 0;
    }
    return this.#buffer.subarray(at);
  }

  /** Whether the disk could read these bytes, which were returned last. */
  isReadable(position: number, count: number): boolean {
    return !this.#unreadable.some((at) => at < position + count && at + sectorBytes > position);
  }

  async #fillBuffer(position: number, count: number): Promise<void> {
    const buffer = Buffer.allocUnsafeSlow(count);
    this.#unreadable = [];
    this.#position = position;
    try {
      this.#buffer = buffer.subarray(0, await this.#file.read(buffer, position));
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      this.#buffer = await this.#readBySector(buffer, position);
    }
  }

  async #readBySector(buffer: Buffer, position: number): Promise<Buffer> {
    for (let at = 0; at < buffer.length;) {
      const count = Math.min(buffer.length - at, sectorBytes - ((position + at) % sectorBytes));
      const sector = buffer.subarray(at, at + count);
      try {
        const bytesRead = await this.#file.read(sector, position + at);
        if (bytesRead < count) return buffer.subarray(0, at + bytesRead);
      } catch (error) {
        if (!isUnreadable(error)) throw error;
        sector.fill(unreadableByte);
        this.#unreadable.push(position + at - ((position + at) % sectorBytes));
      }
      at += count;
    }
    return buffer;
  }
}

/** The bytes at `position`, or fewer if the file ends, in new memory. Throws DATA_CORRUPT. */
export async function readSegment(
  file: DiskFile,
  baseOffset: number,
  position: number,
  count: number,
): Promise<Buffer> {
  const bytes = logPages.allocateUnpooled(count);
  try {
    return bytes.subarray(0, await file.read(bytes, position));
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    throw corrupt(baseOffset, offsetAt(baseOffset, position), unreadableReason, error);
  }
}

/** Whether the disk has lost these bytes. Other errors mean that it has failed as a whole. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof DiskError && error.systemCode === 'EIO';
}
