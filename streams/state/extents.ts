/**
 * With tiering, consecutive chunks are replaced by an extent under the key of the first: a reference to one encoded
 * chunk in a `pack` command of the log. All numbers are little-endian.
 *
 * | bytes | field                                                 |
 * | ----- | ----------------------------------------------------- |
 * | 4     | 0xffffffff, where a chunk has its number of appends   |
 * | 4     | number of stream bytes                                |
 * | 8     | log offset of the pack                                |
 * | 4     | position of the encoded chunk in the pack's payload   |
 * | 4     | length of the encoded chunk                           |
 * | 4     | its CRC-32                                            |
 */
import { identifyAcrossCopies } from '../../proto/copies.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { padded } from './stream-record.js';

const marker = 0xffff_ffff;
const extentBytes = 28;

/** Followed by the offset of a pack; the value is the number of extents that refer to it. */
const packPrefix = 'pack/';

export interface Extent {
  readonly streamBytes: number;
  readonly pack: number;
  readonly at: number;
  readonly length: number;
  readonly checksum: number;
}

/** Thrown by a read that needs an extent which is not in memory. A gateway loads it, and repeats the read. */
export class ColdData extends Error {
  static {
    identifyAcrossCopies(this, 'ColdData');
  }

  readonly key: string;
  readonly extent: Extent;

  constructor(key: string, extent: Extent) {
    super(`the data at ${key} is in the pack at offset ${extent.pack}`);
    this.key = key;
    this.extent = extent;
  }
}

export function encodeExtent({ streamBytes, pack, at, length, checksum }: Extent): Buffer {
  // Extents are long-lived, and a pooled buffer would keep its whole pool in memory.
  const value = Buffer.alloc(extentBytes);
  value.writeUInt32LE(marker, 0);
  value.writeUInt32LE(streamBytes, 4);
  value.writeBigUInt64LE(BigInt(pack), 8);
  value.writeUInt32LE(at, 16);
  value.writeUInt32LE(length, 20);
  value.writeUInt32LE(checksum, 24);
  return value;
}

/** Undefined for any other value. */
export function extentIn(value: Buffer | undefined): Extent | undefined {
  if (value?.length !== extentBytes || value.readUInt32LE(0) !== marker) return undefined;
  return {
    streamBytes: value.readUInt32LE(4),
    pack: Number(value.readBigUInt64LE(8)),
    at: value.readUInt32LE(16),
    length: value.readUInt32LE(20),
    checksum: value.readUInt32LE(24),
  };
}

export function addExtent(store: KeyValues, key: string, extent: Extent): void {
  rawOf(store).adopt(key, encodeExtent(extent));
  countReferences(store, extent.pack, 1);
}

/** Deletes any key under `data/`. */
export function removeData(store: KeyValues, key: string): void {
  const extent = extentIn(rawOf(store).borrow(key));
  if (extent !== undefined) countReferences(store, extent.pack, -1);
  store.delete(key);
}

/** Offsets of the packs that extents refer to, in ascending order. */
export function* livePacks(store: KeyValues): Generator<number, void> {
  for (const [key] of store.entries({ prefix: packPrefix }))
    yield Number(key.slice(packPrefix.length));
}

function countReferences(store: KeyValues, pack: number, change: number): void {
  const key = packPrefix + padded(pack);
  const count = (store.get<number>(key) ?? 0) + change;
  if (count === 0) store.delete(key);
  else store.set(key, count);
}
