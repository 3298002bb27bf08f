/** The bytes of a stream in the store. Each chunk (chunk-format.ts) is under the position of its first byte. */
import type { CachedValue } from '../../machine/store/decoded-values.js';
import type { KeyValues, RawKeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Value } from '../../machine/store/store-values.js';
import { assert } from '../../proto/errors.js';
import type { Chunk } from './chunk-format.js';
import { decodeChunk, encodeChunk, noStamps, streamBytesIn } from './chunk-format.js';
import type { Extent } from './extents.js';
import { ColdData, extentIn } from './extents.js';
import { OpenChunk } from './open-chunk.js';
import type { Point, Stamp } from './stamps.js';
import { stampBytes, stampIn, writeStamp } from './stamps.js';
import { dataPrefix, padded } from './stream-record.js';

/**
 * Small appends join the last chunk until it is this long. Then an append costs no more in a long stream than in a short
 * one, and a million tokens are not a million keys. Stamps do not count.
 */
const joinedBytesMax = 4096;

/** A long append is several chunks, so that reading a part of it does not read all. */
const chunkBytesMax = 64 * 2 ** 10;

/** What streams are read from. Reads throw ColdData for an extent that `unpack` does not have. */
export interface StreamData extends Pick<RawKeyValues, 'get' | 'cached' | 'index'> {
  readonly unpack?: (extent: Extent) => Buffer | undefined;
}

/** A store together with the extents that are in memory. */
export class TieredData implements StreamData {
  readonly unpack: (extent: Extent) => Buffer | undefined;
  readonly #store: RawKeyValues;

  constructor(store: KeyValues, unpack: TieredData['unpack']) {
    this.#store = rawOf(store);
    this.unpack = unpack;
  }

  get index(): StreamData['index'] {
    return this.#store.index;
  }

  get<Kind extends Value = Value>(key: string): Kind | undefined {
    return this.#store.get<Kind>(key);
  }

