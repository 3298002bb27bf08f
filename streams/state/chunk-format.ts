/**
 * A chunk has consecutive bytes of a stream, and knows where appends end. All numbers are little-endian.
 *
 * | bytes  | field                                                                       |
 * | ------ | --------------------------------------------------------------------------- |
 * | 4      | number of appends that end in the chunk, and two flags in the highest bits  |
 * | 4 · n  | where each of them ends, counted from the beginning of the chunk            |
 * | 20 · n | with bit 31, from machine version 8 on: the stamp of each (stamps.ts)       |
 * | 20     | with bit 30: the stamp of an append that continues in the next chunk        |
 * | rest   | the bytes                                                                   |
 */
import { extentIn } from './extents.js';
import { stampBytes } from './stamps.js';

const [stampedFlag, continuedFlag] = [2 ** 31, 2 ** 30];

export interface Chunk {
  readonly start: number;
  readonly end: number;
  readonly bytes: Buffer;
  /** Positions where appends end. */
  readonly ends: readonly number[];
  /** The stamp of the append with each index in `ends`, and of one that continues after them. Empty before version 8. */
  readonly stamps: Buffer;
}

export const noStamps: Buffer = Buffer.alloc(0);

/** The number of appends that end in an encoded chunk. */
export function endCountOf(value: Buffer): number {
  return value.readUInt32LE(0) % continuedFlag;
}

function stampsLengthOf(value: Buffer): number {
  const flags = value.readUInt32LE(0) >>> 30;
  return flags === 0 ? 0 : stampBytes * (endCountOf(value) + (flags & 1));
}

/** The result is a view of `value`. */
export function decodeChunk(start: number, value: Buffer): Chunk {
  const stampsAt = 4 * (1 + endCountOf(value));
  const bytesAt = stampsAt + stampsLengthOf(value);
  const ends: number[] = [];
  for (let at = 4; at < stampsAt; at += 4) ends.push(start + value.readUInt32LE(at));
  const bytes = value.subarray(bytesAt);
  const stamps = bytesAt === stampsAt ? noStamps : value.subarray(stampsAt, bytesAt);
  return { start, end: start + bytes.length, bytes, ends, stamps };
}

/** The result has its own allocation, because the store keeps it. */
export function encodeChunk({ start, bytes, ends, stamps }: Omit<Chunk, 'end'>): Buffer {
  const stampsAt = 4 * (1 + ends.length);
  const value = Buffer.allocUnsafeSlow(stampsAt + stamps.length + bytes.length);
  const isContinued = stamps.length > stampBytes * ends.length;
  const flags = (stamps.length > 0 ? stampedFlag : 0) + (isContinued ? continuedFlag : 0);
  let at = value.writeUInt32LE(flags + ends.length, 0);
  for (const end of ends) at = value.writeUInt32LE(end - start, at);
  value.set(stamps, stampsAt);
  value.set(bytes, stampsAt + stamps.length);
  return value;
}

/** The number of stream bytes in an encoded chunk or extent. */
export function streamBytesIn(value: Buffer): number {
  return (
    extentIn(value)?.streamBytes ??
    value.length - 4 * (1 + endCountOf(value)) - stampsLengthOf(value)
  );
}

/** The number of appends that end in an encoded chunk. For an extent, it is exact only if `isStamped` is true of its chunk. */
export function appendsInChunk(value: Buffer, isStamped: boolean): number {
  const extent = extentIn(value);
  if (extent === undefined) return endCountOf(value);
  return Math.floor((extent.length - extent.streamBytes - 4) / (isStamped ? 4 + stampBytes : 4));
}

/** One encoded chunk with the content of consecutive ones. */
export function mergedChunk(values: readonly Buffer[]): Buffer {
  const chunks: Chunk[] = [];
  for (const value of values) chunks.push(decodeChunk(chunks.at(-1)?.end ?? 0, value));
  const stampsOf = (chunk: Chunk): Buffer => {
    const length = stampBytes * chunk.ends.length;
    if (chunk.stamps.length === 0) return Buffer.alloc(length);
    return chunk === chunks.at(-1) ? chunk.stamps : chunk.stamps.subarray(0, length);
  };
  const isStamped = chunks.some(({ stamps }) => stamps.length > 0);
  return encodeChunk({
    start: 0,
    bytes: Buffer.concat(chunks.map(({ bytes }) => bytes)),
    ends: chunks.flatMap(({ ends }) => ends),
    stamps: isStamped ? Buffer.concat(chunks.map(stampsOf)) : noStamps,
  });
}
