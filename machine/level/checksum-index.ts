/**
 * The checksum and size of every value of a store, in memory. The disk has only the sum of the checksums. Compared when
 * the store is opened, it reveals changed, missing and outdated values alike, without changing their encoding.
 */
import { SortedKeys } from '../store/sorted-keys.js';

/** Sizes are rounded up to these units, and share one number with the checksum. */
const unitBytes = 16;
const unitsMax = 2 ** 21 - 1;
const checksumRange = 2 ** 32;

export class ChecksumIndex {
  readonly keys = new SortedKeys(true);
  /** The sum of all checksums, modulo 2^32. */
  sum = 0;
  /** The approximate size of all keys and values. */
  bytes = 0;

  checksumOf(key: string): number | undefined {
    const entry = this.keys.numberOf(key);
    return entry === undefined ? undefined : entry % checksumRange;
  }

  /** Returns the previous checksum of the key. */
  set(key: string, checksum: number, valueBytes: number): number | undefined {
    const units = Math.min(unitsMax, Math.ceil((key.length + valueBytes) / unitBytes));
    this.sum = (this.sum + checksum) >>> 0;
    this.bytes += units * unitBytes;
    return this.#subtract(this.keys.add(key, units * checksumRange + checksum));
  }

  /** Returns the previous checksum of the key. */
  delete(key: string): number | undefined {
    return this.#subtract(this.keys.delete(key));
  }

  #subtract(entry: number | undefined): number | undefined {
    if (entry === undefined) return undefined;
    const checksum = entry % checksumRange;
    this.sum = (this.sum - checksum) >>> 0;
    this.bytes -= Math.floor(entry / checksumRange) * unitBytes;
    return checksum;
  }
}
