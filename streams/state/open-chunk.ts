/** The last chunk of a stream while small appends are added to it. Encoding it for each would copy all earlier ones. */
import type { DecodedValue } from '../../machine/store/decoded-values.js';

/**
 * Successive values share their buffer and their list of ends, and each uses a prefix of both. So a value stays intact
 * when a later one is derived from it, and can be extended again after a rollback.
 */
export class OpenChunk implements DecodedValue {
  readonly #buffer: Buffer;
  readonly #ends: number[];
  readonly #count: number;
  readonly #bytes: number;

  /** `chunk` is encoded as in chunks.ts. It has no spare capacity, so it is never written to. */
  static of(chunk: Buffer): OpenChunk {
    const count = chunk.readUInt32LE(0);
    const ends: number[] = [];
    for (let i = 1; i <= count; i += 1) ends.push(chunk.readUInt32LE(4 * i));
    const buffer = chunk.subarray(4 * (1 + count));
    return new OpenChunk(buffer, ends, count, buffer.length);
  }

  private constructor(buffer: Buffer, ends: number[], count: number, bytes: number) {
    this.#buffer = buffer;
    this.#ends = ends;
    this.#count = count;
    this.#bytes = bytes;
  }

  get streamBytes(): number {
    return this.#bytes;
  }

  get length(): number {
    return 4 * (1 + this.#count) + this.#bytes;
  }

  /** The buffer grows by doubling, up to `capacityMax`. */
  with(append: Buffer, capacityMax: number): OpenChunk {
    const bytes = this.#bytes + append.length;
    let buffer = this.#buffer;
    if (bytes > buffer.length) {
      buffer = Buffer.allocUnsafeSlow(Math.min(2 * bytes, capacityMax));
      this.#buffer.copy(buffer, 0, 0, this.#bytes);
    }
    buffer.set(append, this.#bytes);
    this.#ends[this.#count] = bytes;
    return new OpenChunk(buffer, this.#ends, this.#count + 1, bytes);
  }

  encode(): Buffer {
    const chunk = Buffer.allocUnsafeSlow(this.length);
    chunk.writeUInt32LE(this.#count, 0);
    for (let i = 0; i < this.#count; i += 1) chunk.writeUInt32LE(this.#ends[i] ?? 0, 4 * (1 + i));
    this.#buffer.copy(chunk, 4 * (1 + this.#count), 0, this.#bytes);
    return chunk;
  }
}
