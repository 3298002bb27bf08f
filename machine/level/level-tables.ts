/**
 * Verifies the block checksums of LevelDB's tables before it opens them. classic-level never does, and LevelDB aborts
 * the process on some damaged blocks, which would happen again at every start.
 *
 * A table ends with a footer that locates its index block, whose values locate the data blocks. Each block is followed
 * by its compression type and a masked CRC-32C (LevelDB's doc/table_format.md).
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '../../proto/checksum.js';
import { StoreDamaged } from '../failures.js';

const footerBytes = 48;
const magic = 0xdb4775248b80fb57n;
const checksumMask = 0xa282ead8;
const snappyType = 1;

/** Throws StoreDamaged. */
export async function verifyTables(directory: string): Promise<void> {
  // LevelDB reports a directory or file that cannot be read.
  const names = await readdir(directory).catch(() => []);
  for (const name of names.filter((each) => /^\d+\.(ldb|sst)$/.test(each))) {
    const table = await readFile(join(directory, name)).catch(() => undefined);
    if (table !== undefined && !isIntact(table))
      throw new StoreDamaged(`table ${name} does not match its checksums`);
  }
}

function isIntact(table: Buffer): boolean {
  // A crash leaves incomplete tables, which LevelDB deletes. It rejects such a table itself if it needs it.
  if (table.length < footerBytes || table.readBigUInt64LE(table.length - 8) !== magic) return true;
  const footer = new Scanner(table, table.length - footerBytes);
  const metaBlock = nextBlock(table, footer);
  const indexBlock = nextBlock(table, footer);
  if (metaBlock === undefined || indexBlock === undefined) return false;
  const content = indexBlock.subarray(0, -1);
  const index = indexBlock.at(-1) === snappyType ? decompressed(content) : content;
  const entriesEnd = index.length - 4 * (1 + index.readUInt32LE(index.length - 4));
  for (const entries = new Scanner(index, 0); entries.at < entriesEnd;) {
    entries.varint(); // the length of the shared key prefix
    const keyBytes = entries.varint();
    entries.varint(); // the length of the value
    entries.at += keyBytes;
    if (nextBlock(table, entries) === undefined) return false;
  }
  return true;
}

/** Reads an offset and a length. Returns that block with its type byte, if it matches its checksum. */
function nextBlock(table: Buffer, handles: Scanner): Buffer | undefined {
  const offset = handles.varint();
  const end = offset + handles.varint() + 1;
  if (end + 4 > table.length) return undefined;
  const block = table.subarray(offset, end);
  const checksum = crc32c(block);
  const masked = (((checksum >>> 15) | (checksum << 17)) + checksumMask) >>> 0;
  return masked === table.readUInt32LE(end) ? block : undefined;
}

/** Snappy, for a block that has passed its checksum: literals, and copies of earlier output. */
function decompressed(block: Buffer): Buffer {
  const input = new Scanner(block, 0);
  const output = Buffer.alloc(input.varint());
  for (let at = 0; input.at < block.length;) {
    const tag = input.integer(1);
    const [type, size] = [tag & 3, tag >>> 2];
    if (type === 0) {
      const length = 1 + (size < 60 ? size : input.integer(size - 59));
      at += block.copy(output, at, input.at, (input.at += length));
      continue;
    }
    const distance =
      type === 1 ? (size >>> 3) * 256 + input.integer(1) : input.integer(2 * type - 2);
    // The source may overlap what is being written.
    for (const end = at + (type === 1 ? 4 + (size & 7) : 1 + size); at < end; at += 1)
      output[at] = output[at - distance] ?? 0;
  }
  return output;
}

class Scanner {
  at: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, at: number) {
    this.#bytes = bytes;
    this.at = at;
  }

  integer(length: number): number {
    this.at += length;
    return this.#bytes.readUIntLE(this.at - length, length);
  }

  varint(): number {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.#bytes[this.at++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  }
}
