/**
 * Checksums of bodies. @node-rs/crc32 is three times as fast as `node:zlib`, without which a reader of
 * 1 KiB entries needs a third more CPU time. It is native code;
 * on platforms for which there is none, `node:zlib` computes the same values.
 */
import { createRequire } from 'node:module';
import * as zlib from 'node:zlib';

/** CRC-32/ISO-HDLC: that of gzip. */
type Checksum = (bytes: Uint8Array) => number;

export interface ChecksumLibrary {
  readonly name: '@node-rs/crc32' | 'node:zlib';
  readonly checksum: Checksum;
}

/** Not imported: a bundler cannot include native code. In a CommonJS bundle `import.meta` is empty. */
const loadModule = createRequire(import.meta.url ?? __filename);

export const checksumLibrary: ChecksumLibrary = loadLibrary(loadModule);

/** CRC-32C (Castagnoli), which LevelDB uses. */
export const crc32c: Checksum = loadCrc32c(loadModule);

export const bodyChecksum: Checksum = checksumLibrary.checksum;

/** Below this length, the call costs more than the checksum, and that of `node:zlib` is cheaper. */
const libraryBytesMin = 256;

/** `bodyChecksum` of the bytes between two positions. */
export function rangeChecksum(view: DataView, from: number, to: number): number {
  const bytes = new Uint8Array(view.buffer, view.byteOffset + from, to - from);
  return bytes.length < libraryBytesMin ? zlib.crc32(bytes) : bodyChecksum(bytes);
}

/** The faster of the two that `load` finds. */
export function loadLibrary(load: (name: string) => unknown): ChecksumLibrary {
  try {
    const { crc32 } = load('@node-rs/crc32') as { crc32: Checksum };
    return { name: '@node-rs/crc32', checksum: (bytes) => crc32(bytes) };
  } catch {
    return { name: 'node:zlib', checksum: (bytes) => zlib.crc32(bytes) };
  }
}

/** Native if `load` finds the library; `node:zlib` does not have this polynomial. */
export function loadCrc32c(load: (name: string) => unknown): Checksum {
  try {
    const library = load('@node-rs/crc32') as { crc32c: Checksum };
    return (bytes) => library.crc32c(bytes);
  } catch {
    const table = Uint32Array.from({ length: 256 }, (_, byte) => {
      let value = byte;
      for (let bit = 0; bit < 8; bit += 1) value = (value >>> 1) ^ (value & 1 ? 0x82f63b78 : 0);
      return value;
    });
    const step = (sum: number, byte: number): number =>
      (table[(sum ^ byte) & 255] ?? 0) ^ (sum >>> 8);
    return (bytes) => ~bytes.reduce(step, -1) >>> 0;
  }
}
