/** Downloads the batches of an archived log, and verifies their digests and the hash chain. */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd, decodeBatch, decodeHeader, hasDigest } from '../../proto/batch.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import type { ByteRange } from '../archive/object-store.js';
import type { Place } from '../log/scan.js';
import { misfit, placeAfter } from '../log/scan.js';
import { positionOf } from '../log/segment.js';
import type { ArchivedLog, OffsetRange, Piece } from './archived-log.js';
import { BadObject } from './archived-log.js';

/** The size of a range request, unless one batch is larger. */
const downloadBytes = 8 * 2 ** 20;

/** The size of a range request that only looks for a header. */
const scannedBytes = 2 ** 18;

/** An offset counts as lost when no object in this many fresh listings yields it. */
const listingsMax = 3;

/** Consecutive verified batches. */
export interface Download {
  readonly bytes: Buffer;
  readonly batches: readonly Batch[];
  /** The place after the last batch. */
  readonly place: Place;
}

export class ArchiveGap extends LogLogError {
  static {
    identifyAcrossCopies(this, 'ArchiveGap');
  }

  readonly range: OffsetRange;

  constructor({ url, names }: ArchivedLog, range: OffsetRange) {
    const missing = `the objects for offsets ${range.offset} to ${range.end} are missing`;
    super('DATA_CORRUPT', `${url}/${names.prefix}: ${missing}`);
    this.range = range;
  }
}

/**
 * At least one batch after `place`, from any object that has it. Tails overlap, and the cluster deletes
 * them when it uploads a replacement. Throws ArchiveGap and BadObject.
 */
export async function downloadAfter(log: ArchivedLog, place: Place): Promise<Download> {
  const { offset } = place;
  for (let listings = 0; ; listings++) {
    const candidates = log.pieces.filter((piece) => piece.offset <= offset && offset < piece.end);
    let problem: BadObject | undefined;
    for (const piece of candidates.sort((left, right) => right.end - left.end)) {
      try {
        return await downloadFrom(log, piece, place);
      } catch (error) {
        if (!(error instanceof BadObject)) throw error;
        problem ??= error;
      }
    }
    if (listings === listingsMax) {
      const end = log.pieces.find((piece) => piece.offset > offset)?.offset ?? log.end;
      throw problem ?? new ArchiveGap(log, { offset, end });
    }
    await log.refresh();
  }
}

/** At least one batch after `place`. Throws BadObject. */
export async function downloadFrom(
  log: ArchivedLog,
  piece: Piece,
  place: Place,
): Promise<Download> {
  const position = positionIn(piece, place.offset);
  for (let length = downloadBytes; ;) {
    const download = await log.read(piece.name, { position, length }, (bytes) => {
      const first = decodeHeader(bytes);
      const needed = first.ok ? headerBytes + first.header.bodyBytes : 0;
      return needed > length ? needed : intactBatches(bytes, place);
    });
    if (typeof download !== 'number') return download;
    length = download;
  }
}

/** The last readable header, for information only. */
export async function lastHeader(log: ArchivedLog): Promise<BatchHeader | undefined> {
  const piece = log.pieces.findLast(({ end }) => end === log.end);
  if (piece === undefined) return undefined;
  return (await readHeaders(log, piece, undefined, positionIn(piece, piece.offset))).at(-1);
}

/** The first batch from `offset` on that has entries, for information only. Undefined if there is none, or damage hides it. */
export async function firstWriteAfter(
  log: ArchivedLog,
  offset: number,
): Promise<BatchHeader | undefined> {
  for (let at = offset; ;) {
    const piece = log.pieces.findLast((each) => each.offset <= at && at < each.end);
    if (piece === undefined) return undefined;
    const range = { position: positionIn(piece, at), length: scannedBytes };
    const headers = await readHeaders(log, piece, range, 0);
    const found = headers.find(({ kind }) => kind === 'data');
    const last = headers.at(-1);
    if (found !== undefined || last === undefined) return found;
    at = batchEnd(last);
  }
}

/** The consecutive readable headers from position `from` of the range on. */
async function readHeaders(
  log: ArchivedLog,
  { name }: Piece,
  range: ByteRange | undefined,
  from: number,
): Promise<BatchHeader[]> {
  const walk = (bytes: Buffer): BatchHeader[] => {
    const headers: BatchHeader[] = [];
    for (let at = from; at < bytes.length;) {
      const decoded = decodeHeader(bytes, at);
      if (!decoded.ok) break;
      headers.push(decoded.header);
      at += headerBytes + decoded.header.bodyBytes;
    }
    return headers;
  };
  return log.read(name, range, walk).catch((error: unknown) => {
    if (!(error instanceof BadObject)) throw error;
    return [];
  });
}

function positionIn(piece: Piece, offset: number): number {
  return piece.type === 'segment' ? positionOf(piece.offset, offset) : offset - piece.offset;
}

/** Stops before a batch that is cut off or damaged, and throws if that is the first. */
function intactBatches(bytes: Buffer, from: Place): Download {
  const batches: Batch[] = [];
  let place = from;
  for (let at = 0; ;) {
    const batch = batchAt(bytes, at, place);
    if (batch instanceof LogLogError) {
      if (at === 0) throw batch;
      return { bytes: bytes.subarray(0, at), batches, place };
    }
    batches.push(batch);
    place = placeAfter(batch.header);
    at = batchEnd(batch.header) - from.offset;
  }
}

function batchAt(bytes: Buffer, at: number, place: Place): Batch | LogLogError {
  const decoded = decodeBatch(bytes, at);
  if (decoded.ok ? decoded.batch.header.kind === 'unknown' : decoded.newerBytes !== undefined) {
    const reason = `the batch at offset ${place.offset} was written by a newer version`;
    return new LogLogError('FORMAT_UNKNOWN', `${reason}; run a later version of LogLog`);
  }
  if (!decoded.ok) return new LogLogError('DATA_CORRUPT', decoded.reason);
  const { batch } = decoded;
  // Segment boundaries are not checked here, so any batch may begin a segment.
  const reason = hasDigest(batch)
    ? misfit(batch.header, batch.headerBytes, place, place.offset, Infinity)
    : 'body digest does not match';
  return reason === undefined ? batch : new LogLogError('DATA_CORRUPT', reason);
}
