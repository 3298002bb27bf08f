/** Reads the write-ahead log of a SQLite database (sqlite.org/fileformat.html, section 4). SQLite locks no part of it. */
import { closeSync, openSync, readSync } from 'node:fs';
import { crc32 } from 'node:zlib';

const headerBytes = 32;
const frameHeaderBytes = 24;
const littleEndianMagic = 0x377f0682;

/** The committed frames of a WAL, up to the first one with a wrong checksum. */
export interface Wal {
  /** Increases by one, modulo 2^32, whenever SQLite restarts the WAL after a checkpoint. */
  readonly generation: number;
  readonly frames: number;
  /** The size of the database after the last commit. */
  readonly pageCount: number;
  /** The CRC-32 of each version of a page, oldest first, by page number. */
  readonly versions: ReadonlyMap<number, readonly number[]>;
}

/** Undefined if the file is missing or empty. */
export function walGenerationOf(path: string): number | undefined {
  return withHeader(path, (_file, header) => header.readUInt32BE(16));
}

/** Undefined if the file is missing or empty. */
export function readWal(path: string): Wal | undefined {
  return withHeader(path, (file, header) => {
    const versions = new Map<number, number[]>();
    const uncommitted: [page: number, checksum: number][] = [];
    let [frames, pageCount] = [0, 0];
    for (const frame of validFrames(file, header)) {
      uncommitted.push([frame.readUInt32BE(0), crc32(frame.subarray(frameHeaderBytes))]);
      if (frame.readUInt32BE(4) === 0) continue;
      pageCount = frame.readUInt32BE(4);
      frames += uncommitted.length;
      for (const [page, checksum] of uncommitted.splice(0))
        if (versions.get(page)?.push(checksum) === undefined) versions.set(page, [checksum]);
    }
    return { generation: header.readUInt32BE(16), frames, pageCount, versions };
  });
}

/** Each frame is valid until the next is read. */
function* validFrames(file: number, header: Buffer): Generator<Buffer, void> {
  const checksum = new WalChecksum(header.readUInt32BE(0) === littleEndianMagic);
  checksum.add(header.subarray(0, 24));
  if (!checksum.isAt(header, 24)) return;
  const frame = Buffer.alloc(frameHeaderBytes + header.readUInt32BE(8));
  for (let at = headerBytes; ; at += frame.length) {
    if (readSync(file, frame, 0, frame.length, at) < frame.length) return;
    // Frames of earlier generations have other salts.
    if (frame.compare(header, 16, 24, 8, 16) !== 0) return;
    checksum.add(frame.subarray(0, 8));
    checksum.add(frame.subarray(frameHeaderBytes));
    if (!checksum.isAt(frame, 16)) return;
    yield frame;
  }
}

/** Accumulates over the header and all frames. */
class WalChecksum {
  readonly #isLittleEndian: boolean;
  #first = 0;
  #second = 0;

  constructor(isLittleEndian: boolean) {
    this.#isLittleEndian = isLittleEndian;
  }

  add(bytes: Buffer): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let [first, second] = [this.#first, this.#second];
    for (let at = 0; at < bytes.length; at += 8) {
      first = (first + second + view.getInt32(at, this.#isLittleEndian)) | 0;
      second = (first + second + view.getInt32(at + 4, this.#isLittleEndian)) | 0;
    }
    [this.#first, this.#second] = [first, second];
  }

  isAt(bytes: Buffer, at: number): boolean {
    return bytes.readInt32BE(at) === this.#first && bytes.readInt32BE(at + 4) === this.#second;
  }
}

function withHeader<Result>(
  path: string,
  use: (file: number, header: Buffer) => Result,
): Result | undefined {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  try {
    const header = Buffer.alloc(headerBytes);
    return readSync(file, header, 0, headerBytes, 0) < headerBytes ? undefined : use(file, header);
  } finally {
    closeSync(file);
  }
}
