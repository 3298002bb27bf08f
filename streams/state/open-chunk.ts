/** The last chunk of a stream while small appends are added to it. Encoding it for each would copy all earlier ones. */
import type { DecodedValue } from '../../machine/store/decoded-values.js';
import type { Chunk } from './chunk-format.js';
import { decodeChunk, encodeChunk } from './chunk-format.js';
import type { Stamp } from './stamps.js';
import { stampBytes, writeStamp } from './stamps.js';

/**
 * Successive values share their buffer and their list of ends, and each uses a prefix of the stamps, the bytes and the ends. So a
 * value stays intact when a later one is derived from it, and can be extended again after a rollback.
 */
export class OpenChunk implements DecodedValue {
  /** Has the stamps, and from `#bytesAt` on the bytes. There is no space for stamps before machine version 8. */
  readonly #buffer: Buffer;
  readonly #bytesAt: number;
  readonly #ends: number[];
  /** The number of appends. */
  readonly count: number;
  readonly streamBytes: number;

  /** `value` is an encoded chunk that ends with an append. It has no spare capacity, so it is never written to. */
  static of(value: Buffer): OpenChunk {
    const { bytes, ends, stamps } = decodeChunk(0, value);
    const buffer = value.subarray(value.length - bytes.length - stamps.length);
    return new OpenChunk(buffer, stamps.length, [...ends], ends.length, bytes.length);
  }

  private constructor(
    buffer: Buffer,
    bytesAt: number,
    ends: number[],
    count: number,
    streamBytes: number,
  ) {
    this.#buffer = buffer;
    this.#bytesAt = bytesAt;
    this.#ends = ends;
    this.count = count;
    this.streamBytes = streamBytes;
  }

  get isStamped(): boolean {
    return this.#bytesAt > 0;
  }

  get length(): number {
    return 4 * (1 + this.count) + this.#stampsLength + this.streamBytes;
  }

  get #stampsLength(): number {
    return this.isStamped ? stampBytes * this.count : 0;
  }

  /** `stamp` must be given if the chunk is stamped. The space for bytes grows by doubling, up to `capacityMax`. */
  with(append: Buffer, stamp: Stamp | undefined, capacityMax: number): OpenChunk {
    const streamBytes = this.streamBytes + append.length;
    const stampsLength = stamp === undefined ? 0 : this.#stampsLength + stampBytes;
    let buffer = this.#buffer;
    let bytesAt = this.#bytesAt;
    if (bytesAt + streamBytes > buffer.length || stampsLength > bytesAt) {
      bytesAt = 2 * stampsLength;
      buffer = Buffer.allocUnsafeSlow(bytesAt + Math.min(2 * streamBytes, capacityMax));
      this.#buffer.copy(buffer, 0, 0, this.#stampsLength);
      this.#buffer.copy(buffer, bytesAt, this.#bytesAt, this.#bytesAt + this.streamBytes);
    }
    buffer.set(append, bytesAt + this.streamBytes);
    this.#ends[this.count] = streamBytes;
    if (stamp !== undefined) writeStamp(buffer, stampsLength - stampBytes, stamp);
    return new OpenChunk(buffer, bytesAt, this.#ends, this.count + 1, streamBytes);
  }

  /** The result is a view, which the caller must not modify. */
  at(start: number): Chunk {
    const ends = this.#ends.slice(0, this.count);
    return {
      start,
      end: start + this.streamBytes,
      bytes: this.#buffer.subarray(this.#bytesAt, this.#bytesAt + this.streamBytes),
      ends: start === 0 ? ends : ends.map((end) => start + end),
      stamps: this.#buffer.subarray(0, this.#stampsLength),
    };
  }

  encode(): Buffer {
    return encodeChunk(this.at(0));
  }
}
