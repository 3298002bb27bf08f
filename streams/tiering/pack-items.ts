/** Builds the items of packs: from the hot chunks of a stream, or from the live extents of an old pack. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { mergedChunk, streamBytesIn } from '../state/chunk-format.js';
import { chunkKey, chunkStartBefore, chunkStartFrom } from '../state/chunks.js';
import type { Extent } from '../state/extents.js';
import { encodeExtent, extentIn } from '../state/extents.js';
import { checksumOf, firstHotChunk, hotStart } from '../state/packing.js';
import { streamAt } from '../state/stream-record.js';
import type { ColdReads, Pack } from './cold-reads.js';
import { chunkIn } from './cold-reads.js';
import type { PackedChunk } from './pack-writer.js';
import { packBytesMax } from './pack-writer.js';

/** Smaller extents are merged with their successors. Merging needs a read from the log, or from the archive. */
const smallExtentBytes = 16 * 2 ** 10;

/** The last chunk of a stream that was used so recently would probably grow, and invalidate its item. */
const busyMs = 1000;

/** Reads the store lazily, while commands are applied. Items that have become stale are ignored by `apply`. */
export function* hotItems(
  store: KeyValues,
  path: string,
  nowMs: number,
): Generator<PackedChunk, void> {
  const stream = streamAt(store, path);
  if (stream === undefined || hotStart(stream) >= stream.tail) return;
  const { id, tail, usedMs, isClosed } = stream;
  let from = firstHotChunk(store, stream) ?? tail;
  const last = chunkStartBefore(rawOf(store), id, tail) ?? tail;
  const end = last > from && !isClosed && nowMs - usedMs < busyMs ? last : tail;
  while (from < end) {
    const values = chunksFrom(store, id, from, end);
    if (values.length === 0) return;
    const chunk = mergedChunk(values);
    const to = from + streamBytesIn(chunk);
    yield {
      chunk,
      item: { path, id, from, to, length: chunk.length, replaces: checksumOf(values) },
    };
    from = chunkStartFrom(store, id, to) ?? end;
  }
}

/** As many consecutive chunks as fit into a pack. */
function chunksFrom(store: KeyValues, id: number, from: number, end: number): Buffer[] {
  const values: Buffer[] = [];
  let bytes = 0;
  for (let position = from; position < end;) {
    const value = rawOf(store).borrow(chunkKey(id, position));
    if (value === undefined || extentIn(value) !== undefined) break;
    bytes += value.length;
    if (bytes > packBytesMax) break;
    values.push(value);
    position += streamBytesIn(value);
  }
  return values;
}

/**
 * Merges the last extents of a stream while they are small and of similar size. A slowly growing stream then has a
 * logarithmic number of small extents, and each byte is rewritten a logarithmic number of times.
 */
export async function mergedItem(
  store: KeyValues,
  cold: ColdReads,
  path: string,
): Promise<PackedChunk | undefined> {
  const { id = 0, packed: to = 0 } = streamAt(store, path) ?? {};
  const extents: Extent[] = [];
  let from = to;
  let length = 0;
  for (;;) {
    const start = chunkStartBefore(rawOf(store), id, from);
    const extent =
      start === undefined ? undefined : extentIn(rawOf(store).borrow(chunkKey(id, start)));
    if (extent === undefined || extent.length >= smallExtentBytes) break;
    // The extents in between were trimmed.
    if (start !== from - extent.streamBytes) break;
    if (length > 0 && (extent.length > 2 * length || length + extent.length > packBytesMax)) break;
    extents.unshift(extent);
    from -= extent.streamBytes;
    length += extent.length;
  }
  if (extents.length < 2) return undefined;
  const chunks: Buffer[] = [];
  for (const extent of extents) chunks.push(await cold.load(extent));
  const chunk = mergedChunk(chunks);
  const replaces = checksumOf(extents.map(encodeExtent));
  return { chunk, item: { path, id, from, to, length: chunk.length, replaces } };
}

/** The items of the pack at `offset` that extents still refer to. */
export function* liveItems(
  store: KeyValues,
  offset: number,
  pack: Pack,
): Generator<PackedChunk, void> {
  for (const item of pack.items) {
    const extent = extentIn(rawOf(store).borrow(chunkKey(item.id, item.from)));
    if (extent?.pack !== offset || extent.streamBytes !== item.to - item.from) continue;
    const replaces = checksumOf([encodeExtent(extent)]);
    yield { chunk: chunkIn(pack, extent), item: { ...item, replaces } };
  }
}
