/**
 * The bytes of a stream in the store. A chunk is under the position of its first byte, and knows where appends end:
 *
 * | bytes | field                                                                  |
 * | ----- | ---------------------------------------------------------------------- |
 * | 4     | number of appends that end in the chunk, little-endian                 |
 * | 4 · n | where each of them ends, counted from the beginning of the chunk       |
 * | rest  | the bytes                                                              |
 */
import type { KeyValues, RawKeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { assert } from '../../proto/errors.js';
import type { Extent } from './extents.js';
import { ColdData, extentIn } from './extents.js';
import { OpenChunk } from './open-chunk.js';
import { dataPrefix, padded } from './stream-record.js';

/**
 * Small appends join the last chunk until it is this long. Then an append costs no more in a long stream than in a short
 * one, and a million tokens are not a million keys.
 */
const joinedBytesMax = 4096;

/** A long append is several chunks, so that reading a part of it does not read all. */
const chunkBytesMax = 64 * 2 ** 10;

/** What streams are read from. Reads throw ColdData for an extent that `unpack` does not have. */
export interface StreamData extends Pick<KeyValues, 'get' | 'entries'> {
  readonly unpack?: (extent: Extent) => Buffer | undefined;
}

export interface Chunk {
  readonly start: number;
  readonly end: number;
  readonly bytes: Buffer;
  /** Positions where appends end. */
  readonly ends: readonly number[];
}

interface FoundChunk {
  readonly key: string;
  readonly last: OpenChunk | Buffer;
}

interface Hint {
  readonly key: string;
  readonly start: number;
}

/**
 * The chunk that each stream last appended to, by stream id, which saves a search of all keys. Hints are not state, and
 * may be outdated: one is used only if its chunk ends at the tail, as no other chunk of the stream can.
 */
const hintsByStore = new WeakMap<KeyValues, Map<number, Hint>>();
const hintsMax = 2 ** 13;

export const chunkPrefix = (id: number) => `${dataPrefix(id)}@`;
export const chunkKey = (id: number, position: number): string =>
  `${chunkPrefix(id)}${padded(position)}`;

export function isChunkKey(key: string): boolean {
  return key[dataPrefix(0).length] === '@';
}

/** Adds one append at `tail`, the end of the stream. */
export function appendBytes(store: KeyValues, id: number, tail: number, bytes: Buffer): void {
  const end = tail + bytes.length;
  if (joinLastChunk(rawOf(store), id, tail, bytes)) return;
  for (let start = tail; start < end; start += chunkBytesMax) {
    const piece = bytes.subarray(start - tail, start - tail + chunkBytesMax);
    rawOf(store).adopt(chunkKey(id, start), newChunk(piece, start + piece.length === end));
  }
}

/** Yields the chunks that have bytes from `from` up to `to`. */
export function* chunksBetween(
  store: StreamData,
  id: number,
  from: number,
  to: number,
): Generator<Chunk, void> {
  if (from >= to) return;
  const first = chunkStartBefore(store, id, from + 1);
  const range = {
    prefix: chunkPrefix(id),
    from: chunkKey(id, first ?? from),
    to: chunkKey(id, to),
  };
  for (const [key, value] of store.entries<Buffer>(range))
    yield chunkOf(startIn(key), unpacked(store, key, value));
}

/** Like `chunksBetween`, but the last chunk comes first. */
export function* chunksBackward(
  store: StreamData,
  id: number,
  from: number,
  to: number,
): Generator<Chunk, void> {
  if (from >= to) return;
  const range = { prefix: chunkPrefix(id), to: chunkKey(id, to), reverse: true };
  for (const [key, value] of store.entries<Buffer>(range)) {
    const start = startIn(key);
    yield chunkOf(start, unpacked(store, key, value));
    if (start <= from) return;
  }
}

function unpacked(store: StreamData, key: string, value: Buffer): Buffer {
  const extent = extentIn(value);
  if (extent === undefined) return value;
  const chunk = store.unpack?.(extent);
  if (chunk === undefined) throw new ColdData(key, extent);
  return chunk;
}

/** The start of the first chunk or extent that has bytes at or after the position. */
export function chunkStartFrom(store: KeyValues, id: number, position: number): number | undefined {
  const prefix = chunkPrefix(id);
  const before = rawOf(store).keyBefore(chunkKey(id, position + 1));
  if (before?.startsWith(prefix) && chunkEnd(store, before) > position) return startIn(before);
  for (const [key] of store.entries({ prefix, from: chunkKey(id, position), limit: 1 }))
    return startIn(key);
  return undefined;
}

/** The first end of an append at or after the position, if the chunk that reaches it is hot and has one. */
export function endInChunk(store: KeyValues, id: number, position: number): number | undefined {
  const key = rawOf(store).keyBefore(chunkKey(id, position));
  const value = key?.startsWith(chunkPrefix(id)) ? rawOf(store).borrow(key) : undefined;
  if (key === undefined || value === undefined || extentIn(value) !== undefined) return undefined;
  const start = startIn(key);
  const count = value.readUInt32LE(0);
  for (let i = 1; i <= count; i += 1) {
    const end = start + value.readUInt32LE(4 * i);
    if (end >= position) return end;
  }
  return undefined;
}

/** The position after the chunk or extent with this key. */
export function chunkEnd(store: KeyValues, key: string): number {
  const value = rawOf(store).cached(key);
  assert(value instanceof OpenChunk || Buffer.isBuffer(value), 'the key is that of a chunk');
  return startIn(key) + lengthOf(value);
}

function lengthOf(chunk: OpenChunk | Buffer): number {
  return chunk instanceof OpenChunk ? chunk.streamBytes : streamBytesIn(chunk);
}

/** The start of the last chunk or extent that begins before the position. */
export function chunkStartBefore(
  store: StreamData,
  id: number,
  position: number,
): number | undefined {
  const range = {
    prefix: chunkPrefix(id),
    to: chunkKey(id, position),
    reverse: true,
    limit: 1,
  };
  for (const [key] of store.entries(range)) return startIn(key);
  return undefined;
}

/** False if the stream has no chunk, or the append does not fit into the last one. */
function joinLastChunk(store: RawKeyValues, id: number, tail: number, bytes: Buffer): boolean {
  if (bytes.length > joinedBytesMax) return false;
  const found = lastChunk(store, id, tail);
  if (found === undefined) return false;
  const { key, last } = found;
  if (last.length - 4 + bytes.length > joinedBytesMax) return false;
  const open = (last instanceof OpenChunk ? last : OpenChunk.of(last)).with(bytes, joinedBytesMax);
  // A chunk that cannot take another such append is kept in its smaller, encoded form.
  const isFull = open.length - 4 + bytes.length > joinedBytesMax;
  store.adopt(key, isFull ? open.encode() : open);
  return true;
}

/** The chunk that ends at the tail. It may be absent: tiered, or removed while a fork needs the one before it. */
function lastChunk(store: RawKeyValues, id: number, tail: number): FoundChunk | undefined {
  let hints = hintsByStore.get(store);
  if (hints === undefined) hintsByStore.set(store, (hints = new Map()));
  const hint = hints.get(id);
  const hinted = hint && chunkEndingAt(store, hint, tail);
  if (hinted !== undefined) return hinted;
  const prefix = chunkPrefix(id);
  // A colon sorts after all digits.
  const key = store.keyBefore(`${prefix}:`);
  if (!key?.startsWith(prefix)) return undefined;
  const searched = { key, start: startIn(key) };
  if (hints.size >= hintsMax) hints.clear();
  hints.set(id, searched);
  return chunkEndingAt(store, searched, tail);
}

function chunkEndingAt(
  store: RawKeyValues,
  { key, start }: Hint,
  end: number,
): FoundChunk | undefined {
  const last = store.cached(key);
  const isHot =
    last instanceof OpenChunk || (Buffer.isBuffer(last) && extentIn(last) === undefined);
  return isHot && start + lengthOf(last) === end ? { key, last } : undefined;
}

function newChunk(bytes: Buffer, endsAppend: boolean): Buffer {
  const headBytes = endsAppend ? 8 : 4;
  const chunk = Buffer.allocUnsafeSlow(headBytes + bytes.length);
  chunk.writeUInt32LE(endsAppend ? 1 : 0, 0);
  if (endsAppend) chunk.writeUInt32LE(bytes.length, 4);
  chunk.set(bytes, headBytes);
  return chunk;
}

/** The number of stream bytes in an encoded chunk or extent. */
export function streamBytesIn(value: Buffer): number {
  return extentIn(value)?.streamBytes ?? value.length - 4 * (1 + value.readUInt32LE(0));
}

/** The number of appends that end in an encoded chunk or extent. */
export function appendsInChunk(value: Buffer): number {
  return ((extentIn(value)?.length ?? value.length) - streamBytesIn(value)) / 4 - 1;
}

/** One encoded chunk with the content of consecutive ones. */
export function mergedChunk(values: readonly Buffer[]): Buffer {
  const chunks: Chunk[] = [];
  for (const value of values) chunks.push(chunkOf(chunks.at(-1)?.end ?? 0, value));
  const ends = chunks.flatMap((chunk) => chunk.ends);
  const head = Buffer.allocUnsafe(4 * (1 + ends.length));
  head.writeUInt32LE(ends.length, 0);
  for (const [i, end] of ends.entries()) head.writeUInt32LE(end, 4 * (1 + i));
  return Buffer.concat([head, ...chunks.map(({ bytes }) => bytes)]);
}

function startIn(key: string): number {
  return Number(key.slice(key.lastIndexOf('@') + 1));
}

function chunkOf(start: number, value: Buffer): Chunk {
  const count = value.readUInt32LE(0);
  const ends = Array.from({ length: count }, (_, i) => start + value.readUInt32LE(4 * (1 + i)));
  const bytes = value.subarray(4 * (1 + count));
  return { start, end: start + bytes.length, bytes, ends };
}
