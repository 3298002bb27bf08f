/**
 * Checksums of bodies. @node-rs/crc32 is three times as fast as `node:zlib`, without which a reader of
 * 1 KiB entries needs a third more CPU time (docs/internals/design.md). It is native code;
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
export const checksumLibrary: ChecksumLibrary = loadLibrary(
  createRequire(import.meta.url ?? __filename),
);

export const bodyChecksum: Checksum = checksumLibrary.checksum;

/** The faster of the two that `load` finds. */
export function loadLibrary(load: (name: string) => unknown): ChecksumLibrary {
  try {
    const { crc32 } = load('@node-rs/crc32') as { crc32: Checksum };
    return { name: '@node-rs/crc32', checksum: (bytes) => crc32(bytes) };
  } catch {
    return { name: 'node:zlib', checksum: (bytes) => zlib.crc32(bytes) };
  }
}
