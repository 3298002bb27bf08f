/**
 * Applies `pack` commands. An item takes effect only if the values that it replaces are unchanged, so duplicates and
 * races with appends, trims, deletes and other packs are harmless.
 */
import { crc32 } from 'node:zlib';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { streamBytesIn } from './chunk-format.js';
import { chunkKey, chunkStartFrom } from './chunks.js';
import { addExtent, removeData } from './extents.js';
import type { StreamRecord } from './stream-record.js';
import { streamAt, streamKey } from './stream-record.js';

/** Stream data from `from` up to `to`, as one encoded chunk of `length` bytes. */
export interface PackItem {
  readonly path: string;
  readonly id: number;
  readonly from: number;
  readonly to: number;
  readonly length: number;
  /** The CRC-32 of the chunks or extents that the item replaces. */
  readonly replaces: number;
}

/** Moves data out of the store. The payload is the chunks of the items, in order. */
export interface PackCommand {
  readonly op: 'pack';
  /** A random id of the gateway that wrote it. */
  readonly packer: number;
  readonly items: readonly PackItem[];
}

/** Its value is true, or from machine version 4 on the result of `lastRemoval`. */
export const tieringKey = 'tiering';

export function isTiered(store: KeyValues): boolean {
  return store.has(tieringKey);
}

/** The offset of the last command that may have removed data. Undefined before version 4, which does not record it. */
export function lastRemoval(store: KeyValues): number | undefined {
  const value = store.get(tieringKey);
  return typeof value === 'number' ? value : undefined;
}

/** Records the offset for `lastRemoval`. It is called from machine version 4 on. */
export function noteRemoved(store: KeyValues, offset: number): void {
  if (isTiered(store)) store.set(tieringKey, offset);
}

/** Whether a pack has data that was deleted or trimmed while the pack was being written. */
export function hasRemovedItem(store: KeyValues, { items }: PackCommand): boolean {
  return items.some(({ path, id, from, to }) => {
    const stream = streamAt(store, path);
    return (
      stream?.id !== id || (from < stream.start && (chunkStartFrom(store, id, from) ?? to) >= to)
    );
  });
}

/** Before this position, the stream's data is packed, belongs to its source, or is being removed. */
export function hotStart({ packed, source, forks, start }: StreamRecord): number {
  return Math.max(packed ?? source?.cut ?? 0, forks === 0 ? start : 0);
}

/** Where packing continues. Beyond `hotStart`, a stream with forks lacks what it has trimmed and they do not need. */
export function firstHotChunk(store: KeyValues, stream: StreamRecord): number | undefined {
  return chunkStartFrom(store, stream.id, hotStart(stream));
}

export function checksumOf(values: readonly Buffer[]): number {
  return values.reduce((checksum, value) => crc32(value, checksum), 0);
}

/** Returns the number of stream bytes that have left the store. */
export function applyPack(
  store: KeyValues,
  { items }: PackCommand,
  payload: Buffer,
  pack: number,
): number {
  let next = 0;
  let freed = 0;
  for (const item of items) {
    const { path, id, from, to, length } = item;
    const at = next;
    next += length;
    const stream = streamAt(store, path);
    if (stream?.id !== id || leavesHotData(store, stream, from)) continue;
    const keys = replacedKeys(store, item);
    if (keys === undefined) continue;
    for (const key of keys) removeData(store, key);
    const checksum = crc32(payload.subarray(at, next));
    addExtent(store, chunkKey(id, from), { streamBytes: to - from, pack, at, length, checksum });
    freed += Math.max(0, to - hotStart(stream));
    if (to <= (stream.packed ?? 0)) continue;
    const { tail, tailCheck } = stream;
    const packedTail = to === tail ? to : stream.packedTail;
    const check = to === tail && tailCheck !== undefined && { packedCheck: tailCheck };
    const packed: StreamRecord = { ...stream, packed: to, packedTail, ...check };
    store.set(streamKey(path), packed);
  }
  return freed;
}

/** If an earlier item was ignored, its chunks must not end up below `packed`, where no packer looks. */
function leavesHotData(store: KeyValues, stream: StreamRecord, from: number): boolean {
  return from > hotStart(stream) && (firstHotChunk(store, stream) ?? from) < from;
}

/** Undefined if the values have changed since the item was built. */
function replacedKeys(
  store: KeyValues,
  { id, from, to, replaces }: PackItem,
): string[] | undefined {
  const keys: string[] = [];
  const values: Buffer[] = [];
  let position = from;
  while (position < to) {
    const key = chunkKey(id, position);
    const value = rawOf(store).borrow(key);
    if (value === undefined) return undefined;
    keys.push(key);
    values.push(value);
    position += streamBytesIn(value);
  }
  return position === to && checksumOf(values) === replaces ? keys : undefined;
}
