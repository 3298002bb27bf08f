/**
 * The encoding of LevelDB's tables (its doc/table_format.md). A table ends with a footer that locates its index block,
 * whose values locate the data blocks. Each block is followed by its compression type and a masked CRC-32C.
 */
import { crc32c } from '../../proto/checksum.js';

export const footerBytes = 48;

const trailerBytes = 5;
const checksumMask = 0xa282ead8;
const snappyType = 1;

/** The position of a block in its table, including the trailer. */
export interface BlockRange {
  readonly offset: number;
  readonly end: number;
}

export function maskedChecksum(bytes: Buffer): number {
  const checksum = crc32c(bytes);
  return (((checksum >>> 15) | (checksum << 17)) + checksumMask) >>> 0;
}

/** `block` includes its trailer. */
export function matchesChecksum(block: Buffer): boolean {
  return maskedChecksum(block.subarray(0, -4)) === block.readUInt32LE(block.length - 4);
}

/** The keys and values of a block that has passed its checksum. Keys are in Latin-1, so `<` compares their bytes. */
export function* entriesIn(block: Buffer): Generator<readonly [key: string, value: Buffer], void> {
  const { content, entriesEnd } = contentOf(block);
  let key = '';
  for (const entries = new Scanner(content); entries.at < entriesEnd;) {
    const sharedBytes = entries.varint();
    const ownBytes = entries.varint();
    const valueBytes = entries.varint();
    key = key.slice(0, sharedBytes) + entries.bytes(ownBytes).toString('latin1');
    yield [key, entries.bytes(valueBytes)];
  }
}

/** The values of an index block that has passed its checksum. It skips the keys, which take most of the time. */
export function blocksIn(indexBlock: Buffer): BlockRange[] {
  const { content, entriesEnd } = contentOf(indexBlock);
  const ranges: BlockRange[] = [];
  for (const entries = new Scanner(content); entries.at < entriesEnd;) {
    entries.varint(); // the length of the shared part of the key
    const ownBytes = entries.varint();
    entries.varint(); // the length of the value
    entries.at += ownBytes;
    ranges.push(entries.blockRange());
  }
  return ranges;
}

function contentOf(block: Buffer): { content: Buffer; entriesEnd: number } {
  const stored = block.subarray(0, -trailerBytes);
  const content = block.at(-trailerBytes) === snappyType ? decompressed(stored) : stored;
  return {
    content,
    entriesEnd: content.length - 4 * (1 + content.readUInt32LE(content.length - 4)),
  };
}

/** Snappy, for a block that has passed its checksum: literals, and copies of earlier output. */
function decompressed(block: Buffer): Buffer {
  const input = new Scanner(block);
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

export class Scanner {
  at: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  integer(length: number): number {
    this.at += length;
    return this.#bytes.readUIntLE(this.at - length, length);
  }

  /** Without a length, the bytes are preceded by theirs. */
  bytes(length = this.varint()): Buffer {
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }

  blockRange(): BlockRange {
    const offset = this.varint();
    return { offset, end: offset + this.varint() + trailerBytes };
  }

  varint(): number {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.#bytes[this.at++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  }
}