  cached(key: string): CachedValue | undefined {
    return this.#store.cached(key);
  }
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

const encodedStamp = Buffer.alloc(stampBytes);

export const chunkPrefix = (id: number) => `${dataPrefix(id)}@`;
export const chunkKey = (id: number, position: number): string =>
  `${chunkPrefix(id)}${padded(position)}`;

export function isChunkKey(key: string): boolean {
  return key[dataPrefix(0).length] === '@';
}

/** Adds one append at `tail`, the end of the stream. It has no stamp before machine version 8. */
export function appendBytes(
  store: KeyValues,
  id: number,
  tail: number,
  bytes: Buffer,
  stamp: Stamp | undefined,
): void {
  const end = tail + bytes.length;
  if (joinLastChunk(rawOf(store), id, tail, bytes, stamp)) return;
  if (stamp !== undefined) writeStamp(encodedStamp, 0, stamp);
  const stamps = stamp === undefined ? noStamps : encodedStamp;
  for (let start = tail; start < end; start += chunkBytesMax) {
    const piece = bytes.subarray(start - tail, start - tail + chunkBytesMax);
    const ends = start + piece.length === end ? [end] : [];
    const key = chunkKey(id, start);
    rawOf(store).adopt(key, encodeChunk({ start, bytes: piece, ends, stamps }));
    // The store finds the string that it has stored faster than an equal one.
    if (bytes.length <= joinedBytesMax) addHint(rawOf(store), id, { key, start });
  }
}

/** Yields the chunks that have bytes from `from` up to `to`. They are views, which are valid until the store changes. */
export function* chunksBetween(
  store: StreamData,
  id: number,
  from: number,
  to: number,
): Generator<Chunk, void> {
  if (from >= to) return;
  const end = chunkKey(id, to);
  const first = chunkKey(id, chunkStartBefore(store, id, from + 1) ?? from);
  let key = store.index.next(first);
  for (; key !== undefined && key < end; key = store.index.next(`${key}\0`))
    yield chunkAt(store, key);
}

/** Like `chunksBetween`, but the last chunk comes first. */
export function* chunksBackward(
  store: StreamData,
  id: number,
  from: number,
  to: number,
): Generator<Chunk, void> {
  if (from >= to) return;
  const prefix = chunkPrefix(id);
  let key = store.index.previous(chunkKey(id, to));
  for (; key?.startsWith(prefix); key = store.index.previous(key)) {
    yield chunkAt(store, key);
    if (startIn(key) <= from) return;
  }
}

function chunkAt(store: StreamData, key: string): Chunk {
  const value = storedChunk(store, key);
  if (value instanceof OpenChunk) return value.at(startIn(key));
  const extent = extentIn(value);
  if (extent === undefined) return decodeChunk(startIn(key), value);
  const unpacked = store.unpack?.(extent);
  if (unpacked === undefined) throw new ColdData(key, extent);
  return decodeChunk(startIn(key), unpacked);
}

function storedChunk(store: StreamData, key: string): OpenChunk | Buffer {
  const value = store.cached(key);
  assert(value instanceof OpenChunk || Buffer.isBuffer(value), 'the key is that of a chunk');
  return value;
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
export function endInChunk(store: KeyValues, id: number, position: number): Point | undefined {
  const key = rawOf(store).keyBefore(chunkKey(id, position));
  if (!key?.startsWith(chunkPrefix(id)) || !isHot(rawOf(store).cached(key))) return undefined;
  const { ends, stamps } = chunkAt(rawOf(store), key);
  const index = ends.findIndex((each) => each >= position);
  const end = ends[index];
  return end === undefined ? undefined : { position: end, check: stampIn(stamps, index)?.check };
}

function isHot(value: unknown): value is OpenChunk | Buffer {
  return value instanceof OpenChunk || (Buffer.isBuffer(value) && extentIn(value) === undefined);
}

/** The position after the chunk or extent with this key. */
export function chunkEnd(store: KeyValues, key: string): number {
  return startIn(key) + lengthOf(storedChunk(rawOf(store), key));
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
  const key = store.index.previous(chunkKey(id, position));
  return key?.startsWith(chunkPrefix(id)) ? startIn(key) : undefined;
}

/** False if the stream has no chunk, or the append does not fit into the last one. */
function joinLastChunk(
  store: RawKeyValues,
  id: number,
  tail: number,
  bytes: Buffer,
  stamp: Stamp | undefined,
): boolean {
  if (bytes.length > joinedBytesMax) return false;
  const found = lastChunk(store, id, tail);
  if (found === undefined) return false;
  const { key, last } = found;
  const before = last instanceof OpenChunk ? last : OpenChunk.of(last);
  const fits = ({ count, streamBytes }: OpenChunk): boolean =>
    4 * count + streamBytes + bytes.length <= joinedBytesMax;
  if (!fits(before) || before.isStamped !== (stamp !== undefined)) return false;
  const open = before.with(bytes, stamp, joinedBytesMax);
  // A chunk that cannot take another such append is kept in its smaller, encoded form.
  store.adopt(key, fits(open) ? open : open.encode());
  return true;
}

/** The chunk that ends at the tail. It may be absent: tiered, or removed while a fork needs the one before it. */
function lastChunk(store: RawKeyValues, id: number, tail: number): FoundChunk | undefined {
  const hint = hintsByStore.get(store)?.get(id);
  const hinted = hint && chunkEndingAt(store, hint, tail);
  if (hinted !== undefined) return hinted;
  const prefix = chunkPrefix(id);
  // A colon sorts after all digits.
  const key = store.keyBefore(`${prefix}:`);
  if (!key?.startsWith(prefix)) return undefined;
  const searched = { key, start: startIn(key) };
  addHint(store, id, searched);
  return chunkEndingAt(store, searched, tail);
}

function addHint(store: RawKeyValues, id: number, hint: Hint): void {
  let hints = hintsByStore.get(store);
  if (hints === undefined) hintsByStore.set(store, (hints = new Map()));
  if (hints.size >= hintsMax) hints.clear();
  hints.set(id, hint);
}

function chunkEndingAt(
  store: RawKeyValues,
  { key, start }: Hint,
  end: number,
): FoundChunk | undefined {
  const last = store.cached(key);
  return isHot(last) && start + lengthOf(last) === end ? { key, last } : undefined;
}

function startIn(key: string): number {
  return Number(key.slice(key.lastIndexOf('@') + 1));
}
