/**
 * The file beside a SQLite database that has the CRC-32 of each of its pages, after a header. All fields have 4 bytes,
 * little-endian. The header has the checksum of the owner's name, the page size, the fields of `WalPosition`, and its
 * own checksum.
 */
import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  ftruncateSync,
  openSync,
  readFileSync,
  writeSync,
} from 'node:fs';
import { crc32 } from 'node:zlib';
import { closedFileMode } from '../../common/creation-mode.js';

const headerBytes = 24;
const hasGenerationFlag = 1;
const isCheckpointedFlag = 2;

/** The point in the WAL that the checksums describe. */
export interface WalPosition {
  /** Undefined if there was no WAL. */
  readonly generation: number | undefined;
  /** The frames of that generation that the checksums include. */
  readonly frames: number;
  /** Whether those were all, so that the next generation may begin. */
  readonly isCheckpointed: boolean;
}

export interface ChecksumRecord {
  readonly pageBytes: number;
  position: WalPosition;
  /** By page number minus one. 0 or absent for a page that SQLite has never written. */
  readonly sums: number[];
}

export const checksumPathOf = (path: string): string => `${path}.checksum`;

/** Undefined if the file is missing, has an incomplete header, or is another machine's. */
export function readChecksums(path: string, owner: string): ChecksumRecord | undefined {
  if (!existsSync(checksumPathOf(path))) return undefined;
  const bytes = readFileSync(checksumPathOf(path));
  const fields = Array.from({ length: bytes.length >> 2 }, (_, at) => bytes.readUInt32LE(4 * at));
  const [ownerSum, pageBytes = 0, generation, frames = 0, flags = 0, checksum] = fields;
  if (ownerSum !== crc32(owner) || checksum !== crc32(bytes.subarray(0, headerBytes - 4)))
    return undefined;
  const position = {
    generation: flags & hasGenerationFlag ? generation : undefined,
    frames,
    isCheckpointed: (flags & isCheckpointedFlag) !== 0,
  };
  return { pageBytes, position, sums: fields.slice(headerBytes / 4) };
}

/** Writes the checksums of `pages`, or of all. The header follows them, so it never claims more than the file has. */
export function writeChecksums(
  path: string,
  owner: string,
  { pageBytes, position, sums }: ChecksumRecord,
  pages: readonly number[] | 'all',
): void {
  const file = openSync(
    checksumPathOf(path),
    constants.O_WRONLY | constants.O_CREAT,
    closedFileMode,
  );
  const write = (fields: readonly number[], at: number): void => {
    if (writeSync(file, encoded(fields), 0, 4 * fields.length, at) < 4 * fields.length)
      throw new Error(`short write to ${checksumPathOf(path)}`);
  };
  try {
    if (pages === 'all') write(sums, headerBytes);
    else for (const page of pages) write([sums[page - 1] ?? 0], headerBytes + 4 * (page - 1));
    if (pages.length > 0) {
      ftruncateSync(file, headerBytes + 4 * sums.length);
      fdatasyncSync(file);
    }
    const { generation, frames, isCheckpointed } = position;
    const flags =
      (generation === undefined ? 0 : hasGenerationFlag) |
      (isCheckpointed ? isCheckpointedFlag : 0);
    const header = [crc32(owner), pageBytes, generation ?? 0, frames, flags];
    write([...header, crc32(encoded(header))], 0);
  } finally {
    closeSync(file);
  }
}

function encoded(fields: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * fields.length);
  for (let at = 0; at < fields.length; at += 1) bytes.writeUInt32LE(fields[at] ?? 0, 4 * at);
  return bytes;
}
