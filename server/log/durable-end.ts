/**
 * The file `durable-end`: the offset up to which batches may have been acknowledged. It counts only while the
 * truncation record says that the log is in appending mode (docs/internals/format.md#large-writes).
 *
 * Unlike a slot file, it saves both copies with one write. That is safe because a copy lies within one sector.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Disk, DiskFile } from '../disk/disk.js';
import { blockBytes } from '../disk/disk.js';
import { replaceFile } from '../disk/json-file.js';
import { isUnreadable } from './segment-files.js';

export const durableEndName = 'durable-end';

const magic = 'LLde';
const formatVersion = 1;
const offsetAt = 8;
const clusterIdAt = 16;
const checksumAt = 48;
const copyBytes = checksumAt + 4;

export class DurableEndFile {
  readonly #file: DiskFile;
  readonly #clusterId: string;

  private constructor(file: DiskFile, clusterId: string) {
    this.#file = file;
    this.#clusterId = clusterId;
  }

  /** Replaces the file in a data directory. */
  static async create(disk: Disk, directory: string, clusterId: string): Promise<DurableEndFile> {
    await replaceFile(disk, directory, durableEndName, [Buffer.alloc(2 * blockBytes)]);
    const file = await disk.open(join(directory, durableEndName), 'write', 'blocks');
    return new DurableEndFile(file, clusterId);
  }

  /** Resolves when the offset survives a power cut. One call at a time. */
  save(offset: number): Promise<void> {
    const block = Buffer.alloc(blockBytes);
    encodeCopy(this.#clusterId, offset).copy(block);
    return this.#file.write([block, block], 0);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/** The higher of the valid copies; undefined if there is none. Writes nothing. */
export async function readDurableEnd(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<number | undefined> {
  const path = join(directory, durableEndName);
  if ((await disk.lengthOf(path)) === undefined) return undefined;
  const file = await disk.open(path, 'read');
  try {
    const copies = [await readCopy(file, 0), await readCopy(file, blockBytes)];
    const offsets = copies.flatMap((copy) => decodeCopy(clusterId, copy) ?? []);
    return offsets.length === 0 ? undefined : Math.max(...offsets);
  } finally {
    await file.close();
  }
}

async function readCopy(file: DiskFile, position: number): Promise<Buffer> {
  const copy = Buffer.alloc(copyBytes);
  try {
    await file.read(copy, position);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
  }
  return copy;
}

function encodeCopy(clusterId: string, offset: number): Buffer {
  const copy = Buffer.alloc(copyBytes);
  copy.write(magic, 0, 'latin1');
  copy.writeUInt16LE(formatVersion, 4);
  copy.writeBigUInt64LE(BigInt(offset), offsetAt);
  copy.write(clusterId, clusterIdAt, checksumAt - clusterIdAt, 'hex');
  copy.writeUInt32LE(crc32(copy.subarray(0, checksumAt)), checksumAt);
  return copy;
}

function decodeCopy(clusterId: string, copy: Buffer): number | undefined {
  const offset = Number(copy.readBigUInt64LE(offsetAt));
  const isValid = Number.isSafeInteger(offset) && copy.equals(encodeCopy(clusterId, offset));
  return isValid ? offset : undefined;
}
