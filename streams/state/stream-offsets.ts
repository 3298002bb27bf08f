/** Converts between the positions in a stream and the offsets that clients have, which also identify the data before them. */
import type { StreamData } from './chunks.js';
import { lineagesIn, restoredId, shiftOf } from './lineages.js';
import { Rejected } from './rejected.js';
import type { Point } from './stamps.js';
import { logTagIn, parseCheck } from './stamps.js';
import type { PageAppend, Part } from './stream-page.js';
import { checkAt, isBetweenAppends, partsOf } from './stream-page.js';
import type { StreamRecord } from './stream-record.js';
import {
  hasLimits,
  isJson,
  isOffsetOf,
  offsetPattern,
  offsetToken,
  startOf,
  streamAt,
  tailOf,
} from './stream-record.js';

const wholeOffset = new RegExp(`^${offsetPattern}$`);

/** Undefined unless the text has the form of an offset. */
export function parseOffset(token: string): (Point & { readonly id: number }) | undefined {
  const [, id, position, check] = wholeOffset.exec(token) ?? [];
  if (id === undefined) return undefined;
  return { id: Number(id), position: Number(position), check: parseCheck(check) };
}

/**
 * The offset that clients receive for a position. Up to and including its cut, a fork has the offsets of its source
 * (section 8 of the protocol). Earlier releases used the fork's id there; if `previous` is such an offset, the result
 * keeps that id, so that the reader's offsets never decrease.
 */
export function issuedOffset(
  store: StreamData,
  stream: StreamRecord,
  point: Point | number,
  previous = '',
): string {
  const { position, check } =
    typeof point === 'number' ? { position: point, check: checkAt(store, stream, point) } : point;
  let owner = stream;
  while (owner.source !== undefined && position <= owner.source.cut) {
    const source = streamAt(store, owner.source.path);
    // The source is missing or newer only if the fork has been deleted since the caller read it.
    if (source === undefined || source.id >= owner.id || isOffsetOf(owner, previous)) break;
    owner = source;
  }
  return offsetToken(owner, { position, check });
}

/** An append as readers receive it. Its time is null if it is from before machine version 8. */
export type ListedAppend = readonly [length: number, nextOffset: string, timeMs: number | null];

/** `appends` start at `from`. See `issuedOffset` for `previous`. */
export function listAppends(
  store: StreamData,
  stream: StreamRecord,
  from: number,
  appends: readonly PageAppend[],
  previous = '',
): ListedAppend[] {
  let position = from;
  return appends.map(({ length, stamp }) => {
    position += length;
    const offset = issuedOffset(store, stream, { position, check: stamp?.check }, previous);
    return [length, offset, stamp?.timeMs ?? null];
  });
}

/** The offset at the tail, unless the stream's id, tail and check determine it. */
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
export function pointOf(store: StreamData, stream: StreamRecord, token: string): Point {
  const point = namedPoint(store, stream, token);
  const { position, check } = point;
  if (position < stream.start) throw trimmed(stream, token);
  if (check !== checkAt(store, stream, position)) throw lostOffset(stream, token);
  if (isJson(stream.contentType) && !isBetweenAppends(store, stream, position)) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `offset ${token} is inside a message; use an offset that the server returned`,
    );
  }
  return point;
}

/** Like `pointOf`, for the end of a range. Nothing precedes a trimmed offset, so it means the start. */
export function endPointOf(store: StreamData, stream: StreamRecord, token: string): Point {
  if (token === 'now') return tailOf(stream);
  const isTrimmed = namedPoint(store, stream, token).position < stream.start;
  return isTrimmed ? startOf(stream) : pointOf(store, stream, token);
}

/** The point in a token of this stream, which may be trimmed or inside a message, and whose check is not verified. */
function namedPoint(store: StreamData, stream: StreamRecord, token: string): Point {
  if (token === '-1') return startOf(stream);
  const parsed = parseOffset(token);
  if (parsed === undefined)
    throw new Rejected(
      'INVALID_ARGUMENT',
      `invalid offset '${token}'; use -1 or an offset that the server returned`,
    );
  const { id, position, check } = parsed;
  if (id === 0 && position === 0 && check === undefined) return startOf(stream);
  const end = lastPositionWith(partsOf(store, stream), id);
  if (end !== undefined && position <= end) return { position, check };
  if (isOfAnotherLog(stream, check)) throw lostOffset(stream, token);
  // Only the stream itself can have issued such an offset, so it has become shorter.
  const wasIssued = check !== undefined && isOffsetOf(stream, token);
  if (wasIssued || isLost(store, stream, id, end !== undefined)) throw lostOffset(stream, token);
  if (end !== undefined)
    throw new Rejected('INVALID_ARGUMENT', `offset ${token} is beyond the end of the stream`);
  throw id < stream.id
    ? new Rejected(
        'OFFSET_TRIMMED',
        `offset ${token} belongs to a deleted stream; read again from -1`,
      )
    : new Rejected('INVALID_ARGUMENT', `offset ${token} belongs to another stream`);
}

function isOfAnotherLog({ tailCheck }: StreamRecord, check: number | undefined): boolean {
  return tailCheck !== undefined && check !== undefined && logTagIn(check) !== logTagIn(tailCheck);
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

/** For an offset that the stream does not have. Two clusters can have streams with the same id and length. */
export function lostOffset(stream: StreamRecord, token: string): Rejected {
  if (isOfAnotherLog(stream, parseOffset(token)?.check)) {
    return new Rejected(
      'WRONG_CLUSTER',
      `offset ${token} belongs to another cluster, or to a stream in another shard; check the path, and the addresses or data directory`,
    );
  }
  return new Rejected(
    'HISTORY_CHANGED',
    `offset ${token} belongs to data that the stream no longer has, because the cluster was restored, recovered or reverted to a copy; review what was derived from that data before reading again from -1`,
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
