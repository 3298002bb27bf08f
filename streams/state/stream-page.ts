/** Reading a stream. A fork has no copy of its source: what is before the cut is read there. */
import { streamPages } from '../../proto/buffer-owners.js';
import type { Chunk } from './chunk-format.js';
import type { StreamData } from './chunks.js';
import { chunksBackward, chunksBetween } from './chunks.js';
import type { Point, Stamp } from './stamps.js';
import { stampIn } from './stamps.js';
import type { Continuation, StreamRecord } from './stream-record.js';
import { streamAt, tailOf, unstampedEnd } from './stream-record.js';

/** A page is longer only if a single append is. */
export const pageBytesMax = 2 ** 20;

/** One step of a backward scan reads this many chunks, which bounds its duration and the tiered data that it holds. */
const scannedChunksMax = 32;

export interface DataPage {
  readonly bytes: Buffer;
  /** Where the next page begins. */
  readonly next: number;
}

/** A range of bytes that a stream reads from its own data, or from that of a source. */
export interface Part {
  readonly id: number;
  readonly restores: readonly Continuation[] | undefined;
  readonly from: number;
  readonly to: number;
}

/** An append, or what a page has of it. */
export interface PageAppend {
  readonly length: number;
  /** Undefined for an append from before machine version 8. */
  readonly stamp: Stamp | undefined;
}

/** Whole appends from a position on. Empty at the end of the stream. With `countMax`, the result lists them. */
export function readPage(
  store: StreamData,
  stream: StreamRecord,
  from: number,
  bytesMax = pageBytesMax,
  countMax = Infinity,
): DataPage & { readonly appends: readonly PageAppend[] } {
  const pieces: Buffer[] = [];
  const appends: PageAppend[] = [];
  let next = from;
  for (const { bytes, start, ends, stamps } of piecesFrom(store, stream, from)) {
    pieces.push(bytes.subarray(Math.max(0, from - start)));
    let index = -1;
    for (const end of ends) {
      index += 1;
      if (end <= from) continue;
      if (next > from && (end - from > bytesMax || appends.length === countMax)) break;
      if (countMax < Infinity) appends.push({ length: end - next, stamp: stampIn(stamps, index) });
      next = end;
    }
    // What follows may be an append of many chunks, which does not fit.
    if (next > from && (start + bytes.length - from >= bytesMax || appends.length === countMax))
      break;
  }
  const bytes = streamPages.allocate(next - from);
  const copied = pieces.reduce((at, piece) => at + piece.copy(bytes, at), 0);
  return { bytes: bytes.fill(0, copied), next, appends };
}

/** The first end of an append at or after a position, which must be after the start of the stream. */
export function appendEndFrom(store: StreamData, stream: StreamRecord, position: number): Point {
  for (const { ends, stamps } of piecesFrom(store, stream, position - 1)) {
    const index = ends.findIndex((each) => each >= position);
    const end = ends[index];
    if (end !== undefined) return { position: end, check: stampIn(stamps, index)?.check };
  }
  return tailOf(stream);
}

/** The check of the append that has the byte before a position, which must not be before the start of the stream. */
export function checkAt(
  store: StreamData,
  stream: StreamRecord,
  position: number,
): number | undefined {
  if (position === stream.tail) return stream.tailCheck;
  if (position <= unstampedEnd(stream)) return undefined;
  if (position === stream.start) return stream.startCheck;
  // A reader that is up to date must not depend on tiered data.
  if (position === stream.packedTail) return stream.packedCheck;
  if (position === stream.source?.cut) return stream.source.check;
  return stampAt(store, stream, position)?.check;
}

/** The stamp of the append that has the byte before a position, which must be after the start of the stream. */
export function stampAt(
  store: StreamData,
  stream: StreamRecord,
  position: number,
): Stamp | undefined {
  for (const { ends, stamps } of piecesFrom(store, stream, position - 1)) {
    const index = ends.findIndex((end) => end >= position);
    return stampIn(stamps, index < 0 ? ends.length : index);
  }
  return undefined;
}

/** The state of a search for the start of a stream's last appends. */
export interface BackwardScan {
  /** While `left` is positive, the highest position that has not been examined. Then it is the result. */
  readonly position: number;
  /** The number of append boundaries that remain to be passed. */
  readonly left: number;
}

/** Advances a scan by one step. It ends early at the start of the stream, and at the first boundary at or before `floor`. */
export function scanBackward(
  store: StreamData,
  stream: StreamRecord,
  { position, left }: BackwardScan,
  floor: number,
): BackwardScan {
  let chunks = 0;
  for (const part of partsOf(store, stream).reverse()) {
    const [from, to] = [Math.max(part.from, stream.start), Math.min(part.to, position)];
    for (const chunk of chunksBackward(store, part.id, from, to)) {
      for (const end of withinPart(chunk, part).ends.toReversed()) {
        if (end > position || end <= stream.start) continue;
        left -= 1;
        if (left === 0 || end <= floor) return { position: end, left: 0 };
      }
      chunks += 1;
      if (chunks === scannedChunksMax) return { position: chunk.start, left };
    }
  }
  return { position: stream.start, left: 0 };
}

/** The bytes between two positions, regardless of where appends end. */
export function readBytes(
  store: StreamData,
  stream: StreamRecord,
  from: number,
  to: number,
): Buffer {
  const pieces: Buffer[] = [];
  for (const { bytes, start } of piecesFrom(store, stream, from)) {
    pieces.push(bytes.subarray(Math.max(0, from - start), to - start));
    if (start + bytes.length >= to) break;
  }
  return Buffer.concat(pieces);
}

/** Returns the parts of a stream in order: those of its sources first, and its own last. */
export function partsOf(store: StreamData, stream: StreamRecord): Part[] {
  const parts: Part[] = [];
  let to = stream.tail;
  for (let each: StreamRecord | undefined = stream; each !== undefined;) {
    const from: number = each.source?.cut ?? 0;
    parts.unshift({ id: each.id, restores: each.restores, from, to });
    to = Math.min(to, from);
    each = each.source && streamAt(store, each.source.path);
  }
  return parts;
}

function* piecesFrom(
  store: StreamData,
  stream: StreamRecord,
  from: number,
): Generator<Chunk, void> {
  for (const part of partsOf(store, stream)) {
    for (const chunk of chunksBetween(store, part.id, Math.max(from, part.from), part.to))
      yield withinPart(chunk, part);
  }
}

/** Truncates a chunk at the cut of a fork. The fork begins there, so the cut counts as the end of an append. */
function withinPart(chunk: Chunk, { to }: Part): Chunk {
  if (chunk.end < to) return chunk;
  const { start, bytes, stamps } = chunk;
  const ends = [...chunk.ends.filter((end) => end < to), to];
  return { start, end: to, bytes: bytes.subarray(0, to - start), ends, stamps };
}

export function isBetweenAppends(
  store: StreamData,
  stream: StreamRecord,
  position: number,
): boolean {
  // A reader that is up to date must not depend on tiered data.
  if ([stream.start, stream.tail, stream.packedTail].includes(position)) return true;
  for (const { ends } of piecesFrom(store, stream, position - 1)) return ends.includes(position);
  return false;
}
