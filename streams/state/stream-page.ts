/** Reading a stream. A fork has no copy of its source: what is before the cut is read there. */
import { streamPages } from '../../proto/buffer-owners.js';
import type { Chunk, StreamData } from './chunks.js';
import { chunksBackward, chunksBetween } from './chunks.js';
import { lineagesIn, restoredId, shiftOf } from './lineages.js';
import { Rejected } from './rejected.js';
import type { Continuation, StreamRecord } from './stream-record.js';
import { hasLimits, isJson, isOffsetOf, offsetToken, streamAt } from './stream-record.js';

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
interface Part {
  readonly id: number;
  readonly restores: readonly Continuation[] | undefined;
  readonly from: number;
  readonly to: number;
}

/** Whole appends from a position on, and the length of each. Empty at the end of the stream. */
export function readPage(
  store: StreamData,
  stream: StreamRecord,
  from: number,
  bytesMax = pageBytesMax,
  countMax = Infinity,
): DataPage & { readonly lengths: readonly number[] } {
  const pieces: Buffer[] = [];
  const lengths: number[] = [];
  let next = from;
  for (const { bytes, start, ends } of piecesFrom(store, stream, from)) {
    pieces.push(bytes.subarray(Math.max(0, from - start)));
    for (const end of ends) {
      if (end <= from) continue;
      if (next > from && (end - from > bytesMax || lengths.length === countMax)) break;
      lengths.push(end - next);
      next = end;
    }
    // What follows may be an append of many chunks, which does not fit.
    if (next > from && (start + bytes.length - from >= bytesMax || lengths.length === countMax))
      break;
  }
  const bytes = streamPages.allocate(next - from);
  const copied = pieces.reduce((at, piece) => at + piece.copy(bytes, at), 0);
  return { bytes: bytes.fill(0, copied), next, lengths };
}

/** The first end of an append at or after a position, which must be after the start of the stream. */
export function appendEndFrom(store: StreamData, stream: StreamRecord, position: number): number {
  for (const { ends } of piecesFrom(store, stream, position - 1)) {
    const end = ends.find((each) => each >= position);
    if (end !== undefined) return end;
  }
  return stream.tail;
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

/**
 * The offset that clients receive for a position. Up to and including its cut, a fork has the offsets of its source
 * (section 8 of the protocol). Earlier releases used the fork's id there; if `previous` is such an offset, the result
 * keeps that id, so that the reader's offsets never decrease.
 */
export function issuedOffset(
  store: StreamData,
  stream: StreamRecord,
  position: number,
  previous = '',
): string {
  let owner = stream;
  while (owner.source !== undefined && position <= owner.source.cut) {
    const source = streamAt(store, owner.source.path);
    // The source is missing or newer only if the fork has been deleted since the caller read it.
    if (source === undefined || source.id >= owner.id || isOffsetOf(owner, previous)) break;
    owner = source;
  }
  return offsetToken(owner, position);
}

/** The offset at the tail, unless the stream's id and tail determine it. */
export function irregularTailOffset(
  store: StreamData,
  stream: StreamRecord | undefined,
): string | undefined {
  if (stream === undefined || (stream.source ?? stream.restores) === undefined) return undefined;
  return issuedOffset(store, stream, stream.tail);
}

/**
 * What a token means in this stream. A fork also takes the tokens of its sources, up to the cut. Tokens of an earlier
 * stream at the same path are rejected with 410: their bytes were other ones.
 */
export function positionOf(store: StreamData, stream: StreamRecord, token: string): number {
  const position = namedPosition(store, stream, token);
  if (position < stream.start) throw trimmed(stream, token);
  if (isJson(stream.contentType) && !isBetweenAppends(store, stream, position)) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `offset ${token} is inside a message; use an offset that the server returned`,
    );
  }
  return position;
}

/** Like `positionOf`, for the end of a range. Nothing precedes a trimmed offset, so it means the start. */
export function endPositionOf(store: StreamData, stream: StreamRecord, token: string): number {
  if (token === 'now') return stream.tail;
  const isTrimmed = namedPosition(store, stream, token) < stream.start;
  return isTrimmed ? stream.start : positionOf(store, stream, token);
}

/** The position in a token of this stream, which may be trimmed or inside a message. */
function namedPosition(store: StreamData, stream: StreamRecord, token: string): number {
  if (token === '-1') return stream.start;
  const [, id, digits] = /^(\d{16})_(\d{16})$/.exec(token) ?? [];
  const position = Number(digits);
  if (id === undefined)
    throw new Rejected(
      'INVALID_ARGUMENT',
      `invalid offset '${token}'; use -1 or an offset that the server returned`,
    );
  if (Number(id) === 0 && position === 0) return stream.start;
  const end = lastPositionWith(partsOf(store, stream), Number(id));
  if (end !== undefined && position <= end) return position;
  if (isLost(store, stream, Number(id), end !== undefined)) throw lostOffset(token);
  if (end !== undefined)
    throw new Rejected('INVALID_ARGUMENT', `offset ${token} is beyond the end of the stream`);
  throw Number(id) < stream.id
    ? new Rejected(
        'OFFSET_TRIMMED',
        `offset ${token} belongs to a deleted stream; read again from -1`,
      )
    : new Rejected('INVALID_ARGUMENT', `offset ${token} belongs to another stream`);
}

/** The last position whose offset may have this id. Undefined if none has. */
function lastPositionWith(parts: readonly Part[], id: number): number | undefined {
  for (const { id: first, restores = [], to } of parts) {
    const index = restores.findIndex(([, later]) => later === id);
    if (index >= 0 || id === first) return Math.min(to, restores[index + 1]?.[0] ?? to);
  }
  return undefined;
}

/** Whether a restore explains an offset that the stream does not have. `isKnown` is true if it has others with that id. */
export function isLost(
  store: StreamData,
  stream: StreamRecord,
  id: number,
  isKnown: boolean,
): boolean {
  const lineages = lineagesIn(store);
  if (isKnown) return id < restoredId(lineages);
  // Another restore of the same backup can have had higher ids.
  return shiftOf(lineages, id) === undefined || (id > stream.id && restoredId(lineages) > 0);
}

export function lostOffset(token: string): Rejected {
  return new Rejected(
    'HISTORY_CHANGED',
    `offset ${token} belongs to data that a restore or recovery has lost; discard what was derived from the stream, and read again from -1`,
  );
}

export function trimmed(stream: StreamRecord, token: string): Rejected {
  const cause = hasLimits(stream)
    ? "trimmed or dropped by the stream's size or age limit"
    : 'trimmed';
  return new Rejected(
    'OFFSET_TRIMMED',
    `the data at offset ${token} was ${cause}; read again from -1`,
  );
}

/** Returns the parts of a stream in order: those of its sources first, and its own last. */
function partsOf(store: StreamData, stream: StreamRecord): Part[] {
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
  const { start, bytes } = chunk;
  const ends = [...chunk.ends.filter((end) => end < to), to];
  return { start, end: to, bytes: bytes.subarray(0, to - start), ends };
}

function isBetweenAppends(store: StreamData, stream: StreamRecord, position: number): boolean {
  // A reader that is up to date must not depend on tiered data.
  if ([stream.start, stream.tail, stream.packedTail].includes(position)) return true;
  for (const { ends } of piecesFrom(store, stream, position - 1)) return ends.includes(position);
  return false;
}
